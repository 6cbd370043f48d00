// Tools that read the present state.
import { z } from 'zod';
import type { components } from '@holdfast/client';
import type { HoldfastApi } from '../client/holdfast-api.js';
import { CliFailure, EXIT } from '../problem.js';
import { fittingPage, PAGE, pageOf } from './bounds.js';
import { CLUSTER, identifier, time, tool, type Tool } from './tool.js';

const listClusters = tool({
  name: 'list_clusters',
  description: 'Lists the clusters by name, with engine, status, health, nodes and any running operation.',
  input: z.strictObject({ deleted: z.boolean().optional().describe('Include deleted clusters.'), ...PAGE }),
  run: ({ api }, { deleted, limit, cursor }) =>
    fittingPage(limit, (rows) => api.GET('/v1/clusters', { params: { query: { limit: rows, cursor, deleted: deleted === true ? 'true' : undefined } } })),
});

const getCluster = tool({
  name: 'get_cluster',
  description:
    'Shows one cluster. `state`: its health with evidence and advice, nodes, endpoint, parameters, and what a failover would lose. ' +
    '`schedule`: its maintenance window and scheduled operations.',
  input: z.strictObject({ cluster: CLUSTER, view: z.enum(['state', 'schedule']).default('state') }),
  run: ({ api }, { cluster, view }) => {
    const params = { path: { cluster } };
    if (view === 'schedule') return api.GET('/v1/clusters/{cluster}/schedule', { params });
    return api.GET('/v1/clusters/{cluster}', { params });
  },
});

type NodeMetrics = components['schemas']['NodeMetrics']['nodes'][number];

/** Seventeen digits of an average only use up the agent's context. */
const rounded = (value: number | null): number | null => (value === null ? null : Math.round(value * 100) / 100);

const compactMetrics = ({ name, latest, series }: NodeMetrics, wanted: readonly string[]): object => {
  const unknown = wanted.find((metric) => !Object.hasOwn(series, metric));
  if (unknown !== undefined) {
    const problem = { title: 'Unknown metric', code: 'unknown-metric', detail: `There is no metric ${unknown}.` };
    throw new CliFailure(EXIT.refused, problem, `Choose from: ${Object.keys(series).join(', ')}.`);
  }
  const chosen = Object.entries(series).filter(([metric]) => wanted.includes(metric));
  return {
    name,
    latest: Object.fromEntries(Object.entries(latest).map(([metric, value]) => [metric, rounded(value)])),
    series: Object.fromEntries(chosen.map(([metric, values]) => [metric, values.map(rounded)])),
  };
};

const getMetrics = tool({
  name: 'get_metrics',
  description:
    'Returns each node’s latest CPU, memory, disk, network, connections, writes and replication lag, and the history of the metrics named in `series`, ' +
    'from the last 30 days. A step is an average (for lag, the maximum), or null if unknown. `ofComputer` names metrics of a shared host.',
  input: z.strictObject({
    cluster: CLUSTER,
    node: identifier('Only this node, by name or id.').optional(),
    series: z.array(z.string().max(50)).max(20).default([]).describe('Names as in `latest`, such as cpuPercent, diskUsedBytes or lagSeconds.'),
    from: time('Default: an hour before `to`.'),
    to: time('Default: now.'),
    points: z.int().min(1).max(120).default(12).describe('The most steps of a series.'),
    ...PAGE,
  }),
  run: async ({ api }, { cluster, node, series, from, to, points, ...page }) => {
    const query = { from, to, points: String(points) };
    const { nodes, ofComputer, ...steps } = await (node === undefined
      ? api.GET('/v1/clusters/{cluster}/metrics', { params: { path: { cluster }, query } })
      : api.GET('/v1/clusters/{cluster}/nodes/{node}/metrics', { params: { path: { cluster, node }, query } }));
    const rows = nodes.map((each) => compactMetrics(each, series));
    return pageOf(rows, page, (some) => ({ ...(series.length > 0 && steps), ofComputer, nodes: some }));
  },
});

const listAlerts = tool({
  name: 'list_alerts',
  description: 'Lists alerts, newest first, with evidence and advice.',
  input: z.strictObject({
    cluster: CLUSTER.optional(),
    state: z.enum(['open', 'firing', 'acknowledged', 'muted', 'resolved']).default('open').describe('`open` is all but the resolved ones.'),
    ...PAGE,
  }),
  run: ({ api }, { limit, ...query }) => fittingPage(limit, (rows) => api.GET('/v1/alerts', { params: { query: { ...query, limit: rows } } })),
});

