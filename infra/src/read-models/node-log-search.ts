import { LOG_LEVELS, type LogFilter, type LogLevel } from '@holdfast/domain';
import type { Pool } from 'pg';

/** One statement looks at no more lines than this, however large the cluster's limit is. */
const SCANNED_LINES_MAX = 20_000;

export interface StoredLogLine {
  /** Rises with each line that is stored. */
  readonly id: string;
  readonly at: Date;
  readonly nodeId: string;
  readonly level: LogLevel;
  readonly text: string;
  /** See `CollectedLine`. */
  readonly dropped: number | null;
}

export const STORED_LINE_COLUMNS = 'id, at, node_id as "nodeId", level, text, dropped::float8';

export interface LoggedNode {
  readonly id: string;
  readonly name: string;
  readonly bytes: number;
  /** About how many lines were dropped between those that are stored. */
  readonly dropped: number;
  /** The id of its newest line. */
  readonly lastId: number;
}

export interface LogSearch extends LogFilter {
  readonly clusterId: string;
  readonly nodeIds: readonly string[];
  readonly since?: Date | undefined;
  readonly until?: Date | undefined;
  /** Lines that were stored after this one are left out. */
  readonly lastId: number;
}

/** A place in the order by time. */
export type LogKey = Pick<StoredLogLine, 'at' | 'id'>;

const MATCHES = `cluster_id = $1 and node_id = any($2) and level = any($3) and ($4 = '' or strpos(lower(text), lower($4)) > 0)
  and at >= $5 and at < $6 and id <= $7`;

const valuesOf = ({ clusterId, nodeIds, level = 'info', contains = '', since, until, lastId }: LogSearch): unknown[] => [
  ...[clusterId, nodeIds, LOG_LEVELS.slice(LOG_LEVELS.indexOf(level)), contains],
  ...[since ?? '-infinity', until ?? 'infinity', lastId],
];

/** Reads what `NodeLogs` has stored. */
export class NodeLogSearch {
  constructor(private readonly pool: Pick<Pool, 'query'>) {}

  /** The nodes of which lines were ever stored, also removed ones. */
  async nodesOf(clusterId: string): Promise<LoggedNode[]> {
    const { rows } = await this.pool.query<LoggedNode>(
      `select node_id as id, node as name, bytes::float8, dropped::float8, last_id::float8 as "lastId" from node_health.log_sources
       where cluster_id = $1 order by node`,
      [clusterId],
    );
    return rows;
  }

  /** The matching lines before a place, newest first. `rest` is where the search goes on, unless it has reached the beginning. */
  async before(search: LogSearch, place: LogKey | undefined, limit: number): Promise<{ lines: StoredLogLine[]; rest: LogKey | undefined }> {
    const from = place ? [place.at, place.id] : [search.until ?? 'infinity', 0];
    const { rows: bounds } = await this.pool.query<LogKey>(
      `select at, id from node_health.log_lines where cluster_id = $1 and (at, id) < ($2, $3) and at >= $4
       order by at desc, id desc offset ${SCANNED_LINES_MAX - 1} limit 1`,
      [search.clusterId, ...from, search.since ?? '-infinity'],
    );
    const [bound] = bounds;
    const { rows } = await this.pool.query<StoredLogLine>(
      `select ${STORED_LINE_COLUMNS} from node_health.log_lines where ${MATCHES} and (at, id) < ($8, $9) and (at, id) >= ($10, $11)
       order by at desc, id desc limit $12`,
      [...valuesOf(search), ...from, bound?.at ?? '-infinity', bound?.id ?? 0, limit + 1],
    );
    return { lines: rows.slice(0, limit), rest: rows.length > limit ? rows[limit - 1] : bound };
  }

  /** The matching lines that were stored after the one with this id, in that order. `reachedId` is where the search goes on. */
  async after(search: LogSearch, id: number, limit: number): Promise<{ lines: StoredLogLine[]; reachedId: number }> {
    const { rows: bounds } = await this.pool.query<{ id: number | null }>(
      `select min(bound.id)::float8 as id from unnest($1::text[]) as node (id),
         lateral (select id from node_health.log_lines where node_id = node.id and id > $2 order by id offset $3 limit 1) as bound`,
      [search.nodeIds, id, Math.ceil(SCANNED_LINES_MAX / Math.max(1, search.nodeIds.length))],
    );
    const lastId = Math.min(search.lastId, bounds[0]?.id ?? Infinity);
    const { rows } = await this.pool.query<StoredLogLine>(
      `select ${STORED_LINE_COLUMNS} from node_health.log_lines where ${MATCHES} and id > $8 order by id limit $9`,
      [...valuesOf({ ...search, lastId }), id, limit],
    );
    return { lines: rows, reachedId: rows.length === limit ? Number(rows.at(-1)?.id) : lastId };
  }
}
