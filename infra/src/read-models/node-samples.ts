import { NODE_METRICS, type MetricValues, type NodeMetric, type NodeSample } from '@holdfast/domain';
import type { Pool } from 'pg';

const HOUR_SECONDS = 3600;

/** Samples are kept at these resolutions, the finest first: at most 3,660 rows for each node. */
export const RESOLUTIONS = [
  { stepSeconds: 10, keptSeconds: 2 * HOUR_SECONDS },
  { stepSeconds: 60, keptSeconds: 25 * HOUR_SECONDS },
  { stepSeconds: 1800, keptSeconds: 30 * 24 * HOUR_SECONDS },
] as const;
const [FINEST, , COARSEST] = RESOLUTIONS;
export const SAMPLE_INTERVAL_MS = FINEST.stepSeconds * 1000;

/** An older sample says nothing about the present. */
const FRESH_SECONDS = 3 * FINEST.stepSeconds;
/** An open writing transaction delays the readers of facts, so every statement here changes few rows. */
const NODES_PER_STATEMENT = 100;
const DELETIONS_PER_STATEMENT = 2_000;

const columnOf = (metric: NodeMetric): string => metric.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
const COLUMNS = NODE_METRICS.map(columnOf);
const OVERWRITE = `on conflict (node_id, step_seconds, at) do update set ${COLUMNS.map((column) => `${column} = excluded.${column}`).join()}`;
/** An average would hide the peaks of lag, which are what matters of it. Both functions ignore unknown values. */
const COMBINED = COLUMNS.map((column) => `${column.startsWith('lag_') ? 'max' : 'avg'}(${column}) as ${column}`).join();
const stepOf = (time: string, seconds: string): string => `date_bin(${seconds} * interval '1 s', ${time}, 'epoch')`;

type Row = Readonly<Record<string, unknown>> & { readonly node_id: string; readonly at: Date };

const valuesIn = (row: Row): MetricValues => Object.fromEntries(NODE_METRICS.flatMap((metric) => (row[columnOf(metric)] === null ? [] : [[metric, Math.round(Number(row[columnOf(metric)]) * 1000) / 1000]])));

export interface SampleRange {
  readonly from: Date;
  readonly to: Date;
  /** The most points that are wanted. */
  readonly points: number;
}

/** Divides a range into steps that are multiples of the stored ones, and returns the beginning of each. */
export const stepsOf = ({ from, to, points }: SampleRange, storedSeconds: number): { stepSeconds: number; times: Date[] } => {
  const stepSeconds = storedSeconds * Math.max(1, Math.ceil((to.getTime() - from.getTime()) / 1000 / points / storedSeconds));
  const stepMs = stepSeconds * 1000;
  const last = Math.ceil(to.getTime() / stepMs) - 1;
  const first = Math.max(Math.floor(from.getTime() / stepMs), last - points + 1);
  return { stepSeconds, times: Array.from({ length: last - first + 1 }, (_, at) => new Date((first + at) * stepMs)) };
};

/** Samples at equal distances. */
export interface SampleSeries {
  readonly stepSeconds: number;
  /** The beginning of each step. */
  readonly times: readonly Date[];
  /** By node id: the values of each step. A step without samples has none. */
  readonly nodes: ReadonlyMap<string, readonly MetricValues[]>;
}

/** The metrics of nodes, at a resolution that falls with their age. Not derived from facts, and not part of the control plane's backup. */
export class NodeSamples {
  constructor(private readonly pool: Pick<Pool, 'query'>) {}

  /** The newest sample of each node of these clusters, by default of all. Leaves out nodes that have no sample of the last 30 seconds. */
  async latest(clusterIds?: readonly string[], now = new Date()): Promise<NodeSample[]> {
    const { rows } = await this.pool.query<Row & { cluster_id: string }>(
      `select distinct on (node_id) * from node_health.samples
       where step_seconds = $1 and at >= $2 and ($3::text[] is null or cluster_id = any($3)) order by node_id, at desc`,
      [FINEST.stepSeconds, new Date(now.getTime() - FRESH_SECONDS * 1000), clusterIds ?? null],
    );
    return rows.map((row) => ({ clusterId: row.cluster_id, nodeId: row.node_id, at: row.at.toISOString(), values: valuesIn(row) }));
  }

