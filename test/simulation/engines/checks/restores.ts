import { eraOf, findBackup, topologyOf, type ExistingCluster, type OperationAcceptedData, type RecordedFact, type RestoreSource } from '@holdfast/domain';
import { Violation } from '../../checks/violation.js';
import { platform } from '../../kernel/platform.js';
import type { Simulation } from '../../simulation.js';
import { TICK_MS } from '../../world/world.js';
import { backupsOf } from '../backups/state.js';

type Point = Omit<RestoreSource, 'backupAt'>;

/** Tells the client which rows a restore, a clone or an undeletion must give, and checks that none is from after its time. */
export class RestoreChecks {
  /** By `CLUSTER/ERA`: the rows that were acknowledged when that era ended. */
  private readonly eras = new Map<string, number[]>();
  /** By the id of the cluster that is being filled. */
  private readonly pending = new Map<string, { readonly rows: number[]; readonly at?: string | undefined }>();
  /** By cluster: a backup from before this time lacks the rows that a migration has brought. */
  private readonly migratedAt = new Map<string, string>();

  constructor(private readonly simulation: Simulation) {}

  follow({ type, data, at }: RecordedFact, cluster: ExistingCluster): void {
    const { client } = this.simulation;
    if (type === 'MigrationCutOver') this.migratedAt.set(cluster.id, at);
    if (type === 'OperationAccepted') this.accepted(data as OperationAcceptedData, cluster);
    if (type === 'NodesSwapped' || type === 'ClusterVersionChanged') this.eras.set(`${cluster.id}/${eraOf(cluster) - 1}`, client.acknowledged(cluster.id));
    if ((type === 'NodesSwapped' && cluster.upgrade === undefined) || type === 'ClusterDeployed') this.serve(cluster);
  }

  private accepted({ kind, input }: OperationAcceptedData, cluster: ExistingCluster): void {
    const { source, backup = '', at } = input as { source?: Point; backup?: string; at?: string };
    const point = kind === 'restore-in-place' ? { clusterId: cluster.id, backupId: backup, ...(at !== undefined && { at }) } : source;
    this.forgetExcused(this.simulation.clusters.get(point?.clusterId ?? cluster.id)!);
    if (point !== undefined) this.pending.set(cluster.id, { rows: this.rowsAt(point), at: point.at });
    if (kind === 'revert-restore') this.pending.set(cluster.id, { rows: this.eras.get(`${cluster.id}/${eraOf(cluster) - 1}`)! });
  }

  /** A copy need not have the asynchronous writes that a fault has already cost its source. */
  private forgetExcused(cluster: ExistingCluster): void {
    if (cluster.status !== 'running') return;
    const { client } = this.simulation;
    const owed = new Set(client.owed(cluster));
    client.forget(cluster.id, (row) => !owed.has(row));
  }

  private rowsAt({ clusterId, backupId, at, isPresent }: Point): number[] {
    const { client, engines } = this.simulation;
    const backup = findBackup(backupsOf(this.simulation, clusterId), backupId);
    // The plan of a deletion says that peers take writes during their last backup.
    const isComplete = backup?.origin === 'last' && topologyOf(this.simulation.clusters.get(clusterId)!).name !== 'peers';
    if (isPresent || backup === undefined || isComplete) return client.acknowledged(clusterId);
    const time = at ?? backup.startedAt;
    if (time < (this.migratedAt.get(clusterId) ?? '')) return [];
    // Rows are dated by their tick.
    const end = engines.backups.archive.firstIdAfter(new Date(Date.parse(time) - TICK_MS).toISOString());
    return (this.eras.get(`${clusterId}/${backup.era ?? 0}`) ?? client.acknowledged(clusterId)).filter((row) => row < end);
  }

  private serve(cluster: ExistingCluster): void {
    const { client, engines } = this.simulation;
    const { rows = [], at } = this.pending.get(cluster.id) ?? {};
    client.forget(cluster.id, () => true);
    client.expect(cluster.id, rows);
    const end = at === undefined ? Infinity : engines.backups.archive.firstIdAfter(at);
    const later = [...this.simulation.modelOf(cluster).read(cluster)].filter((row) => row >= end);
    if (later.length > 0) platform.scheduler.fail(new Violation('wrong-outcome', `${cluster.name} has ${later.length} rows from after ${at}`));
  }
}
