import { findDriver, findSource, sourceVersionOf } from '@holdfast/activities';
import {
  clientAddressOf,
  judgeStandbyNode,
  knowsLink,
  linkOf,
  primaryOf,
  trustVersionOf,
  type ClusterNode,
  type Clock,
  type EngineRegistry,
  type EventStore,
  type ExistingCluster,
  type LogPosition,
  type NodeFinding,
  type NodeProbe,
  type Secrets,
  type SourceLink,
  type Standby,
  type StandbyReading,
} from '@holdfast/domain';
import { probeNode, serverAndLogin, type Watched } from '../../shared/node-probe.js';

/** A node that has all writes until so lately counts as current. Its reading then stays the same, and is not stored again. */
const CURRENT_MS = 3_000;
/** Beyond this, every other mark is dropped, which can only overstate the loss. */
const MARKS_MAX = 2_000;

interface StandbyParts {
  readonly store: Pick<EventStore, 'readState'>;
  readonly secrets: Pick<Secrets, 'get'>;
  readonly engines: EngineRegistry;
  readonly clock: Clock;
}

/** The source had no commit beyond this position at this time. */
interface Mark {
  readonly atMs: number;
  readonly position: LogPosition;
}

/** A node has all writes until this time, for as long as it has reached the mark. */
interface Progress {
  readonly untilMs: number;
  readonly mark?: Mark | undefined;
}

interface Kept<Probe> {
  readonly key: string;
  readonly probe: Probe;
}

/** Finds what a standby's nodes have of their source's writes. It asks the source itself, which another worker may watch. */
export class StandbyWatch {
  private marks: Mark[] = [];
  private source: Kept<Omit<Watched, 'address'>> | undefined;
  private sourceVersion: string | undefined;
  private sourceNodes: readonly { readonly host: string; readonly isPrimary: boolean }[] = [];
  private primaryId: string | undefined;
  private asking: Promise<void> | undefined;
  private readonly links = new Map<string, Kept<NodeProbe<SourceLink | { readonly reachable: false }>>>();
  private readonly progress = new Map<string, Progress>();

  /** @param storedOf the node's latest reading, which may be that of a previous watcher */
  constructor(
    private readonly parts: StandbyParts,
    private readonly storedOf: (nodeId: string) => NodeFinding | undefined,
  ) {}

  /** Call before every check. Returns at once: a lost site must not delay the checks of this one. */
  update(cluster: ExistingCluster): void {
    if (cluster.standby === undefined) return this.close();
    for (const id of this.links.keys()) if (!cluster.nodes.some((node) => node.id === id)) this.forget(id);
    this.asking ??= this.askSource(cluster).finally(() => (this.asking = undefined));
  }

  /** Every node of a standby is first checked as an ordinary replica. */
  async check(cluster: ExistingCluster, node: ClusterNode, server: Pick<Watched, 'look'>): Promise<NodeFinding> {
    const [standby, found] = [cluster.standby as Standby, await server.look({ ...node, role: 'replica' })];
    const seen = found.condition === 'healthy' || found.condition === 'replication-broken' ? await this.askNode(cluster, node) : undefined;
    const untilMs = this.advance(cluster, node, seen);
    const isCurrent = seen?.link === 'streaming' && this.sourceVersion !== undefined && this.parts.clock.now().getTime() - untilMs < CURRENT_MS;
    const reading: StandbyReading = {
      ...(isCurrent ? { isCurrent } : untilMs > 0 && { hasAllUntil: new Date(untilMs).toISOString() }),
      ...(seen?.link === 'stopped' && { isStopped: true }),
      ...(this.sourceVersion !== undefined && { sourceVersion: this.sourceVersion }),
    };
    return { ...judgeStandbyNode(node, standby, found, seen), standby: reading };
  }

  /** For a node that refuses the probe, as it does once it has received a new password. Only a repair fetches that from the source. */
  unprobed(): Pick<NodeFinding, 'standby'> {
    return this.sourceVersion === undefined ? {} : { standby: { sourceVersion: this.sourceVersion } };
  }

  close(): void {
    for (const id of this.links.keys()) this.forget(id);
    this.source?.probe.close();
    [this.source, this.sourceVersion, this.marks] = [undefined, undefined, []];
    this.progress.clear();
  }

