export { createActivities, type ActivityPorts, type AllActivities } from './activities.js';
export type { SignatureCheck } from './journal.activities.js';
export { activityInterceptors, outsideTemporal, ownCallsOnly } from './lib/activity.interceptor.js';
export { deterministicUuid, factId } from './lib/cluster-ledger.js';
export type { Drivers, EngineDrivers, EngineRegistry, ProviderRegistry } from './lib/registries.js';
export { presentable, toApplicationFailure } from './lib/failures.js';
