import {
  firstStanding,
  isNotReplicating,
  judgeLag,
  lagMsOf,
  maxLagMsOf,
  messageOf,
  nextStanding,
  NO_BACKLOG,
  upstreamsOf,
  watchedNodes,
  withMark,
  withoutReached,
  type Backlog,
  type ClusterNode,
  type ExistingCluster,
  type LagDiagnosis,
  type LagGauge,
  type LogPosition,
  type NodeFinding,
  type ReaderStanding,
  type ReplicaProgress,
} from '@holdfast/domain';

/** Each diagnosis opens a connection to the server. */
const DIAGNOSIS_INTERVAL_MS = 3_000;
const NOTHING_IN_THE_WAY = 'nothing blocks it, so changes arrive or are applied more slowly than they are written';

/** The result of one probe of a node. */
export interface Probed {
  readonly finding: NodeFinding;
  /** What the server has applied; absent if it did not answer. */
  readonly position?: LogPosition | undefined;
  /** When the probe began, by `performance.now()`. */
  readonly askedAtMs: number;
}

/** The engine's gauge, bound to the servers of one cluster. */
export interface ClusterGauge extends Pick<LagGauge, 'hasReached'> {
  diagnose(node: ClusterNode, goals: readonly LogPosition[]): Promise<LagDiagnosis>;
}

interface Follower {
  /** By the id of the upstream. */
  backlogs: Map<string, Backlog>;
  standing: ReaderStanding;
  /** Of the present trouble; absent until the first diagnosis has ended. */
  diagnosis?: LagDiagnosis | undefined;
  diagnosisDueAtMs: number;
}

/** Measures the lag of one cluster's replicas from the watcher's probes, and decides which of them may have readers. See infra/src/endpoints/README.md. */
export class LagWatch {
  private readonly followers = new Map<string, Follower>();
  /** The latest position of each node that takes writes, by id. */
  private readonly written = new Map<string, LogPosition>();

  /** @param storedOf the node's latest reading, which may be that of a previous watcher */
  constructor(private readonly storedOf: (nodeId: string) => NodeFinding | undefined) {}

  /** Takes note of a probe, and returns its finding with what is known of the node's lag. Never waits for a server. */
  review(cluster: ExistingCluster, node: ClusterNode, probed: Probed, gauge: ClusterGauge): NodeFinding {
    const limitMs = maxLagMsOf(cluster);
    if (limitMs === undefined) return probed.finding;
    const nodes = watchedNodes(cluster);
    this.keepOnly(nodes);
    this.noteWrites(nodes, node, probed, limitMs, gauge);
    const follower = this.followers.get(node.id);
    if (follower === undefined) return probed.finding;
    const { finding, position, askedAtMs } = probed;
    if (position !== undefined) advance(follower, position, gauge);
    const isBehind = lagMsOf([...follower.backlogs.values()], askedAtMs) > limitMs;
    follower.standing = nextStanding(follower.standing, this.progressOf(follower, probed, limitMs), performance.now());
    const { isOut } = follower.standing;
    if (position !== undefined && (isBehind || isOut || isNotReplicating(finding))) void this.diagnose(follower, node, gauge);
    else follower.diagnosis = undefined;
    const reason = follower.diagnosis?.reason;
    if (finding.condition === 'replication-broken' && reason !== undefined) return { ...finding, evidence: `${finding.evidence} Cause: ${reason}.` };
    if (finding.condition !== 'healthy' || !isOut) return finding;
    return isBehind ? judgeLag(node, limitMs, reason ?? NOTHING_IN_THE_WAY) : judgeLag(node, undefined, reason);
  }

  /** The nodes that may not have readers: those that lag, and those whose data a resync has found to differ. */
  outAmong(nodes: readonly ClusterNode[]): ClusterNode[] {
    return nodes.filter(({ id, differs }) => differs !== undefined || this.followers.get(id)?.standing.isOut === true);
  }

  /** Follows changes of roles: what a former primary wrote last may never arrive. */
  private keepOnly(nodes: readonly ClusterNode[]): void {
    const upstreams = new Map(nodes.map((node) => [node.id, upstreamsOf(nodes, node)]));
    for (const id of this.written.keys()) if (!upstreams.has(id)) this.written.delete(id);
    for (const id of this.followers.keys()) if (!upstreams.get(id)?.length) this.followers.delete(id);
    for (const [id, ofNode] of upstreams) {
      if (ofNode.length === 0) continue;
      const follower: Follower = this.followers.get(id) ?? { backlogs: new Map(), standing: firstStanding(this.storedOf(id)), diagnosisDueAtMs: 0 };
      follower.backlogs = new Map(ofNode.map((upstream) => [upstream.id, follower.backlogs.get(upstream.id) ?? NO_BACKLOG]));
      this.followers.set(id, follower);
    }
  }

  private noteWrites(nodes: readonly ClusterNode[], { id }: ClusterNode, { finding, position }: Probed, limitMs: number, gauge: ClusterGauge): void {
    this.written.delete(id);
    if (position === undefined || finding.condition !== 'healthy' || finding.isDemoted === true) return;
    this.written.set(id, position);
    for (const { backlogs } of nodes.flatMap((node) => this.followers.get(node.id) ?? [])) {
      const backlog = backlogs.get(id);
      if (backlog === undefined) continue;
      // The upstream no longer has what it had, as after a fast migration has replaced its files. No replica will ever get that.
      const last = backlog.marks.at(-1);
      const hasGoneBack = last !== undefined && !gauge.hasReached(position, last.position);
      backlogs.set(id, withMark(hasGoneBack ? NO_BACKLOG : backlog, { atMs: performance.now(), position }, limitMs));
    }
  }

  private progressOf({ backlogs, diagnosis }: Follower, { finding, askedAtMs }: Probed, limitMs: number): ReplicaProgress {
    if (isNotReplicating(finding)) return [...backlogs.keys()].some((id) => this.written.has(id)) ? 'broken' : 'undecided';
    if (finding.condition !== 'healthy') return 'undecided';
    const all = [...backlogs.values()];
    const lagMs = lagMsOf(all, askedAtMs);
    // The diagnosis may find that the server lacks nothing that it could apply.
    if (lagMs > limitMs) return diagnosis === undefined ? 'undecided' : 'behind';
    return lagMs <= limitMs / 2 && all.some(({ isExact }) => isExact) ? 'keeping-up' : 'undecided';
  }

  private async diagnose(follower: Follower, node: ClusterNode, gauge: ClusterGauge): Promise<void> {
    if (performance.now() < follower.diagnosisDueAtMs) return;
    follower.diagnosisDueAtMs = Infinity;
    try {
      const diagnosis = await gauge.diagnose(
        node,
        [...follower.backlogs.keys()].flatMap((id) => this.written.get(id) ?? []),
      );
      if (diagnosis.position !== undefined) advance(follower, diagnosis.position, gauge);
      follower.diagnosis = diagnosis;
    } catch (error) {
      follower.diagnosis = { reason: `the server did not say why (${messageOf(error)})` };
    }
    follower.diagnosisDueAtMs = performance.now() + DIAGNOSIS_INTERVAL_MS;
  }
}

const advance = ({ backlogs }: Follower, position: LogPosition, gauge: ClusterGauge): void => {
  for (const [id, backlog] of backlogs)
    backlogs.set(
      id,
      withoutReached(backlog, (goal) => gauge.hasReached(position, goal)),
    );
};
