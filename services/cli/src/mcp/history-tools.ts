// Tools that read what has happened.
import { LOAD_METRICS } from '@holdfast/domain';
import { z } from 'zod';
import { fittingPage, PAGE, pageOf } from './bounds.js';
import { CLUSTER, identifier, time, tool, type Tool } from './tool.js';

const OPERATION_ID = identifier('The id of an operation, from list_operations.');

const listOperations = tool({
  name: 'list_operations',
  description: 'Lists running and past operations, newest first, including automatic ones such as failovers and backups.',
  input: z.strictObject({
    cluster: CLUSTER.optional(),
    state: z.enum(['accepted', 'running', 'stuck', 'succeeded', 'failed', 'cancelled', 'undone']).optional(),
    ...PAGE,
  }),
  run: ({ api }, { limit, ...query }) => fittingPage(limit, (rows) => api.GET('/v1/operations', { params: { query: { ...query, limit: rows } } })),
});

const getOperation = tool({
  name: 'get_operation',
  description: 'Shows an operation: its state, input, problem, and a page of its steps. Only a person can answer a stuck one.',
  input: z.strictObject({ operationId: OPERATION_ID, ...PAGE }),
  run: async ({ api }, { operationId, ...page }) => {
    const { steps, plan, ...rest } = await api.GET('/v1/operations/{operation}', { params: { path: { operation: operationId } } });
    // The plan's steps only repeat the operation's.
    return pageOf(steps, page, (some) => ({ ...rest, plan: { ...plan, steps: undefined }, steps: some }));
  },
});

const getFailoverReport = tool({
  name: 'get_failover_report',
  description: 'Explains a failover, even a refused one: probe results, the rule that applied, candidates, fencing, possible loss, and the time of each phase.',
  input: z.strictObject({ operationId: OPERATION_ID }),
  run: ({ api }, { operationId }) => api.GET('/v1/operations/{operation}/failover-report', { params: { path: { operation: operationId } } }),
});

const getRehearsalReport = tool({
  name: 'get_rehearsal_report',
  description:
    'Shows the newest rehearsal of a cluster’s major upgrade: its phases, any failure, and a verdict for each statement, the worst first. ' +
    'The statements’ texts and query plans are withheld.',
  input: z.strictObject({ cluster: CLUSTER, ...PAGE }),
  run: async ({ api }, { cluster, ...page }) => {
    const { statements, ...rest } = await api.GET('/v1/clusters/{cluster}/upgrade/rehearsal', { params: { path: { cluster } } });
    // A query plan repeats the conditions of its query.
    const rows = statements.map(({ verdict, database, user, calls, totalMs }) => ({ verdict, database, user, calls, totalMs }));
    return pageOf(rows, page, (some) => ({ ...rest, statements: some }));
  },
});

const getAvailabilityReport = tool({
  name: 'get_availability_report',
  description:
    'Reports for a period how long a cluster’s writes were unavailable and how many restores were proven, with a page of its outages, restores or drills, ' +
    'newest first. To measure anew, propose drill-switchover, drill-failover or drill-restore.',
  input: z.strictObject({
    cluster: CLUSTER,
    list: z.enum(['outages', 'restores', 'drills']).default('outages'),
    since: time('Default: 30 days before `until`.'),
    until: time('Default: now.'),
    ...PAGE,
  }),
  run: async ({ api }, { cluster, list, since, until, ...page }) => {
    const report = await api.GET('/v1/clusters/{cluster}/availability', { params: { path: { cluster }, query: { since, until } } });
    const { outages: _, restores: __, drills: ___, ...totals } = report;
    return pageOf<object>(report[list].toReversed(), page, (some) => ({ ...totals, [list]: some }));
  },
});

