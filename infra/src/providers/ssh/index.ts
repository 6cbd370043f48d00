export { resolveBySystem, resolveHost, type NameResolver } from './host-names.js';
export { inspectHost, listenerOn, problemOf, SshHosts } from './hosts.js';
export { DEFAULT_SSH_LIMITS, faultOfPrivateKey, fingerprintOf, openConnection, SshConnectFailed, SshTransport, type SshLimits, type SshTarget } from './ssh-transport.js';
export { NoFreeHost } from './ssh-provider.adapter.js';
export { SshProvider, type SshProviderOptions } from './ssh-provider.adapter.js';
export { SshHostAddresses } from './host-addresses.js';
export { MachineHosts } from './machine-hosts.js';
export { HostKeyRotation, type HostKeyWishes } from './host-key-rotation.js';