  /** The beginning of the newest step of which a sample is stored, in milliseconds. */
  async newestMs(): Promise<number | undefined> {
    return (await this.pool.query<{ at: Date | null }>('select max(at) as at from node_health.samples where step_seconds = $1', [FINEST.stepSeconds])).rows[0]?.at?.getTime();
  }

  /** Reads from the finest resolution that reaches back to the beginning of the range. */
  async series(nodeIds: readonly string[], { from, to, points }: SampleRange, now = new Date()): Promise<SampleSeries> {
    const stored = (RESOLUTIONS.find(({ keptSeconds }) => now.getTime() - from.getTime() <= keptSeconds * 1000) ?? COARSEST).stepSeconds;
    const { stepSeconds, times } = stepsOf({ from, to, points }, stored);
    const { rows } = await this.pool.query<Row>(
      `select node_id, ${stepOf('at', '$2::int')} as at, ${COMBINED} from node_health.samples
       where node_id = any($1) and step_seconds = $3 and at >= $4 and at < $5 group by 1, 2`,
      [nodeIds, stepSeconds, stored, times[0], to],
    );
    const found = new Map(rows.map((row) => [`${row.node_id} ${row.at.getTime()}`, valuesIn(row)]));
    return { stepSeconds, times, nodes: new Map(nodeIds.map((id) => [id, times.map((time) => found.get(`${id} ${time.getTime()}`) ?? {})])) };
  }

  /** Stores at most one sample of each node. It replaces an earlier one of the same step. */
  async save(samples: readonly NodeSample[]): Promise<void> {
    for (const some of inParts(samples)) {
      const rows = some.map(({ nodeId, clusterId, at, values }) => ({ node_id: nodeId, cluster_id: clusterId, at, ...Object.fromEntries(NODE_METRICS.map((metric) => [columnOf(metric), values[metric]])) }));
      await this.pool.query(
        `insert into node_health.samples (node_id, cluster_id, step_seconds, at, ${COLUMNS.join()})
         select node_id, cluster_id, $2::int, ${stepOf('at', '$2::int')}, ${COLUMNS.join()} from jsonb_populate_recordset(null::node_health.samples, $1) ${OVERWRITE}`,
        [JSON.stringify(rows), FINEST.stepSeconds],
      );
    }
  }

  /** Brings the coarser resolutions of these nodes up to date, beginning with the newest step that each has. */
  async condense(nodeIds: readonly string[]): Promise<void> {
    for (const some of inParts(nodeIds)) {
      for (const [at, { stepSeconds }] of RESOLUTIONS.slice(1).entries()) {
        await this.pool.query(
          `insert into node_health.samples (node_id, cluster_id, step_seconds, at, ${COLUMNS.join()})
           select node.id, fine.cluster_id, $2::int, fine.at, ${COLUMNS.join()} from unnest($1::text[]) as node (id), lateral (
             select min(cluster_id) as cluster_id, ${stepOf('at', '$2::int')} as at, ${COMBINED} from node_health.samples
             where node_id = node.id and step_seconds = $3
               and at >= coalesce((select max(at) from node_health.samples where node_id = node.id and step_seconds = $2::int), '-infinity')
             group by 2) as fine ${OVERWRITE}`,
          [some, stepSeconds, RESOLUTIONS[at]?.stepSeconds],
        );
      }
    }
  }

  /** Removes what is older than its resolution is kept, also of nodes that no longer exist. */
  async expire(now = new Date()): Promise<void> {
    for (const { stepSeconds, keptSeconds } of RESOLUTIONS) {
      for (let removed = DELETIONS_PER_STATEMENT; removed === DELETIONS_PER_STATEMENT; ) {
        const { rowCount } = await this.pool.query(
          'delete from node_health.samples where ctid = any(array(select ctid from node_health.samples where step_seconds = $1 and at < $2 limit $3 for update skip locked))',
          [stepSeconds, new Date(now.getTime() - keptSeconds * 1000), DELETIONS_PER_STATEMENT],
        );
        removed = rowCount ?? 0;
      }
    }
  }
}

const inParts = <Item>(items: readonly Item[]): Item[][] =>
  Array.from({ length: Math.ceil(items.length / NODES_PER_STATEMENT) }, (_, at) => items.slice(at * NODES_PER_STATEMENT, (at + 1) * NODES_PER_STATEMENT));
