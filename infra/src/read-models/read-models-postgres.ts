import {
  DEFAULT_PROJECT, healthWithoutAdvice, clientAddressOf, healthOfNode, statusWord, type ClusterHealth, type ClusterNode, type NodeCondition, type ClusterReadings,
  type ClusterStatusWord, type ExistingCluster, type Position, type UpdateReport, standbyStatusOf, type StandbyStatus, type CheckReport,
} from '@holdfast/domain';
import type { Pool } from 'pg';
import { inTransaction } from '../event-store-support/transaction.js';
import { CheckReports } from './check-reports.js';
import { NodeReadings } from './node-readings.js';
import { UpdateReports } from './update-reports.js';

export interface Page<Row> {
  readonly items: readonly Row[];
  readonly nextCursor?: string;
}

export interface PageRequest {
  readonly limit: number;
  readonly cursor?: string;
}

export interface InProject {
  /** Undefined: all projects, which is for the installation's own use. */
  readonly project?: string | undefined;
}

/** A cluster in a list. Times are RFC 3339 UTC. */
export interface ClusterRow {
  id: string;
  name: string;
  status: ClusterStatusWord;
  /** Absent if no node is expected to be serving. */
  health?: ClusterHealth['state'];
  evidence?: string | undefined;
  since?: string | undefined;
  engine: string;
  version: string;
  mode: ExistingCluster['mode'];
  replication: ExistingCluster['replication'];
  provider: string;
  region: string;
  plan: string;
  standby?: StandbyStatus | undefined;
  standbys?: { id: string; name: string }[] | undefined;
  labels?: Record<string, string> | undefined;
  terminationProtection: boolean;
  nodeCount: number;
  nodes: (Pick<ClusterNode, 'name' | 'role' | 'address'> & { condition?: NodeCondition | undefined })[];
  operationId?: string;
  operationKind?: string;
  requestedAt: string;
  changedAt: string;
}

export type OperationStateWord = 'accepted' | 'running' | 'stuck' | 'succeeded' | 'failed' | 'cancelled' | 'undone';

/** An operation in a list. */
export interface OperationRow {
  id: string;
  kind: string;
  state: OperationStateWord;
  cluster: { id: string; name: string };
  actor: string;
  reason?: string;
  step?: string;
  acceptedAt: string;
  endedAt?: string;
}

/** The operations of one kind in one state. */
export interface OperationCount {
  kind: string;
  state: OperationStateWord;
  count: number;
  /** Since the first of them was accepted. */
  oldestSeconds: number;
}

interface OperationRecord {
  id: string;
  kind: string;
  state: OperationStateWord;
  cluster_id: string;
  cluster_name: string;
  actor: string;
  reason: string | null;
  step: string | null;
  accepted_at: Date;
  ended_at: Date | null;
  accepted_position: string;
}

const PROJECT_OF_CLUSTER = `coalesce(state ->> 'project', '${DEFAULT_PROJECT}')`;

/** SQL that is true if the column holds the id of one of the project's clusters. @param project a parameter such as `$1` */
export const isInProject = (column: string, project: string): string => `${column} in (select id from ${LIVE_SCHEMA}.clusters where ${PROJECT_OF_CLUSTER} = ${project})`;

const NEVER_WATCHED: ClusterReadings = { nodes: [] };

/** Reads of the tables that the projector fills. */
export class PostgresReadModels {
  private readonly readings: NodeReadings;

  constructor(private readonly pool: Pool) {
    this.readings = new NodeReadings(pool);
  }

  checksOf(clusterId: string): Promise<CheckReport[]> {
    return new CheckReports(this.pool).of(clusterId);
  }

  gaugesOf(clusterIds: readonly string[]): ReturnType<CheckReports['gaugesOf']> {
    return new CheckReports(this.pool).gaugesOf(clusterIds);
  }

  updatesOf(clusterId: string): Promise<UpdateReport[]> {
    return new UpdateReports(this.pool).of([clusterId]);
  }

  /** What the watchers say of a cluster's nodes. */
  async readingsOf(clusterId: string): Promise<ClusterReadings> {
    return (await this.readings.of([clusterId])).get(clusterId) ?? NEVER_WATCHED;
  }

  readingsOfAll(clusterIds: readonly string[]): Promise<ReadonlyMap<string, ClusterReadings>> {
    return this.readings.of(clusterIds);
  }

