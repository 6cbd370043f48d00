export type { ApiDependencies, ReadModels } from './api-dependencies.js';
export { createApi, describeApi } from './create-api.js';
export { clusterIdFor } from './clusters/cluster-locator.js';
export { clusterFileSchema } from './comparisons/cluster-file.js';
export { ALL_PERMISSIONS, LOWEST_ROLES, PERMISSIONS } from './access/permissions.js';
export { AnswerRefused, startWith, TemporalClientGateway, TemporalUnavailable, type TemporalGateway } from './temporal/temporal-gateway.js';
export { EventFeed, eventStream } from './facts/event-stream.js';
export { Scheduler } from './schedule/scheduler.js';
