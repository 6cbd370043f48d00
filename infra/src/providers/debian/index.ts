export { DebianMachine } from './debian-machine.js';
export { ACCOUNT, DATA_DIRECTORY, ROOT_DIRECTORY, TransportFailed, type Transport, type TransportCommand } from './transport.js';
export { checkAddressOnHost } from './debian-address.js';
export { LeaseProbe } from './lease-probe.js';
export { offeredPackages } from './debian-software.js';
export { recipeOf, type PackageSettings } from './package-recipes.js';
export { exclusively, StillBusy } from './exclusively.js';
