import { findDriver, Queues } from '@holdfast/activities';
import { findNode, type ExistingCluster, type Machine, type ParameterReading } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { serverAndLogin } from '../../shared/node-probe.js';
import type { SamplerParts } from './sampler.js';

/** Reads use the connections that a server reserves for Holdfast, so each node gets one at a time. */
const WAITING_PER_NODE_MAX = 8;

/** Reads the parameters that users may set. No other leaves the worker, since some hold passwords. */
export class ParameterReader {
  private readonly queues = new Queues();

  constructor(private readonly parts: Pick<SamplerParts, 'engines' | 'secrets'>) {}

  async read(cluster: ExistingCluster, nodeId: string, machine: Machine): Promise<readonly ParameterReading[]> {
    const [node, read] = [findNode(cluster, nodeId), findDriver(this.parts.engines, cluster)?.tuning?.read];
    if (node === undefined || read === undefined) return [];
    if (this.queues.lengthOf(nodeId) >= WAITING_PER_NODE_MAX) throw new Error('Too many requests are waiting for it. Try again.');
    const [server, login] = await serverAndLogin(this.parts.secrets, cluster, node);
    const all = await this.queues.run(nodeId, () => read({ ...server, machine }, login));
    return all.filter(({ name }) => typeof traitsOf(cluster.engine).parameters.ruleOf(name, cluster.version) !== 'string');
  }
}