  /**
   * By the cluster's id, a text that changes when its health does. Clusters that are watched and have been healthy for a minute are left out,
   * so that the answer stays small in a large fleet.
   */
  async healthDigests(project: string): Promise<ReadonlyMap<string, string>> {
    const { rows } = await this.pool.query<{ cluster_id: string; digest: string }>(
      `select cluster_id, md5(string_agg(reading, '' order by reading)) as digest from (
         select cluster_id, concat(node_id, condition, evidence, since, peer, troubles -> 'standby') as reading from node_health.readings
         where condition <> 'healthy' or evidence <> '' or peer is not null or troubles ? 'standby' or since > now() - interval '1 minute'
         union all select cluster_id, 'unwatched' from node_health.leases where until <= now()) as notable
       where (select ${PROJECT_OF_CLUSTER} from ${LIVE_SCHEMA}.clusters where id = cluster_id) = $1 group by cluster_id`,
      [project],
    );
    return new Map(rows.map((row) => [row.cluster_id, row.digest]));
  }

  /** Returns the checkpoint of the given read model, or of the one furthest behind. */
  async position(model?: ReadModelName): Promise<Position> {
    const { rows } = await this.pool.query<{ position: string }>(`select coalesce(min(position collate "C"), '') as position from ${LIVE_SCHEMA}.checkpoints where $1::text is null or name = $1`, [model ?? null]);
    return rows[0]?.position ?? '';
  }

  /** By name; deleted ones only when asked for. A cluster must have all `labels`. */
  async clusters(filter: PageRequest & InProject & Pick<ClusterRow, 'labels'> & { readonly ids?: readonly string[] | undefined; readonly status?: string; readonly deleted: boolean }): Promise<Page<ClusterRow>> {
    const [name = '', id = ''] = filter.cursor === undefined ? [] : decodeCursor(filter.cursor, 2);
    const { rows } = await this.pool.query<{ state: ExistingCluster; requested_at: Date; changed_at: Date }>(
      `select state, requested_at, changed_at from ${LIVE_SCHEMA}.clusters
       where (name, id) > ($1, $2) and ($3::text is null or status = $3) and ($4 or status <> 'deleted') and ($6::text is null or ${PROJECT_OF_CLUSTER} = $6)
         and ($7::text[] is null or id = any($7)) and ($8::jsonb is null or state -> 'labels' @> $8)
       order by name, id limit $5`,
      [name, id, filter.status ?? null, filter.deleted || filter.status === 'deleted', filter.limit + 1, filter.project ?? null, filter.ids ?? null, filter.labels ?? null],
    );
    const readings = await this.readings.of(rows.map(({ state }) => state.id));
    return pageOf(
      rows.map((row) => clusterRow(row.state, readings.get(row.state.id) ?? NEVER_WATCHED, row.requested_at, row.changed_at)),
      filter.limit,
      (row) => [row.name, row.id],
    );
  }

  /** Newest first. `cluster` is an id or a name. */
  async operations(filter: PageRequest & InProject & { readonly cluster?: string; readonly state?: string; readonly stuck?: boolean }): Promise<Page<OperationRow>> {
    const { rows } = await this.pool.query<OperationRecord>(
      `select * from ${LIVE_SCHEMA}.operations
       where ($1::text is null or accepted_position < $1) and ($2::text is null or cluster_id = $2 or cluster_name = $2)
         and ($3::text is null or state = $3) and ($4::boolean is null or (state = 'stuck') = $4) and ($6::text is null or ${isInProject('cluster_id', '$6')})
       order by accepted_position desc limit $5`,
      [filter.cursor === undefined ? null : decodeCursor(filter.cursor, 1)[0], filter.cluster ?? null, filter.state ?? null, filter.stuck ?? null, filter.limit + 1, filter.project ?? null],
    );
    const { items, nextCursor } = pageOf(rows, filter.limit, (row) => [row.accepted_position]);
    return { items: items.map(operationRow), ...(nextCursor === undefined ? {} : { nextCursor }) };
  }

  async countOperations(): Promise<readonly OperationCount[]> {
    const text = `select kind, state, count(*)::int, extract(epoch from now() - min(accepted_at))::float8 as "oldestSeconds" from ${LIVE_SCHEMA}.operations group by kind, state`;
    return (await this.pool.query<OperationCount>(text)).rows;
  }

