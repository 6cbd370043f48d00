import { findDriver } from '@holdfast/activities';
import { SharedRuns, findNode, replicasOf, type CaptureStatus, type ExistingCluster } from '@holdfast/domain';
import { serverAndLogin } from '../../shared/node-probe.js';
import type { SamplerParts } from './sampler.js';

/** Asks primaries for the state of change data capture. Callers share a read that is under way, so that they cannot use up a server's connections. */
export class CaptureReader {
  /** By node id. */
  private readonly reads = new SharedRuns();

  constructor(private readonly parts: Pick<SamplerParts, 'engines' | 'secrets'>) {}

  read(cluster: ExistingCluster, primaryId: string): Promise<CaptureStatus> {
    return this.reads.run(primaryId, () => this.ask(cluster, primaryId));
  }

  private async ask(cluster: ExistingCluster, primaryId: string): Promise<CaptureStatus> {
    const { engines, secrets } = this.parts;
    const [node, driver] = [findNode(cluster, primaryId), findDriver(engines, cluster)?.changeCapture];
    if (node === undefined || driver === undefined) throw new Error('This worker cannot read its change data capture status.');
    const others = replicasOf(cluster).filter(({ id, status }) => id !== primaryId && status === 'active');
    const replicas = await Promise.all(others.map(async (replica) => (await serverAndLogin(secrets, cluster, replica))[0]));
    return driver.read(...(await serverAndLogin(secrets, cluster, node)), replicas);
  }
}
