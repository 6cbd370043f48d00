import { expect } from '@jest/globals';
import { CLUSTER_FOLD, clusterStream, linkOf, settingsToFollow } from '@holdfast/domain';
import type { ClusterEvent, ExistingCluster, Inheritance, NodeReading, StandbyReading } from '@holdfast/domain';
import { NodeReadings } from '@holdfast/infra/read-models';
import type { Accepted } from '../../../workflows/src/operations/comparison/comparison.test-support.js';
import { ComparisonScene } from './api.comparisons.scene.js';
import type { Reply } from './api.harness.js';

/** Also records what a worker would for standbys, and what their watcher would read. */
export class StandbyScene extends ComparisonScene {
  async stateOf(name: string): Promise<ExistingCluster> {
    const { id } = (await this.get(`/clusters/${name}`)).body;
    return (await this.api.store.readState(clusterStream(id), CLUSTER_FOLD))?.state as ExistingCluster;
  }

  async tell(name: string, type: ClusterEvent['type'], data: object = {}): Promise<void> {
    const { id: clusterId } = await this.stateOf(name);
    await this.api.facts.append(clusterId, { type, data: { clusterId, ...data } } as ClusterEvent);
  }

  override async finish(reply: Reply): Promise<void> {
    await super.finish(reply);
    if (reply.status !== 202) return;
    const { kind, cluster, input } = (await this.api.store.readOperationBounds(reply.body.operation.id))[0]!.data as Accepted;
    const { name, standby } = cluster;
    const { delayMs, inherited } = input as { delayMs?: number; inherited: Inheritance };
    if (kind === 'configure-standby') await this.tell(name, 'StandbyReplayChanged', { delayMs: delayMs || undefined, stopAt: standby?.stopAt });
    if (kind !== 'create-standby' && kind !== 'deploy-cluster') return;
    const address = standby ? '127.77.1.100' : '127.77.0.100';
    await this.tell(name, 'EndpointProvisioned', { machineId: `${name}-endpoint`, address, readWritePort: 5000, readOnlyPort: 5001 });
    const [first, ...others] = (await this.stateOf(name)).nodes.map(({ id }) => id);
    await this.tell(name, 'EndpointRouted', { readWriteNodeId: first, readOnlyNodeIds: others });
    if (standby === undefined) return;
    await this.tell(name, 'ClusterDeployed');
    await this.tell(name, 'SettingsChanged', { ...inherited.settings });
    if (inherited.window) await this.tell(name, 'MaintenanceWindowSet', { window: inherited.window });
    await this.follow(name, standby.sourceName);
  }

  async follow(name: string, source: string): Promise<void> {
    await this.tell(name, 'SourceSettingsAdopted', settingsToFollow(await this.stateOf(source), await this.stateOf(name)));
    await this.tell(source, 'StandbyLinked', { standby: linkOf(await this.stateOf(name)) });
  }

  /** Also the former source's repair. */
  async switchTo(name: string, from: string): Promise<void> {
    const [heir, former] = [await this.stateOf(name), await this.stateOf(from)];
    const { dnsName } = { ...former.endpointOnNodes };
    await this.tell(from, 'SiteGivenUp', { sourceId: heir.id, sourceName: name, switchId: 'op-switch' });
    const standbys = [...(former.standbys ?? []).filter(({ id }) => id !== heir.id), linkOf(former)];
    await this.tell(name, 'StandbyPromoted', { standbys, dnsName, terminationProtection: former.terminationProtection || undefined });
    if (dnsName !== undefined) await this.tell(from, 'SiteNameGivenUp');
    await this.tell(from, 'NodeRejoined', { nodeId: former.nodes[0]?.id, upstreamId: former.nodes[0]?.id });
    await this.follow(from, name);
  }

  async see(name: string, standby: StandbyReading | undefined, more: Partial<NodeReading> = {}): Promise<void> {
    const { id, nodes } = await this.stateOf(name);
    await this.api.store.pool.query(`insert into node_health.leases values ($1, 'test', 'infinity') on conflict do nothing`, [id]);
    const usual = { condition: 'healthy', evidence: '', since: new Date(0).toISOString(), announced: 'healthy' } as const;
    const readings = nodes.map((node) => ({ nodeId: node.id, ...usual, standby, ...more }));
    expect(await new NodeReadings(this.api.store.pool).save('test', id, readings)).toBe(true);
  }
}