  /** The positions of a broken link prove nothing: the node may have diverged. A node that restarts may drop what it has received. */
  private advance(cluster: ExistingCluster, { id, status }: ClusterNode, seen: SourceLink | undefined): number {
    const hasReached = findDriver(this.parts.engines, cluster)?.lag?.hasReached;
    const storedMs = Date.parse(this.storedOf(id)?.standby?.hasAllUntil ?? '') || 0;
    const known = this.progress.get(id);
    if (cluster.standby?.unfollowedIds?.includes(id) === true) return 0;
    if (seen === undefined) return known?.untilMs ?? storedMs;
    const isReached = ({ position }: Mark): boolean => hasReached?.(seen.received, position) === true;
    // A fenced node has commits of its own, and one that still follows a former source may get that site's.
    const upstream = this.sourceNodes.find(({ host }) => host === seen.upstreamHost);
    const isOwn = status === 'fenced' || upstream === undefined;
    // A wrong clock must not hide the lag for good.
    const claimedMs = Date.parse(seen.hasAllUntil ?? '');
    const ownMs = !isOwn && claimedMs <= this.parts.clock.now().getTime() ? claimedMs : 0;
    const before = known ?? { untilMs: ownMs || storedMs };
    const kept: Progress = before.mark === undefined || isReached(before.mark) ? before : { untilMs: 0 };
    const mark = (seen.link === 'streaming' && upstream?.isPrimary === true ? this.marks.findLast(isReached) : undefined) ?? kept.mark;
    const untilMs = Math.max(kept.untilMs, mark?.atMs ?? 0, ownMs);
    this.progress.set(id, { untilMs, mark });
    return untilMs;
  }

  /** A source that cannot be asked has no version, and adds no mark. Its own watcher says why. */
  private async askSource(cluster: ExistingCluster): Promise<void> {
    const atMs = this.parts.clock.now().getTime();
    try {
      const source = await findSource(this.parts.store, cluster);
      const primary = source?.status === 'running' ? primaryOf(source) : undefined;
      const served = source?.nodes.filter(({ address }) => address !== undefined) ?? [];
      // What a former primary wrote last may never arrive.
      if (primary?.id !== this.primaryId) [this.primaryId, this.marks] = [primary?.id, []];
      this.sourceNodes = served.map((node) => ({ host: clientAddressOf(source as ExistingCluster, node), isPrimary: node === primary }));
      const seen = source && primary && (await (await this.probeOfSource(source, primary)).look(primary));
      // A source that still admits a removed node counts as changed, so that a repair tells it.
      const suffix = source && knowsLink(source, linkOf(cluster)) ? '' : ' unlinked';
      this.sourceVersion = source && seen?.condition === 'healthy' ? sourceVersionOf(source) + suffix : undefined;
      if (this.sourceVersion === undefined || seen?.position === undefined) return;
      const kept = this.marks.length < MARKS_MAX ? this.marks : this.marks.filter((_, at) => at % 2 === 1);
      this.marks = [...kept.filter(({ position }) => position !== seen.position), { atMs, position: seen.position }];
    } catch {
      this.source?.probe.close();
      [this.source, this.sourceVersion] = [undefined, undefined];
    }
  }

  private async probeOfSource(source: ExistingCluster, primary: ClusterNode): Promise<Omit<Watched, 'address'>> {
    const key = `${trustVersionOf(source)} ${primary.address}:${primary.port}`;
    if (this.source?.key === key) return this.source.probe;
    this.source?.probe.close();
    this.source = { key, probe: await probeNode(this.parts, source, primary, () => undefined) };
    return this.source.probe;
  }

  private async askNode(cluster: ExistingCluster, node: ClusterNode): Promise<SourceLink | undefined> {
    const key = `${trustVersionOf(cluster)} ${node.address}:${node.port}`;
    if (this.links.get(node.id)?.key !== key) {
      this.links.get(node.id)?.probe.close();
      const probe = findDriver(this.parts.engines, cluster)?.standby?.probe(...(await serverAndLogin(this.parts.secrets, cluster, node)));
      if (probe !== undefined) this.links.set(node.id, { key, probe });
    }
    const seen = await this.links
      .get(node.id)
      ?.probe.look()
      .catch((error: unknown) => {
        // The next check reads the password again.
        this.links.delete(node.id);
        throw error;
      });
    return seen?.reachable === true ? seen : undefined;
  }

  private forget(nodeId: string): void {
    this.links.get(nodeId)?.probe.close();
    this.links.delete(nodeId);
    this.progress.delete(nodeId);
  }
}
