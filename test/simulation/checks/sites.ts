import { primaryOf, type ExistingCluster, type SourceEvent } from '@holdfast/domain';
import { platform } from '../kernel/platform.js';
import { isStreaming } from '../replicated/replication.js';
import type { Simulation } from '../simulation.js';
import { Violation, type Invariant } from './violation.js';

type Findings = Generator<[Invariant, string]>;

/** The invariants that span a source and its standbys. */
export class Sites {
  /** By the id of each site: that of the first source. A detached standby leaves. */
  private readonly origins = new Map<string, string>();
  /** Ids of the sites from which the writes were taken by force. Such a site may take writes until its primary has rejoined. */
  private readonly forced = new Set<string>();

  constructor(private readonly simulation: Simulation) {
    simulation.store.listeners.add((fact) => this.follow(fact as unknown as SourceEvent));
  }

  /** Called after every call of a step. */
  observe(): void {
    if (this.origins.size === 0) return;
    const { clusters, world } = this.simulation;
    const fail = (text: string): void => platform.scheduler.fail(new Violation('two-writers', text));
    for (const { name, host, takesWrites } of world.withClients) {
      const { id, standby } = clusters.get(host.request.clusterId)!;
      const isExcused = this.forced.has(id) && standby?.former !== undefined;
      if (standby !== undefined && takesWrites && host.passesReplies && !isExcused) fail(`${name} takes writes in a standby of ${standby.sourceName}`);
    }
    for (const id of this.origins.keys()) {
      const sources = this.sitesOf(id).filter(({ standby }) => standby === undefined);
      if (sources.length > 1) fail(`${sources.map(({ name }) => name).join(' and ')} both have the writes`);
    }
  }

  /** What must no longer be so once all operations have ended. */
  *findings(cluster: ExistingCluster): Findings {
    if (cluster.status === 'deleted') return;
    const { name, id, heldBy, standby, standbys = [] } = cluster;
    if (heldBy !== undefined) yield ['left-behind', `a hold on ${name}`];
    const others = this.sitesOf(id).filter((other) => other.id !== id);
    const wanted = standby === undefined ? others.map((other) => `${other.name} (${other.nodes.map((node) => node.name).join()})`) : [];
    const linked = standbys.map((link) => `${link.name} (${link.nodeNames.join()})`);
    if (linked.sort().join() !== wanted.sort().join()) yield ['left-behind', `${name} has links to [${linked.join()}], and the standbys [${wanted.join()}]`];
    if (standby === undefined || cluster.status !== 'running') return;
    const source = others.find((other) => other.standby === undefined);
    if (source === undefined) return yield ['not-serving', `no source of ${name} takes the writes`];
    if (standby.former !== undefined) yield ['events-disagree', `the former primary of ${name} has not rejoined`];
    if (standby.stopAt === undefined && source.status === 'running') yield* this.ofFollowing(cluster, source);
  }

  private *ofFollowing({ name, nodes, standby, parameters }: ExistingCluster, source: ExistingCluster): Findings {
    if (standby?.sourceId !== source.id) yield ['events-disagree', `${name} names ${standby?.sourceName} as its source`];
    if (JSON.stringify(parameters ?? {}) !== JSON.stringify(source.parameters ?? {})) yield ['events-disagree', `${name} has other parameters than its source`];
    for (const node of nodes) {
      const server = this.simulation.world.hosts.get(node.id)?.server;
      const follows = server === undefined || (server.upstream?.host.id === primaryOf(source)?.id && isStreaming(server));
      if (!follows) yield ['events-disagree', `${node.name} does not stream from the primary of ${source.name}`];
    }
  }

  private sitesOf(id: string): ExistingCluster[] {
    const ids = [...this.origins].flatMap(([other, origin]) => (origin === this.origins.get(id) ? [other] : []));
    return ids.map((each) => this.simulation.clusters.get(each)!).filter(({ status }) => status !== 'deleted');
  }

  private follow({ type, data }: SourceEvent): void {
    const { client, clusters } = this.simulation;
    if (type === 'StandbyLinked') {
      const origin = this.origins.get(data.clusterId) ?? data.clusterId;
      this.origins.set(data.clusterId, origin).set(data.standby.id, origin);
    }
    if (type === 'StandbyUnlinked') this.origins.delete(data.standbyId);
    if (type !== 'SiteGivenUp') return;
    const { clusterId, sourceId, lostSince } = data;
    if (lostSince === undefined) this.forced.delete(clusterId);
    else this.forced.add(clusterId);
    // An unknown loss is an empty time, which no row is older than.
    const isPromised = (row: number): boolean => lostSince === undefined || client.acknowledgedAt.get(row)! < Date.parse(lostSince);
    const rows = client.owed(clusters.get(clusterId)!).filter(isPromised);
    client.forget(sourceId, () => true);
    client.expect(sourceId, rows);
  }
}
