import {
  lagBehind, MachineUnreachable, machineValues, serverValues, watchedNodes, type ClusterNode, type EngineMonitor, type EngineRegistry, type ExistingCluster,
  trustVersionOf, type LogMark, type Machine, type MachineUsage, type MetricValues, type NodeSample, type Secrets, type ServerActivity, type Timed,
} from '@holdfast/domain';
import { findDriver, type ProviderRegistry } from '@holdfast/activities';
import { SAMPLE_INTERVAL_MS, type NodeSamples } from '@holdfast/infra/read-models';
import type { Logger } from 'pino';
import { serverAndLogin } from '../../shared/node-probe.js';
import { pause, repeat } from '../../shared/repeat.js';

const TICK_MS = 1_000;
const CONDENSE_INTERVAL_MS = 60_000;
/** Asking a real machine runs a command there, so it is not asked each second even while somebody follows its node. */
const MACHINE_INTERVAL_MS_MIN = 4_500;
/** A sample waits this long for its machine. A later answer goes into the next sample. */
const MACHINE_WAIT_MS = 800;
const MACHINE_AGE_MS_MAX = 1.5 * SAMPLE_INTERVAL_MS;

export interface SamplerParts {
  /** The clusters that this worker watches. */
  readonly clusters: () => readonly ExistingCluster[];
  readonly samples: NodeSamples;
  readonly secrets: Pick<Secrets, 'get'>;
  readonly engines: EngineRegistry;
  readonly providers: ProviderRegistry;
  readonly logger: Pick<Logger, 'warn'>;
  /** Gets the waits of each reading that has them. Must return at once. */
  readonly onWaits?: (clusterId: string, nodeId: string, waits: NonNullable<ServerActivity['waits']>) => void;
}

/**
 * Measures the nodes of the watched clusters every ten seconds, and every second while somebody follows them. It shares no connection to a server with
 * the watcher, which never waits for it, and uses one connection to Holdfast's database at a time.
 */
export class Sampler {
  private readonly clusters = new Map<string, ClusterSampler>();
  /** By node id. If the database is down, newer samples replace older ones. */
  private readonly unsaved = new Map<string, NodeSample>();
  private condensedAt = performance.now();

  constructor(private readonly parts: SamplerParts) {}

  async run(signal: AbortSignal): Promise<void> {
    const { logger } = this.parts;
    await Promise.all([
      repeat({ name: 'Measuring nodes', intervalMs: TICK_MS, signal, logger }, async () => this.tick()),
      repeat({ name: 'Storing node metrics', intervalMs: SAMPLE_INTERVAL_MS / 4, signal, logger }, () => this.store()),
    ]);
    for (const cluster of this.clusters.values()) cluster.keepOnly([]);
  }

  /** Returns the samples of the next tick, or undefined if this worker does not watch the cluster. */
  next(clusterId: string): Promise<readonly NodeSample[]> | undefined {
    return this.clusters.get(clusterId)?.next();
  }

  private tick(): void {
    const watched = new Map(this.parts.clusters().map((cluster) => [cluster.id, cluster]));
    for (const [id, sampler] of this.clusters) {
      if (watched.has(id)) continue;
      sampler.keepOnly([]);
      this.clusters.delete(id);
    }
    for (const [id, cluster] of watched) {
      const sampler = this.clusters.get(id) ?? new ClusterSampler(this.parts, (sample) => this.unsaved.set(sample.nodeId, sample));
      this.clusters.set(id, sampler);
      sampler.sampleIfDue(cluster).catch((error: unknown) => this.parts.logger.warn({ err: error, clusterId: id }, 'A cluster cannot be measured; retrying at its next step.'));
    }
  }

  private async store(): Promise<void> {
    const { samples, clusters } = this.parts;
    const taken = [...this.unsaved.values()];
    this.unsaved.clear();
    await samples.save(taken);
    if (performance.now() - this.condensedAt < CONDENSE_INTERVAL_MS) return;
    this.condensedAt = performance.now();
    await samples.condense(clusters().flatMap(({ nodes }) => nodes.map(({ id }) => id)));
    await samples.expire();
  }
}

class ClusterSampler {
  private readonly nodes = new Map<string, NodeSampler>();
  private followers: ((samples: readonly NodeSample[]) => void)[] = [];
  /** Spreads the clusters over the interval. The rest of the interval is left for late ticks, so that no step stays without a sample. */
  private readonly phaseMs = Math.random() * (SAMPLE_INTERVAL_MS - 2 * TICK_MS);
  private step = Math.floor((Date.now() - this.phaseMs) / SAMPLE_INTERVAL_MS);
  private isBusy = false;

  constructor(
    private readonly parts: SamplerParts,
    private readonly save: (sample: NodeSample) => void,
  ) {}

  next(): Promise<readonly NodeSample[]> {
    return new Promise((resolve) => this.followers.push(resolve));
  }

  /** What cannot be measured is absent. Followers get an answer even if it throws. */
  async sampleIfDue(cluster: ExistingCluster): Promise<void> {
    const step = Math.floor((Date.now() - this.phaseMs) / SAMPLE_INTERVAL_MS);
    const isNewStep = step !== this.step;
    if (this.isBusy || (!isNewStep && this.followers.length === 0)) return;
    [this.isBusy, this.step] = [true, step];
    let samples: readonly NodeSample[] = [];
    try {
      samples = await this.sample(cluster);
      if (isNewStep) samples.forEach(this.save);
    } finally {
      this.isBusy = false;
      for (const follower of this.followers.splice(0)) follower(samples);
    }
  }

  keepOnly(nodes: readonly ClusterNode[]): void {
    for (const [id, sampler] of this.nodes) {
      if (nodes.some((node) => node.id === id)) continue;
      sampler.close();
      this.nodes.delete(id);
    }
  }