  /** Finds the cluster by a node's id or name; the newest if the name was reused. */
  async clusterOfNode(idOrName: string, project?: string): Promise<string | undefined> {
    const { rows } = await this.pool.query<{ cluster_id: string }>(
      `select cluster_id from ${LIVE_SCHEMA}.nodes where (id = $1 or name = $1)
       and not exists (select from ${LIVE_SCHEMA}.clusters where id = cluster_id and ${PROJECT_OF_CLUSTER} <> $2) order by reserved_at desc limit 1`,
      [idOrName, project ?? null],
    );
    return rows[0]?.cluster_id;
  }

  /** Read models that have stopped at a fact that they cannot apply; their lists are no longer current. */
  async failed(): Promise<readonly { readonly name: string; readonly problem: string }[]> {
    return (await this.pool.query<{ name: string; problem: string }>(`select name, problem from ${LIVE_SCHEMA}.checkpoints where problem is not null order by name`)).rows;
  }
}

const clusterRow = (state: ExistingCluster, readings: ClusterReadings, requestedAt: Date, changedAt: Date): ClusterRow => ({
  id: state.id,
  name: state.name,
  status: statusWord(state),
  ...healthWord(healthWithoutAdvice(state, readings)),
  engine: state.engine,
  version: state.version,
  mode: state.mode,
  replication: state.replication,
  provider: state.provider,
  region: state.region,
  plan: state.plan,
  ...(Object.keys({ ...state.labels }).length > 0 && { labels: state.labels }),
  terminationProtection: state.terminationProtection,
  standby: standbyStatusOf(state, readings, new Date()),
  standbys: state.standby ? undefined : state.standbys?.map(({ id, name }) => ({ id, name })),
  nodeCount: state.nodes.length,
  nodes: state.nodes.map((node) => ({
    ...{ name: node.name, role: node.role, address: clientAddressOf(state, node) || undefined },
    condition: state.status === 'stopped' ? undefined : healthOfNode(node, readings)?.condition,
  })),
  ...(state.busyWith === undefined ? {} : { operationId: state.busyWith.operationId, operationKind: state.busyWith.kind }),
  requestedAt: requestedAt.toISOString(),
  changedAt: changedAt.toISOString(),
});

const healthWord = (health: ClusterHealth | undefined): Pick<ClusterRow, 'health' | 'evidence' | 'since'> => (health === undefined ? {} : { health: health.state, evidence: health.evidence, since: health.since });

const operationRow = (row: OperationRecord): OperationRow => ({
  id: row.id,
  kind: row.kind,
  state: row.state,
  cluster: { id: row.cluster_id, name: row.cluster_name },
  actor: row.actor,
  ...(row.reason === null ? {} : { reason: row.reason }),
  ...(row.step === null ? {} : { step: row.step }),
  acceptedAt: row.accepted_at.toISOString(),
  ...(row.ended_at === null ? {} : { endedAt: row.ended_at.toISOString() }),
});

/** The text is not a cursor of this list. */
export class InvalidCursor extends Error {
  override readonly name = 'InvalidCursor';
}

/** Opaque to clients: the sort key of the last row. */
const encodeCursor = (key: readonly string[]): string => Buffer.from(JSON.stringify(key), 'utf8').toString('base64url');

/** Throws InvalidCursor. */
export const decodeCursor = (cursor: string, columns: number): readonly string[] => {
  let key: unknown;
  try {
    key = JSON.parse(Buffer.from(cursor, 'base64url').toString('utf8'));
  } catch {
    throw new InvalidCursor('It is not a cursor of this list.');
  }
  const isKey = Array.isArray(key) && key.length === columns && key.every((part): part is string => typeof part === 'string' && !part.includes('\0'));
  if (!isKey) throw new InvalidCursor('It is not a cursor of this list.');
  return key as string[];
};

/** Drops the extra row whose presence indicates a next page. */
export const pageOf = <Row>(rows: readonly Row[], limit: number, keyOf: (row: Row) => readonly string[]): { items: Row[]; nextCursor?: string } => {
  const items = rows.slice(0, limit);
  const last = items.at(-1);
  return rows.length > limit && last !== undefined ? { items, nextCursor: encodeCursor(keyOf(last)) } : { items };
};

/** Where the live tables are; a rebuild fills another schema and swaps. */
export const LIVE_SCHEMA = 'read_models';

export const READ_MODEL_NAMES = ['clusters', 'nodes', 'operations', 'alerts', 'audit'] as const;
export type ReadModelName = (typeof READ_MODEL_NAMES)[number];

