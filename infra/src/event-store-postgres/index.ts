export { PostgresEventStore } from './event-store-postgres.adapter.js';
export { findOpenWriter, type OpenWriter } from './append.js';
export { codeOf, createPool, DATABASE, NO_ANSWER_MS, sqlOn, toPortError, whileLocked } from './pool.js';
export { PrimaryClient } from './primary-client.js';
export { forLibpq } from './server-urls.js';
export type { Upcasters } from './read.js';
export { whileSharing, type SharedWork } from './shared-work.js';
