import type { SchemaRehearsal } from './schema-change.js';

const table = 'public.orders';

export const REHEARSED = {
  ...{ id: 'rehearse-schema-change-1', sha256: 'ab12', user: 'app', database: 'app', queriesCompared: 3 },
  statements: [
    {
      ...{ unit: 0, line: 1, summary: 'alter table orders alter total type bigint', durationMs: 1500 },
      ...{ locks: [{ table, mode: 'AccessExclusiveLock', blocks: 'reads-and-writes' }], rewrites: [table] },
    },
    {
      ...{ unit: 1, line: 2, summary: 'update orders set total = ?', durationMs: 20, changedRows: 5 },
      ...{ locks: [{ table, mode: 'RowExclusiveLock', blocks: 'nothing' }], rewrites: [] },
    },
  ],
  affectedQueries: [
    { calls: 9, before: 'Seq Scan on orders' },
    { calls: 1, before: 'Index Scan on orders', after: 'Seq Scan on orders' },
  ],
} as const satisfies SchemaRehearsal;
