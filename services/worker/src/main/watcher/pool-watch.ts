import { presentable, type ProviderRegistry } from '@holdfast/activities';
import { MachineUnreachable, messageOf, type ClusterNode, type ExistingCluster, type PoolProbe } from '@holdfast/domain';

/** PgBouncer logs each probe. */
const IDLE_MS = 30_000;
const RETRY_MS = 5_000;
/** A crashed pool is restarted between two probes. */
const FAILURES_MIN = 2;

export interface PoolWatchParts {
  readonly providers: ProviderRegistry;
  readonly poolProbe?: PoolProbe;
}

/** Probes the pool of one cluster. */
export class PoolWatch {
  private dueAtMs = -Infinity;
  private failures = 0;
  private why: string | undefined;

  constructor(
    private readonly parts: PoolWatchParts,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  /** Call for each node that serves. The problem is reported with the primary, since no pool works without it. Never waits for a probe. */
  review(cluster: ExistingCluster, { role }: Pick<ClusterNode, 'role'>): string | undefined {
    if (role !== 'primary') return undefined;
    const { name, pool, endpoint, busyWith } = cluster;
    // Operations pause, move and close the pool.
    if (pool === undefined || endpoint === undefined || busyWith !== undefined) this.failures = 0;
    else if (this.nowMs() >= this.dueAtMs) void this.probe(cluster.provider, endpoint.machineId, pool.port);
    return this.failures < FAILURES_MIN ? undefined : `The pool accepts no new clients: ${this.why}. To repair it: ./holdfast clusters enable-pool ${name}`;
  }

  private async probe(provider: string, machineId: string, port: number): Promise<void> {
    this.dueAtMs = Infinity;
    let why: string | undefined;
    try {
      const machine = await this.parts.providers[provider]?.get(machineId);
      why = machine && (await this.parts.poolProbe?.whyNotServing(machine, port));
    } catch (error) {
      // The watcher reports a lost machine.
      if (!(error instanceof MachineUnreachable)) why = `its probe has failed (${messageOf(error)})`;
    }
    this.why = why && presentable(why);
    this.failures = why === undefined ? 0 : this.failures + 1;
    this.dueAtMs = this.nowMs() + (why === undefined ? IDLE_MS : RETRY_MS);
  }
}
