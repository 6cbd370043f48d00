export { DispatchTable } from './shared/dispatch-table.js';
export { Dispatching, MachineReaper, type DispatchingParts } from './main/operations/dispatching.js';
export { OperationStarter } from './main/operations/workflow-run.js';
export { Reconciler } from './main/operations/reconciler.js';
export { installRuntime, runTemporalWorker, type TemporalWorkerParts } from './main/operations/temporal-worker.js';
export { wire, type Wiring } from './wiring.js';
export { Watcher, type WatcherParts } from './main/watcher/watcher.js';
export { Sampler } from './background/nodes/sampler.js';
export { NodeAccess, type NodeAccessParts } from './background/nodes/node-access.js';