const getSchemaRehearsal = tool({
  name: 'get_schema_rehearsal',
  description:
    'Shows the newest rehearsal of a SQL file: each statement’s time, locks and rewrites, and how far it is applied. Literals and messages are withheld. ' +
    'To run the file, propose change-schema.',
  input: z.strictObject({ cluster: CLUSTER, ...PAGE }),
  run: async ({ api }, { cluster, ...page }) => {
    const { statements, queries, failure, ...rest } = await api.GET('/v1/clusters/{cluster}/schema/rehearsal', { params: { path: { cluster } } });
    const affected = queries.flatMap(({ verdict, calls, totalMs }) => (verdict === 'same' ? [] : { verdict, calls, totalMs }));
    const rows = statements.map(({ text: _, ...statement }) => statement);
    return pageOf(rows, page, (some) => ({ ...rest, failure: failure && { line: failure.line, code: failure.code }, statements: some, queries: affected }));
  },
});

const getRowComparison = tool({
  name: 'get_row_comparison',
  description:
    'Shows how many rows of each table are missing, changed, in conflict or restored, after the operation compare-rows. ' +
    'To give them back, propose restore-rows. The rows themselves are withheld.',
  input: z.strictObject({ cluster: CLUSTER }),
  run: async ({ api }, { cluster }) => {
    const { comparison } = await api.GET('/v1/clusters/{cluster}/rows', { params: { path: { cluster } } });
    return { comparison: comparison && { ...comparison, tables: comparison.tables.map(({ samples: _, ...table }) => table) } };
  },
});

const searchAudit = tool({
  name: 'search_audit',
  description: 'Lists who did what, when and why, newest first. All given filters must match.',
  input: z.strictObject({
    cluster: CLUSTER.optional(),
    node: identifier('The name or id of a node.').optional(),
    operationId: OPERATION_ID.optional(),
    actor: z.string().max(200).optional().describe('As in the rows.'),
    type: z.string().max(2000).optional().describe('Event types as in the rows, separated by commas.'),
    text: z.string().max(200).optional().describe('Whole words of the sentence, reason, actor or type.'),
    since: time('The earliest time.'),
    until: time('The end, exclusive.'),
    ...PAGE,
  }),
  run: ({ api }, { limit, operationId, ...query }) =>
    fittingPage(limit, async (rows) => {
      const { items, nextCursor } = await api.GET('/v1/audit', { params: { query: { ...query, operation: operationId, limit: rows } } });
      // An event's data is left out: it holds whatever a step has returned.
      return {
        items: items.map(({ at, type, sentence, cluster, meta }) => ({ at, type, sentence, cluster: cluster?.name, actor: meta.actor, reason: meta.reason })),
        nextCursor,
      };
    }),
});

const CHANGES_MAX = 30;

const getLoadHistory = tool({
  name: 'get_load_history',
  description:
    'Returns the load of a PostgreSQL, MySQL or MariaDB cluster in the last 30 days, the largest items first, and the operations and changed settings ' +
    'of the same period, to trace a slowdown to a change. The unit `sessions` is the average number at work; null is unknown. ' +
    'Statements’ texts are withheld: a person finds them by id with ./holdfast queries history. For disk I/O, call get_metrics.',
  input: z.strictObject({
    cluster: CLUSTER,
    metric: z.enum(LOAD_METRICS).default('time').describe('Statements by total time, calls or mean time (latency); waits; or sizes of databases or tables.'),
    node: identifier('Only this node, by name or id.').optional(),
    from: time('Default: an hour before `to`.'),
    to: time('Default: now.'),
    points: z.int().min(1).max(120).default(12).describe('The most steps of a series.'),
    limit: z.int().min(1).max(20).default(5).describe('The most items besides `other`.'),
  }),
  run: async ({ api }, { cluster, metric, node, from, to, points, limit }) => {
    const path = { cluster };
    const [history, changes] = await Promise.all([
      api.GET('/v1/clusters/{cluster}/load', { params: { path, query: { metric, node, from, to, points: String(points), limit: String(limit) } } }),
      api.GET('/v1/clusters/{cluster}/changes', { params: { path, query: { from, to } } }),
    ]);
    return { ...history, changes: changes.items.slice(0, CHANGES_MAX), hasEarlierChanges: changes.items.length > CHANGES_MAX };
  },
});

export const HISTORY_TOOLS: readonly Tool[] = [
  listOperations,
  getOperation,
  getFailoverReport,
  getRehearsalReport,
  getRowComparison,
  getAvailabilityReport,
  getSchemaRehearsal,
  searchAudit,
  getLoadHistory,
];
