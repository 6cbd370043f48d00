export { DebianMachine } from './debian-machine.js';
export { ACCOUNT, DATA_DIRECTORY, quoteForShell, ROOT_DIRECTORY, TransportFailed, type Transport, type TransportCommand } from './transport.js';
export { LeaseProbe } from './debian-leases.js';
export { ASK_APT, offeredPackages, packagedSoftware } from './debian-software.js';
export { exclusively, StillBusy } from './exclusively.js';