  private async sample(cluster: ExistingCluster): Promise<NodeSample[]> {
    const at = new Date().toISOString();
    const nodes = watchedNodes(cluster);
    this.keepOnly(nodes);
    for (const { id } of nodes) if (!this.nodes.has(id)) this.nodes.set(id, new NodeSampler(this.parts));
    const samplers = nodes.flatMap((node) => [this.nodes.get(node.id) ?? []].flat().map((sampler) => ({ node, sampler })));
    const isReplica = ({ role }: ClusterNode): boolean => role === 'replica' || role === 'shard-replica';
    // Primaries are asked first: a replica that has reached their position then has no lag.
    const primaries = new Map(samplers.filter(({ node }) => !isReplica(node)).map(({ node, sampler }) => [node, sampler.ofServer(cluster, node)]));
    const primaryOf = ({ shard }: ClusterNode): Promise<ServerReading> | undefined => [...primaries].find(([node]) => node.shard === shard)?.[1];
    return Promise.all(samplers.map(async ({ node, sampler }) => {
      const ofServer = async (): Promise<ServerReading> => primaries.get(node) ?? sampler.ofServer(cluster, node, (await primaryOf(node))?.mark);
      const [machine, server] = await Promise.all([sampler.ofMachine(cluster, node), ofServer()]);
      return { clusterId: cluster.id, nodeId: node.id, at, values: { ...machine, ...server.values } };
    }));
  }
}

interface ServerReading {
  readonly values: MetricValues;
  readonly mark?: LogMark | undefined;
}

/** Keeps the connections to one node, and the readings from which rates are computed. */
class NodeSampler {
  private server: { readonly address: string; readonly probe: ReturnType<EngineMonitor['probe']> } | undefined;
  private activity: Timed<ServerActivity> | undefined;
  private pending: readonly LogMark[] = [];
  private machine: Machine | undefined;
  private usage: { readonly reading: Timed<MachineUsage>; readonly values: MetricValues } | undefined;
  /** Infinite while the machine has not answered, so that a silent machine is sent one command at a time. */
  private machineDueAt = 0;
  private readonly failures = new Map<string, string>();
  private isClosed = false;

  constructor(private readonly parts: SamplerParts) {}

  async ofServer(cluster: ExistingCluster, node: ClusterNode, primary?: LogMark): Promise<ServerReading> {
    const before = this.activity;
    const now = (this.activity = await this.askServer(cluster, node));
    if (now === undefined) return { values: {} };
    if (now.waits !== undefined) this.parts.onWaits?.(cluster.id, node.id, now.waits);
    const mark = now.appliedBytes === undefined ? undefined : { atMs: now.atMs, appliedBytes: now.appliedBytes };
    const lag = primary && mark && lagBehind(primary, mark, this.pending);
    this.pending = lag?.pending ?? this.pending;
    return { values: { ...serverValues(now, before), ...lag?.values }, mark };
  }

  async ofMachine(cluster: ExistingCluster, node: ClusterNode): Promise<MetricValues> {
    if (performance.now() >= this.machineDueAt) {
      const answered = new AbortController();
      void this.askMachine(cluster, node).then(() => answered.abort());
      await pause(MACHINE_WAIT_MS, answered.signal);
    }
    return this.usage !== undefined && performance.now() - this.usage.reading.atMs < MACHINE_AGE_MS_MAX ? this.usage.values : {};
  }

  close(): void {
    this.isClosed = true;
    this.server?.probe.close();
  }

  private async askServer(cluster: ExistingCluster, node: ClusterNode): Promise<Timed<ServerActivity> | undefined> {
    const address = `${node.certificate !== undefined} ${trustVersionOf(cluster)} ${node.address}:${node.port}`;
    try {
      if (this.server?.address !== address) {
        this.server?.probe.close();
        const login = await serverAndLogin(this.parts.secrets, cluster, node);
        if (this.isClosed) return undefined;
        this.server = { address, probe: this.monitorOf(cluster).probe(...login) };
      }
      const seen = await this.server.probe.look();
      return 'reachable' in seen ? undefined : { ...seen, atMs: performance.now() };
    } catch (error) {
      this.server?.probe.close();
      // The next sample reads the password again.
      this.server = undefined;
      this.report('server', node, error);
      return undefined;
    }
  }

  private async askMachine(cluster: ExistingCluster, node: ClusterNode): Promise<void> {
    this.machineDueAt = Infinity;
    try {
      this.machine ??= await this.parts.providers[cluster.provider]?.get(node.id);
      const usage = await this.machine?.usage(this.monitorOf(cluster).service);
      const reading = usage && { ...usage, atMs: performance.now() };
      this.usage = reading && { reading, values: machineValues(reading, this.usage?.reading) };
    } catch (error) {
      [this.machine, this.usage] = [undefined, undefined];
      // The watcher reports a lost machine.
      if (!(error instanceof MachineUnreachable)) this.report('machine', node, error);
    }
    this.machineDueAt = performance.now() + MACHINE_INTERVAL_MS_MIN;
  }

  private monitorOf(cluster: ExistingCluster): EngineMonitor {
    const monitor = findDriver(this.parts.engines, cluster)?.monitor;
    if (monitor === undefined) throw new Error(`This worker has no driver for ${cluster.engine}.`);
    return monitor;
  }

  /** Logs a failure only when it differs from the last one. */
  private report(part: 'server' | 'machine', { name }: ClusterNode, error: unknown): void {
    if (this.isClosed || this.failures.get(part) === String(error)) return;
    this.failures.set(part, String(error));
    this.parts.logger.warn({ err: error, node: name }, `The ${part} of a node cannot be measured; its metrics are unknown until it can.`);
  }
}