/** Increment when the tables or the meaning of a column change. Tables of an older version are rebuilt from the facts. */
export const READ_MODELS_VERSION = 7;

/** The lock under which processes that start at the same time make the tables. Any fixed number. */
const TABLES_LOCK = 7_400_004;

/**
 * All tables of one generation of read models. `schema` is one of ours, never input. Positions are compared by their bytes,
 * whatever the database's own order of text is.
 */
export const createTables = (schema: string): string => `
  create schema ${schema};
  create table ${schema}.generation (version int not null);
  insert into ${schema}.generation values (${READ_MODELS_VERSION});
  create table ${schema}.checkpoints (
    name text primary key, position text collate "C" not null, problem text, updated_at timestamptz not null default now());
  create table ${schema}.clusters (
    id text primary key, name text not null, status text not null, state jsonb not null,
    requested_at timestamptz not null, changed_at timestamptz not null);
  create index clusters_name on ${schema}.clusters (name, id);
  create table ${schema}.alerts (
    id text primary key, project text not null, cluster_id text not null, state text not null, position text collate "C" not null, version int not null, alert jsonb not null);
  create index alerts_newest on ${schema}.alerts (project, position desc);
  create index alerts_open on ${schema}.alerts (project, position desc) where state <> 'resolved';
  create index alerts_of_cluster on ${schema}.alerts (cluster_id, version);
  create table ${schema}.alert_signals (id text primary key, cluster_id text not null, at timestamptz not null, signal jsonb not null);
  create index alert_signals_of_cluster on ${schema}.alert_signals (cluster_id);
  create table ${schema}.alert_rules (id text primary key, project text not null, rule text not null, setting jsonb not null);
  create table ${schema}.nodes (
    id text primary key, name text not null, cluster_id text not null, reserved_at timestamptz not null);
  create index nodes_name on ${schema}.nodes (name, reserved_at desc);
  create table ${schema}.operations (
    id text primary key, cluster_id text not null, cluster_name text not null, kind text not null, state text not null,
    actor text not null, reason text, step text, accepted_at timestamptz not null, ended_at timestamptz,
    accepted_position text collate "C" not null);
  create index operations_newest on ${schema}.operations (accepted_position desc);
  create index operations_of_cluster on ${schema}.operations (cluster_id, accepted_position desc);
  create table ${schema}.audit (
    position text collate "C" primary key, at timestamptz not null, type text not null, project text not null, cluster_id text, actor text not null, terms text[] collate "C" not null, fact jsonb not null);
  create index audit_of_project on ${schema}.audit (project, position desc);
  create index audit_of_actor on ${schema}.audit (actor, position desc);
  create index audit_of_type on ${schema}.audit (type, position desc);
  create index audit_terms on ${schema}.audit using gin (terms) with (gin_pending_list_limit = 1024);
  create table ${schema}.audit_names (id text primary key, name text not null, project text not null);
  create table ${schema}.audit_hours (hour timestamptz primary key, first text collate "C" not null, last text collate "C" not null);
  create index audit_of_cluster on ${schema}.audit (cluster_id, position desc);
  insert into ${schema}.checkpoints (name, position) values ${READ_MODEL_NAMES.map((name) => `('${name}', '')`).join(', ')};
`;

/** Creates the live tables if they do not exist. Part of `migrate`, which is what processes call. */
export const migrateReadModels = (pool: Pool): Promise<void> =>
  inTransaction(pool, async (client) => {
    await client.query('select pg_advisory_xact_lock($1)', [TABLES_LOCK]);
    if (!(await exists(client, 'checkpoints'))) await client.query(createTables(LIVE_SCHEMA));
  });

/** The version of the live tables; 0 if they are from before there were versions. */
export const readModelsVersion = async (pool: Pick<Pool, 'query'>): Promise<number> => {
  if (!(await exists(pool, 'generation'))) return 0;
  const { rows } = await pool.query<{ version: number }>(`select version from ${LIVE_SCHEMA}.generation`);
  return rows[0]?.version ?? 0;
};

const exists = async (database: Pick<Pool, 'query'>, table: string): Promise<boolean> => {
  const { rows } = await database.query<{ found: boolean }>('select to_regclass($1) is not null as found', [`${LIVE_SCHEMA}.${table}`]);
  return rows[0]?.found === true;
};
