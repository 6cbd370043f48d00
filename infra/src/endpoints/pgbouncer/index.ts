export { PgbouncerPool } from './pgbouncer-pool.adapter.js';
