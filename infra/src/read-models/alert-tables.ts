import {
  ALERT_SETTINGS_FOLD, ALERT_SETTINGS_STREAM_PREFIX, CLEARS_AT, CLUSTER_FOLD, clusterStream, SIGNAL_MS_MAX,
  type Alert, type AlertRuleName, type AlertSettings, type AlertSignal, type EventStore, type ExistingCluster,
} from '@holdfast/domain';
import type { Pool } from 'pg';
import { decodeCursor, LIVE_SCHEMA, pageOf, type Page, type PageRequest } from './read-models-postgres.js';

/** Why a channel's oldest message is not delivered. */
export interface DeliveryProblem {
  readonly problem: string;
  readonly since: string;
}

export interface AlertFilter extends PageRequest {
  readonly project: string;
  /** `open`: all but the resolved ones. */
  readonly state: string;
  /** An id or a name. */
  readonly cluster?: string | undefined;
}

/** A cluster with what its facts say about alerts. */
export interface AlertedCluster {
  readonly cluster: ExistingCluster;
  readonly signals: readonly AlertSignal[];
  /** The version of its stream of alerts, as far as the read model has seen it; -1 without one. */
  readonly version: number;
}

/** Finds the few clusters that may need an alert, without loading the others. */
export interface AlertSource {
  /** By project; only of projects that have changed a rule. */
  rules(): Promise<ReadonlyMap<string, Pick<AlertSettings, 'rules'>>>;
  /** Ids of the clusters that have an open alert, a signal, a node that is not healthy, or no watcher. */
  troubled(now: Date): Promise<string[]>;
  /**
   * Ids of the clusters with a recent value near a limit, a certificate that expires, or facts that make them degraded. It scans all clusters.
   * @param limitOf the strictest limit of a rule among all projects
   */
  strained(now: Date, limitOf: LimitOf): Promise<string[]>;
  /** Returns a function that gives each of these clusters. */
  load(clusterIds: readonly string[]): Promise<(clusterId: string) => Promise<AlertedCluster | undefined>>;
}

type LimitOf = (rule: AlertRuleName) => number;

const NOT_HEALTHY = `select cluster_id from node_health.readings where condition <> 'healthy' or slots is not null or disk ?| array['fullness', 'dropped']
    or peer->>'data' <> 'complete' or peer->'warnings' <> '[]' or troubles is not null
  union select cluster_id from node_health.leases where until <= now()`;
const NEAR_A_LIMIT = `select distinct cluster_id from node_health.samples where step_seconds = 10 and at > $1::timestamptz - interval '20 s'
  and (cpu_percent >= $2::float8 * 100 or memory_used_bytes >= $3 * memory_total_bytes or disk_used_bytes >= $4 * disk_total_bytes or connections >= $5 * connections_max or lag_seconds >= $6)`;
const nearLimits = (limitOf: LimitOf): number[] => [...(['cpu', 'memory', 'disk', 'connections'] as const).map((rule) => (limitOf(rule) * CLEARS_AT) / 100), limitOf('lag')];

const idsOf = async (pool: Pool, text: string, values: unknown[] = []): Promise<string[]> => (await pool.query<{ cluster_id: string }>(text, values)).rows.map((row) => row.cluster_id);

/** Reads the read model `alerts`. */
export class AlertTables implements AlertSource {
  constructor(private readonly pool: Pool) {}

  /** Newest first. */
  async list({ project, state, cluster, cursor, limit }: AlertFilter): Promise<Page<Alert>> {
    const { rows } = await this.pool.query<{ position: string; alert: Alert }>(
      `select position, alert from ${LIVE_SCHEMA}.alerts
       where project = $1 and (state = $2 or $2 = 'open' and state <> 'resolved') and ($3::text is null or $3 in (cluster_id, alert #>> '{cluster,name}')) and ($4::text is null or position < $4)
       order by position desc limit $5`,
      [project, state, cluster ?? null, cursor === undefined ? null : decodeCursor(cursor, 1)[0], limit + 1],
    );
    const page = pageOf(rows, limit, ({ position }) => [position]);
    return { ...page, items: page.items.map(({ alert }) => alert) };
  }

  async countFiring(project: string): Promise<number> {
    const { rows } = await this.pool.query<{ count: number }>(`select count(*)::int from ${LIVE_SCHEMA}.alerts where project = $1 and state = 'firing'`, [project]);
    return rows[0]?.count ?? 0;
  }

  async find(id: string): Promise<Alert | undefined> {
    return (await this.pool.query<{ alert: Alert }>(`select alert from ${LIVE_SCHEMA}.alerts where id = $1`, [id])).rows[0]?.alert;
  }

