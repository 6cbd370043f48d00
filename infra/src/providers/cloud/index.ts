export { REAL_TIME, type CloudAccess, type CloudTime } from './cloud-access.js';
export { CloudProvider, type CloudProviderOptions } from './cloud-provider.adapter.js';
export { CloudInventory, type JudgedResource } from './inventory.js';
export { cloudSoftwareVersions } from './software-versions.js';
export { HoldingsLedger } from './holdings-ledger.js';
