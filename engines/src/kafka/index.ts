// With which tests look into a running cluster.
export { backupsWithin } from './backups/index.js';
export { withCluster } from './cluster.js';
export { readDefinitions } from './definitions.js';
export { alterSettings, readSettings, SOURCES, TOPIC } from './settings.js';
export { brokersOf, movesOf, partitionsOf, quorumOf, type Partition } from './view.js';
export { ALTER_USERS, DESCRIBE_USERS } from './wire/requests.js';
export { withSession, type Session } from './wire/session.js';
