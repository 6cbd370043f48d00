import { costOfLine, projectOfCluster, type ClusterNode, type ExistingCluster, type LogBatch, type LogCursor } from '@holdfast/domain';
import type { Pool } from 'pg';

/** An open writing transaction delays the readers of facts, so every statement here changes few rows. */
const DELETIONS_PER_STATEMENT = 2_000;
/** The lines and their cursor are committed together, so a commit that is lost is collected again. It need not wait for a disk or a standby. */
const UNHURRIED = `set_config('synchronous_commit', 'off', true) = 'off'`;

export interface LoggedCluster {
  readonly clusterId: string;
  /** With what their stored lines take. */
  readonly nodes: readonly { readonly nodeId: string; readonly bytes: number }[];
}

/**
 * Writes and removes the collected logs. `log_sources` has a row for each node, with its cursor and the size of its rows in `log_lines`.
 * Not derived from facts, and not part of the control plane's backup.
 */
export class NodeLogs {
  constructor(private readonly pool: Pick<Pool, 'query'>) {}

  async cursorOf(nodeId: string): Promise<LogCursor | undefined> {
    const { rows } = await this.pool.query<LogCursor>(
      'select cursor as id, level, (extract(epoch from at) * 1000)::float8 as "atMs" from node_health.log_sources where node_id = $1',
      [nodeId],
    );
    return rows[0];
  }

  /** Stores the lines and moves the cursor. Returns false and stores nothing if the cursor is no longer `previous`: another worker was faster. */
  async append(cluster: ExistingCluster, node: Pick<ClusterNode, 'id' | 'name'>, previous: LogCursor | undefined, batch: LogBatch): Promise<boolean> {
    const { lines, cursor } = batch;
    const { rowCount } = await this.pool.query(
      `with lines as materialized (
         select nextval('node_health.log_lines_id_seq') as id, *
         from unnest($10::timestamptz[], $11::text[], $12::text[], $13::bigint[], $14::int[]) as line (at, level, text, dropped, bytes)),
       moved as (
         insert into node_health.log_sources as known (node_id, node, cluster_id, cluster, project, engine, cursor, level, at, last_id, bytes, dropped)
         select $1, $2, $3, $4, $5, $6, $7, $8, max(at), max(id), sum(bytes), coalesce(sum(dropped), 0) from lines where ${UNHURRIED}
         on conflict (node_id) do update set cursor = excluded.cursor, level = excluded.level, at = excluded.at, last_id = excluded.last_id,
           bytes = known.bytes + excluded.bytes, dropped = known.dropped + excluded.dropped
         where known.cursor = $9 returning node_id, cluster_id)
       insert into node_health.log_lines (id, at, level, text, dropped, bytes, node_id, cluster_id) select lines.*, moved.* from lines, moved`,
      [
        ...[node.id, node.name, cluster.id, cluster.name, projectOfCluster(cluster), cluster.engine, cursor.id, cursor.level, previous?.id],
        lines.map(({ atMs }) => new Date(atMs).toISOString()),
        lines.map(({ level }) => level),
        lines.map(({ text }) => text),
        lines.map(({ dropped }) => dropped),
        lines.map(costOfLine),
      ],
    );
    return rowCount !== 0;
  }

  /**
   * Removes some lines if the cluster, or without one the installation, has more than this. They are the oldest of the node that has the most,
   * so that one node's flood leaves the logs of the others. It keeps its newer half for now: among many nodes, the excess can be more than any has.
   * Returns whether it has removed any.
   */
  async trim(bytesMax: number, clusterId?: string): Promise<boolean> {
    const { rows } = await this.pool.query<{ nodeId: string; excess: number }>(
      `select node_id as "nodeId", least(sum(bytes) over () - $1, bytes - least(bytes / 2, $1))::float8 as excess from node_health.log_sources
       where $2::text is null or cluster_id = $2 order by bytes desc limit 1`,
      [bytesMax, clusterId],
    );
    const [largest] = rows;
    return largest !== undefined && largest.excess > 0 && this.removeOldest(largest.nodeId, 'bytes_before < $2', largest.excess);
  }

  /** How many workers may be writing. At least 1. */
  async writers(): Promise<number> {
    const { rows } = await this.pool.query<{ count: number }>('select count(*)::int from node_health.watchers where until > now()');
    return Math.max(1, rows[0]?.count ?? 0);
  }

  /** The nodes that have lines that were stored before this time. */
  async withLinesBefore(time: Date): Promise<string[]> {
    const { rows } = await this.pool.query<{ node_id: string }>(
      `select node_id from node_health.log_sources source
       where (select stored_at from node_health.log_lines where node_id = source.node_id order by id limit 1) < $1`,
      [time],
    );
    return rows.map(({ node_id: id }) => id);
  }

  /** Removes some of the node's lines that were stored before this time. Returns whether it has removed any. */
  expire(nodeId: string, time: Date | 'infinity'): Promise<boolean> {
    return this.removeOldest(nodeId, 'stored_at < $2', time);
  }

  /** The clusters that have a node without lines, and those that no worker watches. All deleted ones are among them. */
  async clustersToSweep(): Promise<LoggedCluster[]> {
    const { rows } = await this.pool.query<LoggedCluster>(
      `select cluster_id as "clusterId", json_agg(json_build_object('nodeId', node_id, 'bytes', bytes)) as nodes from node_health.log_sources source
       group by cluster_id having min(bytes) = 0 or not exists (select from node_health.leases where cluster_id = source.cluster_id and until > now())`,
    );
    return rows;
  }

  /** Forgets a node's cursor, unless it still has lines. Only for nodes that will never be read again. */
  async forget(nodeId: string): Promise<void> {
    await this.pool.query('delete from node_health.log_sources where node_id = $1 and bytes = 0', [nodeId]);
  }

  private async removeOldest(nodeId: string, condition: string, value: unknown): Promise<boolean> {
    const { rowCount } = await this.pool.query(
      `with oldest as (
         select id, stored_at, sum(bytes) over (order by id) - bytes as bytes_before from node_health.log_lines
         where node_id = $1 order by id limit ${DELETIONS_PER_STATEMENT}),
       gone as (
         delete from node_health.log_lines where node_id = $1 and id <= (select max(id) from oldest where ${condition}) and ${UNHURRIED}
         returning id, bytes, dropped)
       update node_health.log_sources source set bytes = bytes - (select sum(bytes) from gone),
         dropped = dropped - (select coalesce(sum(dropped), 0) from gone),
         unsent_removed = unsent_removed + (select count(*) from gone where id > source.sent_id)
       where node_id = $1 and exists (select from gone)`,
      [nodeId, value],
    );
    return rowCount !== 0;
  }
}
