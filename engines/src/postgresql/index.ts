export { PostgresqlEngine, type PostgresqlOptions } from './postgresql.adapter.js';
export type { PostgresqlFlavour } from './layout.js';
export { POSTGRESQL_MONITOR } from './streaming.js';
export { POSTGRESQL_LAG } from './lag.js';
export { POSTGRESQL_CHECK } from './spec/check.js';
