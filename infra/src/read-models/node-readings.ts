import type { ClusterReadings, DiskReading, NodeCondition, NodeReading, PeerReading, SlotReading } from '@holdfast/domain';
import type { Pool, QueryConfig, QueryResult, QueryResultRow } from 'pg';

/** A cluster is watched by the worker that renewed its lease within this time. */
export const LEASE_MS = 3_000;

const LANES = 4;

/** A reading as the watcher keeps it. */
export interface KeptReading extends NodeReading {
  /** The condition that the newest fact about the node tells; `healthy` when there is none. */
  readonly announced: NodeCondition;
}

interface ReadingRow {
  cluster_id: string;
  node_id: string | null;
  condition: NodeCondition;
  evidence: string;
  since: Date;
  announced: NodeCondition;
  log_bytes: string | null;
  pending_restart: string[] | null;
  slots: SlotReading[] | null;
  is_silent: boolean | null;
  is_disk_short: boolean | null;
  disk: DiskReading | null;
  peer: PeerReading | null;
  troubles: Pick<NodeReading, 'addressProblem' | 'poolProblem' | 'failoverWaitsFor' | 'standby' | 'writeProbe'> | null;
}

const toRow = ({ nodeId, logBytes, pendingRestart, isSilent, isDiskShort, ...reading }: KeptReading): object => {
  const { addressProblem, poolProblem, failoverWaitsFor, standby, writeProbe, ...rest } = reading;
  const troubles = { addressProblem, poolProblem, failoverWaitsFor, standby, writeProbe };
  return {
    ...{ node_id: nodeId, log_bytes: logBytes, pending_restart: pendingRestart, is_silent: isSilent, is_disk_short: isDiskShort, ...rest },
    ...(Object.values(troubles).some((each) => each !== undefined) && { troubles }),
  };
};

const toReading = (row: ReadingRow & { node_id: string }): KeptReading => ({
  nodeId: row.node_id,
  condition: row.condition,
  evidence: row.evidence,
  since: row.since.toISOString(),
  announced: row.announced,
  ...(row.log_bytes === null ? {} : { logBytes: Number(row.log_bytes) }),
  ...(row.pending_restart === null ? {} : { pendingRestart: row.pending_restart }),
  ...(row.slots === null ? {} : { slots: row.slots }),
  ...(row.is_silent === null ? {} : { isSilent: row.is_silent }),
  ...(row.is_disk_short === null ? {} : { isDiskShort: row.is_disk_short }),
  ...(row.disk === null ? {} : { disk: row.disk }),
  ...(row.peer === null ? {} : { peer: row.peer }),
  ...row.troubles,
});

/**
 * The latest node readings, and which worker watches which cluster. Not derived from facts: if the data is lost, the watchers restore it within
 * a second. The event store's migrations create the tables; timestamps come from its server.
 */
export class NodeReadings {
  private readonly lanes: Promise<unknown>[] = [];
  private lane = 0;

  constructor(private readonly pool: Pool) {}

  /**
   * Renews the worker's leases, acquires free ones up to its fair share, and releases any excess. Returns the clusters that it watches
   * for LEASE_MS from the start of the call.
   * @param onlyFromHere clusters reachable only from this computer; they do not count towards the share
   */
  async lease(worker: string, clusterIds: readonly string[], onlyFromHere: readonly string[] = []): Promise<ReadonlySet<string>> {
    await this.pool.query(
      `insert into node_health.watchers (worker, until) values ($1, now() + $2 * interval '1 ms') on conflict (worker) do update set until = excluded.until`,
      [worker, LEASE_MS],
    );
    const { rows } = await this.pool.query<{ cluster_id: string }>({
      name: 'lease-clusters',
      text: `
        with share as (
          select ceil((cardinality($2::text[]) - cardinality($4::text[]))::numeric / count(*))::int as most from node_health.watchers where until > now()),
        open as (
          select wanted.id, lease.worker = $1 and lease.until > now() as mine
          from unnest($2::text[]) as wanted (id) left join node_health.leases lease on lease.cluster_id = wanted.id
          where lease.until is null or lease.until <= now() or lease.worker = $1)
        insert into node_health.leases (cluster_id, worker, until)
        select id, $1, now() + $3 * interval '1 ms' from (
          select id from open where id = any($4)
          union all
          (select id from open where id <> all($4) order by mine desc nulls last, id limit (select most from share))) as taken
        on conflict (cluster_id) do update set worker = excluded.worker, until = excluded.until
          where leases.worker = excluded.worker or leases.until <= now()
        returning cluster_id`,
      values: [worker, clusterIds, LEASE_MS, onlyFromHere],
    });
    const held = rows.map((row) => row.cluster_id);
    await this.giveBack(worker, held);
    return new Set(held);
  }

  /** Reports whether any worker has renewed its leases within LEASE_MS. */
  async hasWatcher(): Promise<boolean> {
    return (await this.pool.query('select from node_health.watchers where until > now()')).rows.length > 0;
  }