const listFindings = tool({
  name: 'list_findings',
  description:
    'Lists trouble inside a cluster’s databases, the most severe first, with evidence and remedy: wraparound, keys near their end, lock queues, ' +
    'long transactions, connections, bloat, needless indexes, evictions, big keys and slow commands. `unchecked` says what is not known.',
  input: z.strictObject({ cluster: CLUSTER, ...PAGE }),
  run: async ({ api }, { cluster, ...page }) => {
    const { items, ...rest } = await api.GET('/v1/clusters/{cluster}/findings', { params: { path: { cluster }, query: { texts: 'false' } } });
    return pageOf(items, page, (some) => ({ ...rest, items: some }));
  },
});

const listBackups = tool({
  name: 'list_backups',
  description: 'Shows a cluster’s backups and their verifications, the times that can be restored, its repositories and their schedules.',
  input: z.strictObject({ cluster: CLUSTER, ...PAGE }),
  run: async ({ api }, { cluster, ...page }) => {
    const { items, ...rest } = await api.GET('/v1/clusters/{cluster}/backups', { params: { path: { cluster } } });
    return pageOf(items, page, (some) => ({ ...rest, items: some }));
  },
});

const whatIf = tool({
  name: 'what_if',
  description:
    'Says what a loss would mean for each cluster: whether writes stop and for how long, what data is lost, and whether a person is needed. ' +
    'Without `kind`, lists the single points of failure.',
  input: z.strictObject({
    kind: z.enum(['server', 'zone', 'computer', 'repository', 'holdfast']).optional(),
    name: z.string().max(1_000).optional().describe('A node’s name or a host’s address, a zone, or a repository’s URL. None for `holdfast`.'),
    ...PAGE,
  }),
  run: async ({ api }, { kind, name, ...page }) => {
    const losses = kind === undefined ? (await api.GET('/v1/single-points')).items : [await api.GET('/v1/what-if', { params: { query: { kind, name } } })];
    const rows = losses.flatMap(({ clusters, ...loss }) => clusters.map((forecast) => ({ loss, ...forecast })));
    return pageOf(rows, page, (items) => ({ items }));
  },
});

const getCosts = tool({
  name: 'get_costs',
  description: 'Shows what the clusters on clouds cost, with sums and monthly limits by currency. Amounts are in millionths of the currency.',
  input: z.strictObject(PAGE),
  run: async ({ api }, page) => {
    const { items, totals } = await api.GET('/v1/costs');
    return pageOf(items, page, (some) => ({ totals, items: some }));
  },
});

const catalogueInput = z.strictObject({
  section: z.enum(['engines', 'plans', 'providers', 'clouds']),
  search: z.string().max(200).optional().describe('Words to look for in engines, plans or providers. With it, engines also show their capabilities.'),
  account: identifier('For `clouds`: list the regions of this account.').optional(),
  region: identifier('For `clouds`, with `account`: list the sizes and prices of this region.').optional(),
  ...PAGE,
});

/** Returns the rows as `items`, and what applies to all of them. */
const readCatalogue = async (api: HoldfastApi, { section, search, account, region }: z.infer<typeof catalogueInput>): Promise<{ items: readonly object[] }> => {
  const params = { query: { search } };
  if (section === 'plans') return api.GET('/v1/catalogue/plans', { params });
  if (section === 'providers') return api.GET('/v1/catalogue/providers', { params });
  if (section === 'engines') {
    const { items } = await api.GET('/v1/catalogue/engines', { params });
    return {
      items: search === undefined ? items.map(({ id, description, versions, modes, deployable }) => ({ id, description, versions, modes, deployable })) : items,
    };
  }
  if (account === undefined) return api.GET('/v1/cloud-accounts');
  if (region === undefined) return api.GET('/v1/cloud-accounts/{account}/regions', { params: { path: { account } } });
  const { sizes, ...offer } = await api.GET('/v1/cloud-accounts/{account}/regions/{region}', { params: { path: { account, region } } });
  return { ...offer, items: sizes };
};

const getCatalogue = tool({
  name: 'get_catalogue',
  description: 'Lists what can be deployed: engines and versions, plans (machine sizes), providers, or cloud accounts with their regions, sizes and prices.',
  input: catalogueInput
    .refine(({ account, region }) => region === undefined || account !== undefined, '`region` needs `account`.')
    .refine(({ section, account }) => account === undefined || section === 'clouds', '`account` is only for the section `clouds`.')
    .refine(({ section, search }) => search === undefined || section !== 'clouds', 'The section `clouds` cannot be searched.'),
  run: async ({ api }, args) => {
    const { items, ...rest } = await readCatalogue(api, args);
    return pageOf(items, args, (some) => ({ ...rest, items: some }));
  },
});

export const CLUSTER_TOOLS: readonly Tool[] = [listClusters, getCluster, getMetrics, listAlerts, listFindings, listBackups, whatIf, getCosts, getCatalogue];
