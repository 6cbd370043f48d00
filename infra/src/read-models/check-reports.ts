import type { CheckReport } from '@holdfast/domain';
import type { Pool } from 'pg';

type Place = Pick<CheckReport, 'scope' | 'name'>;

/** The latest check of each node and database, and what the next one needs to remember. The columns are `json`, since `jsonb` refuses some texts. */
export class CheckReports {
  constructor(private readonly pool: Pick<Pool, 'query'>) {}

  /** Without `memory`, the stored one stays. */
  async save(clusterId: string, report: CheckReport, memory?: unknown): Promise<void> {
    const { scope, name, at, gauges } = report;
    const fullest = Math.max(0, ...gauges.map(({ percent }) => Math.min(percent, 100)));
    await this.pool.query(
      `insert into node_health.checks as known (cluster_id, scope, name, checked_at, fullest_percent, gauges, report, memory)
       values ($1, $2, $3, $4, $5, $6, $7, $8)
       on conflict (cluster_id, scope, name) do update
         set checked_at = $4, fullest_percent = $5, gauges = $6, report = $7, memory = coalesce($8, known.memory)`,
      [clusterId, scope, name, at, fullest, JSON.stringify(gauges), JSON.stringify(report), memory === undefined ? null : JSON.stringify(memory)],
    );
  }

  /** May include nodes that the cluster no longer has. */
  async of(clusterId: string): Promise<CheckReport[]> {
    const { rows } = await this.pool.query<{ report: CheckReport }>('select report from node_health.checks where cluster_id = $1', [clusterId]);
    return rows.map(({ report }) => report);
  }

  async last(clusterId: string, { scope, name }: Place): Promise<{ report: CheckReport; memory: unknown } | undefined> {
    const sql = 'select report, memory from node_health.checks where cluster_id = $1 and scope = $2 and name = $3';
    const [row] = (await this.pool.query<{ report: CheckReport; memory: unknown }>(sql, [clusterId, scope, name])).rows;
    return row && { report: row.report, memory: row.memory ?? undefined };
  }

  /** Forgets the other nodes or databases. Returns the given names, the one that has waited longest for a check first. */
  async keepOnly(clusterId: string, scope: Place['scope'], names: readonly string[]): Promise<string[]> {
    const { rows } = await this.pool.query<{ name: string }>(
      `with gone as (delete from node_health.checks where cluster_id = $1 and scope = $2 and name <> all($3))
       select wanted as name from unnest($3::text[]) as wanted left join node_health.checks on cluster_id = $1 and scope = $2 and name = wanted
       order by checked_at nulls first, wanted`,
      [clusterId, scope, names],
    );
    return rows.map(({ name }) => name);
  }

  async gaugesOf(clusterIds: readonly string[]): Promise<(Place & Pick<CheckReport, 'gauges'> & { clusterId: string })[]> {
    const sql = 'select cluster_id as "clusterId", scope, name, gauges from node_health.checks where cluster_id = any($1) and fullest_percent > 0';
    return (await this.pool.query<Place & Pick<CheckReport, 'gauges'> & { clusterId: string }>(sql, [clusterIds])).rows;
  }

  /** The ids of clusters that may need an alert. */
  async fullerThan(percent: number): Promise<string[]> {
    const sql = 'select distinct cluster_id as id from node_health.checks where fullest_percent >= $1';
    return (await this.pool.query<{ id: string }>(sql, [percent])).rows.map(({ id }) => id);
  }

  /** Forgets clusters that nobody checks any more. */
  async expire(): Promise<void> {
    await this.pool.query(`delete from node_health.checks where cluster_id in
      (select cluster_id from node_health.checks group by cluster_id having max(checked_at) < now() - interval '7 days')`);
  }
}