  /** By channel id; only of channels that fail now. */
  async deliveryProblems(channelIds: readonly string[]): Promise<ReadonlyMap<string, DeliveryProblem>> {
    const { rows } = await this.pool.query<{ channel: string; problem: string; failing_since: Date }>('select * from notifications.checkpoints where channel = any($1) and problem is not null', [channelIds]);
    return new Map(rows.map(({ channel, problem, failing_since: since }) => [channel, { problem, since: since.toISOString() }]));
  }

  async rules(): Promise<ReadonlyMap<string, Pick<AlertSettings, 'rules'>>> {
    const { rows } = await this.pool.query<{ project: string; rules: AlertSettings['rules'] }>(`select project, jsonb_object_agg(rule, setting) as rules from ${LIVE_SCHEMA}.alert_rules group by project`);
    return new Map(rows.map(({ project, rules }) => [project, { rules }]));
  }

  troubled(now: Date): Promise<string[]> {
    const text = `select cluster_id from ${LIVE_SCHEMA}.alerts where state <> 'resolved'
      union select cluster_id from ${LIVE_SCHEMA}.alert_signals where at > $1 and signal ->> 'type' <> 'schedule'
        or signal ->> 'type' in ('backups', 'stuck', 'dns')
      union ${NOT_HEALTHY}`;
    return idsOf(this.pool, text, [new Date(now.getTime() - SIGNAL_MS_MAX)]);
  }

  /** Ids of the clusters that have no backup schedule, although nobody has declined or ended one. It scans all clusters. */
  unscheduled(): Promise<string[]> {
    const text = `select id as cluster_id from ${LIVE_SCHEMA}.clusters
      where state ->> 'status' = 'running' and state #>> '{defaultBackups,outcome}' is distinct from 'declined'
      except select cluster_id from ${LIVE_SCHEMA}.alert_signals where signal ->> 'type' = 'schedule'`;
    return idsOf(this.pool, text);
  }

  /** The clusters that run one of these versions, such as `postgresql 14`. */
  running(versions: readonly string[]): Promise<string[]> {
    const text = `select id as cluster_id from ${LIVE_SCHEMA}.clusters
      where state ->> 'status' = 'running' and concat(state ->> 'engine', ' ', state ->> 'version') = any($1)`;
    return idsOf(this.pool, text, [versions]);
  }

  strained(now: Date, limitOf: LimitOf): Promise<string[]> {
    const text = `${NEAR_A_LIMIT} union select id from ${LIVE_SCHEMA}.clusters where status not in ('deleted', 'stopped') and jsonb_path_exists(state,
      '$ ? (@.unconfirmed == true || @.endpoint.isPending == true || @.pool.publicCertificate.expiresAt < $soon
        || exists(@.nodes[*] ? (@.certificate.expiresAt < $soon || @.status == "fenced" || exists(@.differs))))', $7)`;
    return idsOf(this.pool, text, [now, ...nearLimits(limitOf), { soon: new Date(now.getTime() + limitOf('certificate') * 86_400_000) }]);
  }

  async load(clusterIds: readonly string[]): ReturnType<AlertSource['load']> {
    const { rows } = await this.pool.query<AlertedCluster & { id: string }>(
      `select id, state as cluster,
         (select coalesce(jsonb_agg(signal order by at), '[]') from ${LIVE_SCHEMA}.alert_signals where cluster_id = clusters.id) as signals,
         (select coalesce(max(version), -1) from ${LIVE_SCHEMA}.alerts where cluster_id = clusters.id) as version
       from ${LIVE_SCHEMA}.clusters where id = any($1)`,
      [clusterIds],
    );
    return async (clusterId) => rows.find(({ id }) => id === clusterId);
  }
}

/** Stands in for the read models while they are rebuilt after an upgrade. It finds clusters only by their nodes' readings and samples, and knows no signals. */
export class AlertFacts implements AlertSource {
  constructor(private readonly storage: { readonly store: EventStore; readonly pool: Pool }) {}

  async rules(): ReturnType<AlertSource['rules']> {
    const { store } = this.storage;
    const rules = new Map<string, AlertSettings>();
    for (const stream of await store.listStreams(ALERT_SETTINGS_STREAM_PREFIX)) {
      rules.set(stream.slice(ALERT_SETTINGS_STREAM_PREFIX.length), (await store.readState(stream, ALERT_SETTINGS_FOLD))?.state ?? ALERT_SETTINGS_FOLD.initial);
    }
    return rules;
  }

  troubled(): Promise<string[]> {
    return idsOf(this.storage.pool, NOT_HEALTHY);
  }

  strained(now: Date, limitOf: LimitOf): Promise<string[]> {
    return idsOf(this.storage.pool, NEAR_A_LIMIT, [now, ...nearLimits(limitOf)]);
  }

  async load(): ReturnType<AlertSource['load']> {
    return async (clusterId) => {
      const cluster = (await this.storage.store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state;
      return cluster === undefined || cluster.status === 'absent' ? undefined : { cluster, signals: [], version: Infinity };
    };
  }
}
