export { DEFAULT_ADDRESS_RANGE, LocalProvider, type AddressRange, type LocalProviderOptions } from './local-provider.adapter.js';
export type { UserIds } from './machine-directory.js';
export { StillBusy } from '../debian/exclusively.js';