  /** Releases all leases at worker shutdown. */
  async release(worker: string): Promise<void> {
    await this.pool.query('delete from node_health.watchers where worker = $1 or until < now()', [worker]);
    await this.giveBack(worker, []);
  }

  private async giveBack(worker: string, butFor: readonly string[]): Promise<void> {
    await this.pool.query('update node_health.leases set until = now() where worker = $1 and until > now() and cluster_id <> all($2)', [worker, butFor]);
  }

  /** Stores a cluster's readings and removes those of its former nodes. Does nothing and returns false if the worker has lost the lease. */
  async save(worker: string, clusterId: string, readings: readonly KeptReading[]): Promise<boolean> {
    const { rows } = await this.inTurn<{ held: boolean }>({
      name: 'save-readings',
      text: `
        with held as materialized (
          select cluster_id from node_health.leases where cluster_id = $2 and worker = $1 and until > now() for update),
        gone as (
          delete from node_health.readings using held where readings.cluster_id = held.cluster_id
            and node_id not in (select node_id from jsonb_to_recordset($3::jsonb) as kept (node_id text))),
        stored as (
          insert into node_health.readings
            (node_id, cluster_id, condition, evidence, since, announced, log_bytes, pending_restart, slots, is_silent, is_disk_short, disk, peer, troubles)
          select node_id, cluster_id, condition, evidence, since, announced, log_bytes, pending_restart, slots, is_silent, is_disk_short, disk, peer, troubles
          from held, jsonb_to_recordset($3::jsonb)
            as kept (node_id text, condition text, evidence text, since timestamptz, announced text, log_bytes bigint, pending_restart text[], slots jsonb,
              is_silent boolean, is_disk_short boolean, disk jsonb, peer jsonb, troubles jsonb)
          on conflict (node_id) do update set condition = excluded.condition, evidence = excluded.evidence, since = excluded.since, announced = excluded.announced, log_bytes = excluded.log_bytes,
            pending_restart = excluded.pending_restart, slots = excluded.slots, is_silent = excluded.is_silent,
            is_disk_short = excluded.is_disk_short, disk = excluded.disk, peer = excluded.peer, troubles = excluded.troubles)
        select exists (select from held) as held`,
      values: [worker, clusterId, JSON.stringify(readings.map(toRow))],
    });
    return rows[0]?.held === true;
  }

  async kept(clusterId: string): Promise<readonly KeptReading[]> {
    const { rows } = await this.inTurn<ReadingRow & { node_id: string }>({ text: 'select * from node_health.readings where cluster_id = $1', values: [clusterId] });
    return rows.map(toReading);
  }

  /**
   * Runs a few queries at a time. A worker that takes over a thousand clusters would otherwise fill the pool's queue: its leases would end
   * before they are renewed, no reading could be stored, and all would be tried again each second.
   */
  private inTurn<Row extends QueryResultRow>(query: QueryConfig): Promise<QueryResult<Row>> {
    this.lane = (this.lane + 1) % LANES;
    const result = Promise.allSettled([this.lanes[this.lane]]).then(() => this.pool.query<Row>(query));
    this.lanes[this.lane] = result;
    return result;
  }

  /** Returns the readings of these clusters, omitting any that was never watched. */
  async of(clusterIds: readonly string[]): Promise<ReadonlyMap<string, ClusterReadings>> {
    const { rows } = await this.pool.query<ReadingRow & { lost_at: Date | null }>({
      name: 'readings-of-clusters',
      text: `
        select lease.cluster_id, case when lease.until <= now() then lease.until end as lost_at,
               node_id, condition, evidence, since, announced, log_bytes, pending_restart, slots, is_silent, is_disk_short, disk, peer, troubles
        from node_health.leases lease left join node_health.readings using (cluster_id) where lease.cluster_id = any($1)`,
      values: [clusterIds],
    });
    const byCluster = new Map<string, ClusterReadings>();
    for (const { lost_at: lostAt, node_id: nodeId, ...row } of rows) {
      const nodes = [...(byCluster.get(row.cluster_id)?.nodes ?? []), ...(nodeId === null ? [] : [toReading({ ...row, node_id: nodeId })])];
      byCluster.set(row.cluster_id, { nodes, ...(lostAt === null ? {} : { lostAt: lostAt.toISOString() }) });
    }
    return byCluster;
  }

  /** Milliseconds since the cluster's lease expired; 0 while a worker holds it, undefined if none ever did. */
  async watchedMsAgo(clusterId: string): Promise<number | undefined> {
    const { rows } = await this.pool.query<{ ms: number }>('select greatest(0, extract(epoch from now() - until) * 1000)::float8 as ms from node_health.leases where cluster_id = $1', [clusterId]);
    return rows[0]?.ms;
  }

  /** Removes the readings and the lease of a deleted cluster. */
  async forget(clusterId: string): Promise<void> {
    await this.pool.query('with gone as (delete from node_health.readings where cluster_id = $1) delete from node_health.leases where cluster_id = $1', [clusterId]);
  }
}
