import { primaryOf, servingPrimaryOf, writerOf, type ExistingCluster, type RecordedFact } from '@holdfast/domain';
import { Violation } from '../../checks/violation.js';
import { platform } from '../../kernel/platform.js';
import type { Simulation } from '../../simulation.js';
import { Data, TRUNCATED } from '../../world/data.js';
import { commit, dataOf } from '../catalogue.js';

/** The application that is being migrated. It writes to the source whenever that lets it; after a cut-over, the simulation's client takes over. */
export class MigratedApplication {
  private clusterId: string | undefined;

  constructor(private readonly simulation: Simulation) {
    simulation.world.onTick.push(() => this.write());
  }

  /** Empties the cluster, and starts over on a new source. */
  async moveToSource(cluster: ExistingCluster): Promise<void> {
    const { client, world, engines } = this.simulation;
    this.clusterId = cluster.id;
    client.idle.add(cluster.id);
    client.forget(cluster.id, () => true);
    engines.source.data = new Data([{ id: world.nextId() }]);
    engines.links.slots.delete(engines.source);
    await commit(world, this.simulation.server(servingPrimaryOf(cluster)), { [TRUNCATED]: world.nextId() });
  }

  follow({ type }: RecordedFact, { id }: ExistingCluster): void {
    const { client, engines } = this.simulation;
    if (type === 'MigrationCutOver') client.expect(id, dataOf(engines.source).rows());
    if (type === 'MigrationCutOver' || type === 'MigrationEnded') client.idle.delete(id);
    if (type !== 'MigrationRolledBack') return;
    const kept = new Set(dataOf(engines.source).rows());
    const lost = client.acknowledged(id).filter((row) => !kept.has(row));
    if (lost.length > 0) platform.scheduler.fail(new Violation('write-lost', `the source lacks ${lost.length} rows that the cluster acknowledged`));
    client.idle.add(id);
    client.forget(id, () => true);
  }

  /** What is wrong with the source, once all operations have ended. */
  *findings(cluster: ExistingCluster): Generator<string> {
    const { source, links } = this.simulation.engines;
    if (cluster.id !== this.clusterId || cluster.status === 'deleted' || !source.answers) return;
    if (!hasCutOver(cluster) && !source.takesWrites) yield 'the fence on the source';
    if (writerOf(cluster) === undefined) yield* links.tracesOn(source).map((trace) => `${trace} on the source`);
  }

  private write(): void {
    const { world, engines, clusters } = this.simulation;
    const cluster = clusters.get(this.clusterId ?? '');
    if (cluster === undefined || !engines.source.takesWrites) return;
    dataOf(engines.source).log.push({ id: world.nextId() });
    const target = world.hosts.get(primaryOf(cluster)?.id ?? '')?.server;
    // A cancellation opens the cluster once it is empty again.
    const isOpenCopy = writerOf(cluster) === 'source' && target?.takesWrites === true && dataOf(target).rows().length > 0;
    if (isOpenCopy || writerOf(cluster) === 'target') platform.scheduler.fail(new Violation('two-writers', `the source and ${cluster.name} take writes`));
  }
}

const hasCutOver = ({ migration }: ExistingCluster): boolean => migration?.phase === 'cut-over' || migration?.phase === 'finished';
