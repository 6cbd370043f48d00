import { messageOf, type ClusterNode, type NodeFinding } from '@holdfast/domain';

/** A server may log each connection. */
const EVERY_MS = 15_000;
/** Longer than a restart or a burst of clients keeps a server from accepting. */
const FAILING_MS = 30_000;
/** A probe goes on connecting after a check has given up, so a slow server gets several. */
const LOOKS = 3;
/** A server that is full refuses sooner. */
const HANGING_MS = 2_000;

interface Probe<Finding> {
  look(node: ClusterNode, nodes?: readonly ClusterNode[]): Promise<Finding>;
  close(): void;
}

interface Failure {
  readonly problem: string;
  /** The server has not even refused. */
  readonly isSilent: boolean;
  readonly sinceMs: number;
  readonly lastedMs: number;
}

/** A probe that keeps its connection, and now and then tries a new one in the background: a server may answer on open connections only. */
export class WithNewConnections<Finding extends NodeFinding> implements Probe<Finding> {
  private readonly kept: Probe<Finding>;
  private dueAtMs = performance.now() + EVERY_MS;
  private failure: Failure | undefined;

  constructor(private readonly open: (isKept: boolean) => Probe<Finding>) {
    this.kept = open(true);
  }

  async look(node: ClusterNode, nodes?: readonly ClusterNode[]): Promise<Finding> {
    const finding = await this.kept.look(node, nodes);
    if (finding.condition !== 'healthy') {
      this.failure = undefined;
      return finding;
    }
    if (performance.now() >= this.dueAtMs) void this.tryNew(node, nodes);
    const { failure } = this;
    if (failure === undefined || failure.lastedMs < FAILING_MS) return finding;
    const evidence = `${node.name}: it answers on open connections, but accepts no new ones. ${failure.problem}`;
    // Clients that fill a server's connections would fill those of its successor too.
    if (!failure.isSilent) return { ...finding, evidence: `${evidence} ${finding.evidence}`.trim() };
    return { ...finding, evidence, ...(node.role === 'primary' ? { condition: 'unreachable', acceptsNobody: true } : { condition: 'not-serving' }) };
  }

  close(): void {
    this.dueAtMs = Infinity;
    this.kept.close();
  }

  private async tryNew(node: ClusterNode, nodes?: readonly ClusterNode[]): Promise<void> {
    this.dueAtMs = Infinity;
    const begunMs = performance.now();
    const found = await this.connect(node, nodes).catch((error: unknown) => ({ problem: messageOf(error), isSilent: false }));
    const sinceMs = this.failure !== undefined && this.failure.isSilent === found?.isSilent ? this.failure.sinceMs : begunMs;
    this.failure = found && { ...found, sinceMs, lastedMs: performance.now() - sinceMs };
    this.dueAtMs = found?.isSilent === true ? 0 : performance.now() + EVERY_MS;
  }

  private async connect(node: ClusterNode, nodes?: readonly ClusterNode[]): Promise<Pick<Failure, 'problem' | 'isSilent'> | undefined> {
    const [probe, begunMs] = [this.open(false), performance.now()];
    try {
      for (let look = 1; ; look += 1) {
        const { condition, evidence: problem, isDown } = await probe.look(node, nodes);
        if (condition !== 'unreachable') return condition === 'not-serving' ? { problem, isSilent: false } : undefined;
        const isSilent = isDown === true || performance.now() - begunMs >= HANGING_MS;
        if (!isSilent || look === LOOKS) return { problem, isSilent };
      }
    } finally {
      probe.close();
    }
  }
}
