export { backupsIn } from './backups/index.js';
export { replicaNameOf } from './configuration.js';
export { awaitFetched, copyTables } from './replica-tables.js';
export { Sql } from './sql.js';
