import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { findDriver } from '@holdfast/activities';
import {
  afterWrite,
  isProbedDrill,
  messageOf,
  servingPrimaryOf,
  type Clock,
  type EngineRegistry,
  type ExistingCluster,
  type NodeReading,
  type Secrets,
  type ServerAddress,
  type WriteProbeReading,
} from '@holdfast/domain';
import { asEvidence, serverAndLogin } from '../../shared/node-probe.js';

/** The pause after each attempt, and so the precision of a measurement. */
const INTERVAL_MS = 25;

interface WriteWatchParts {
  readonly secrets: Pick<Secrets, 'get'>;
  readonly engines: EngineRegistry;
  readonly clock: Clock;
}

/** Writes through the read-write address, as a client would, while a drill holds the cluster's lock. */
export class WriteWatch {
  private probe: Probe | undefined;

  constructor(
    private readonly parts: WriteWatchParts,
    private readonly clusterNow: () => ExistingCluster | undefined,
  ) {}

  /** Starts or ends the probe. Never waits for it. */
  update({ busyWith }: ExistingCluster): void {
    const operationId = isProbedDrill(busyWith?.kind) ? busyWith?.operationId : undefined;
    if (operationId === this.probe?.reading.operationId) return;
    this.close();
    if (operationId !== undefined) this.probe = new Probe(this.parts, this.clusterNow, operationId);
  }

  /** What is stored with the reading of a node. Any node will do, and the first one keeps its place when the primary changes. */
  of({ nodes }: ExistingCluster, nodeId: string): Pick<NodeReading, 'writeProbe'> {
    return this.probe !== undefined && nodeId === nodes[0]?.id ? { writeProbe: this.probe.reading } : {};
  }

  close(): void {
    this.probe?.close();
    this.probe = undefined;
  }
}

class Probe {
  reading: WriteProbeReading;
  private isClosed = false;

  constructor(
    private readonly parts: WriteWatchParts,
    private readonly clusterNow: () => ExistingCluster | undefined,
    operationId: string,
  ) {
    this.reading = { operationId, probeId: randomUUID(), writes: 0, gaps: [] };
    void this.run();
  }

  close(): void {
    this.isClosed = true;
  }

  private async run(): Promise<void> {
    let login: Awaited<ReturnType<typeof serverAndLogin>> | undefined;
    for (let cluster = this.clusterNow(); cluster !== undefined && !this.isClosed; cluster = this.clusterNow()) {
      try {
        login ??= await serverAndLogin(this.parts.secrets, cluster, servingPrimaryOf(cluster));
        await this.writeUntilFailure(cluster, login);
      } catch (error) {
        // The proxy admits only the allowlist, whereas the servers also admit Holdfast.
        const isShutOut = login !== undefined && cluster.allowlist !== undefined && this.reading.writes === 0;
        this.reading = { ...this.reading, problem: asEvidence(messageOf(error)), ...(isShutOut && { isDirect: true }) };
        await delay(INTERVAL_MS);
      }
    }
  }

  private async writeUntilFailure(cluster: ExistingCluster, [server, superuser]: Awaited<ReturnType<typeof serverAndLogin>>): Promise<void> {
    const prober = findDriver(this.parts.engines, cluster)?.writeProber;
    if (prober === undefined) throw new Error(`This worker cannot probe the writes of ${cluster.engine}.`);
    await prober.connect({ ...server, ...targetOf(cluster, this.reading) }, superuser, async (write) => {
      while (!this.isClosed) {
        await write();
        this.reading = afterWrite(this.reading, this.parts.clock.now().toISOString());
        await delay(INTERVAL_MS);
      }
    });
  }
}

/** Is asked for each connection, since the endpoint and the primary move. */
const targetOf = (cluster: ExistingCluster, { isDirect }: WriteProbeReading): ServerAddress => {
  const { endpoint } = cluster;
  if (endpoint !== undefined && !isDirect)
    return { name: `The endpoint of ${cluster.name}`, machine: { address: endpoint.address }, port: endpoint.readWritePort };
  const { name, address = '', port = 0 } = servingPrimaryOf(cluster);
  return { name, machine: { address }, port };
};
