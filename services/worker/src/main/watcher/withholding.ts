import type { ProviderRegistry } from '@holdfast/activities';
import { MachineUnreachable, peerAddressOf, type ClusterNode, type ExistingCluster, type ReaderGate } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { Logger } from 'pino';

/** The endpoint forgets the list when it restarts, and an operation may give a replica another slot. */
const REPEAT_MS = 3_000;
/** An empty list is repeated only in case a previous watcher's last call came late. */
const REPEAT_EMPTY_MS = 60_000;

export interface WithholdingParts {
  readonly providers: ProviderRegistry;
  readonly logger: Pick<Logger, 'warn'>;
}

/** Keeps one cluster's endpoint informed of the replicas that may not have readers. */
export class Withholding {
  private told = '';
  private dueAtMs = 0;
  private call: Promise<void> | undefined;
  private failure = '';

  constructor(
    private readonly parts: WithholdingParts,
    private readonly gate: ReaderGate,
  ) {}

  /** Call after every check. Returns at once: a slow endpoint must not delay a failover. */
  update(cluster: ExistingCluster, replicas: readonly ClusterNode[]): void {
    const { endpoint, status } = cluster;
    const list = replicas.map(({ id }) => id).join();
    if (endpoint === undefined || status !== 'running' || this.call !== undefined) return;
    if (list === this.told && performance.now() < this.dueAtMs) return;
    this.told = list;
    this.call = this.tell(cluster, endpoint.machineId, replicas).finally(() => (this.call = undefined));
  }

  async settled(): Promise<void> {
    await this.call;
  }

  private async tell({ id, engine, provider }: ExistingCluster, machineId: string, replicas: readonly ClusterNode[]): Promise<void> {
    try {
      const machine = await this.parts.providers[provider]?.get(machineId);
      const servers = replicas.map((node) => ({ host: peerAddressOf(node), port: node.port ?? traitsOf(engine).serverPort }));
      if (machine !== undefined) await this.gate.withhold(machine, servers);
      this.failure = '';
      this.dueAtMs = performance.now() + (replicas.length === 0 ? REPEAT_EMPTY_MS : REPEAT_MS);
    } catch (error) {
      // The watcher reports a lost endpoint.
      if (!(error instanceof MachineUnreachable) && String(error) !== this.failure) {
        this.parts.logger.warn({ err: error, clusterId: id }, 'The endpoint cannot be told which replicas are lagging; retrying.');
      }
      this.failure = String(error);
      this.dueAtMs = performance.now() + REPEAT_MS;
    }
  }
}
