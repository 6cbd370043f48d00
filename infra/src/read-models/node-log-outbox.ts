import type { Pool } from 'pg';
import { STORED_LINE_COLUMNS, type StoredLogLine } from './node-log-search.js';

const NODES_PER_BATCH = 20;
const BATCH_BYTES = 512 * 1024;
const LINES_PER_NODE_MAX = 2_000;

/** The next lines of one node that the OpenTelemetry collector does not have. */
export interface UnsentLines {
  readonly nodeId: string;
  readonly node: string;
  readonly clusterId: string;
  readonly cluster: string;
  readonly project: string;
  readonly engine: string;
  /** How many lines were removed before they were sent. */
  readonly removed: number;
  readonly lines: readonly StoredLogLine[];
  /** `lines` ends here. */
  readonly lastId: string;
}

/** Hands the stored lines to one worker at a time, until it confirms that they were sent. */
export class NodeLogOutbox {
  constructor(private readonly pool: Pick<Pool, 'query'>) {}

  /** Reserves the nodes that have waited longest. Another worker gets them once the time has passed. */
  async claim(forMs: number): Promise<UnsentLines[]> {
    const { rows: sources } = await this.pool.query<Omit<UnsentLines, 'lines'> & { sentId: string }>(
      `update node_health.log_sources set sending_until = now() + $1 * interval '1 ms' where node_id = any(array(
         select node_id from node_health.log_sources where sent_id < last_id and sending_until <= now()
         order by sending_until limit ${NODES_PER_BATCH} for update skip locked))
       returning node_id as "nodeId", node, cluster_id as "clusterId", cluster, project, engine, unsent_removed::float8 as removed,
         sent_id as "sentId", last_id as "lastId"`,
      [forMs],
    );
    const unsent: UnsentLines[] = [];
    for (const { sentId, ...source } of sources) {
      const { rows: lines } = await this.pool.query<StoredLogLine>(
        `select ${STORED_LINE_COLUMNS} from (
           select *, sum(bytes) over (order by id) - bytes as bytes_before from node_health.log_lines
           where node_id = $1 and id > $2 order by id limit ${LINES_PER_NODE_MAX}) as oldest
         where bytes_before < $3 order by id`,
        [source.nodeId, sentId, Math.floor(BATCH_BYTES / sources.length)],
      );
      unsent.push({ ...source, lines, lastId: lines.at(-1)?.id ?? source.lastId });
    }
    return unsent;
  }

  /** Ends the reservation, and records that the lines need not be sent again. Lines that were removed meanwhile are not lost. */
  async confirm(sent: readonly UnsentLines[]): Promise<void> {
    await this.pool.query(
      `update node_health.log_sources source set sending_until = now(), sent_id = greatest(sent_id, sent.last_id),
         unsent_removed = case when exists (select from node_health.log_lines where node_id = source.node_id and id = sent.last_id) then 0
           else greatest(0, unsent_removed - sent.count) end
       from unnest($1::text[], $2::bigint[], $3::bigint[]) as sent (node_id, last_id, count) where source.node_id = sent.node_id`,
      [sent.map(({ nodeId }) => nodeId), sent.map(({ lastId }) => lastId), sent.map(({ removed, lines }) => removed + lines.length)],
    );
  }

  /** Ends the reservation of lines that were not sent. */
  async release(unsent: readonly UnsentLines[]): Promise<void> {
    await this.pool.query('update node_health.log_sources set sending_until = now() where node_id = any($1)', [unsent.map(({ nodeId }) => nodeId)]);
  }
}
