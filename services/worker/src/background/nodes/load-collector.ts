import { findDriver, Queues } from '@holdfast/activities';
import { acrossNodes, watchedNodes, type ExistingCluster, type LoadKind, type LoadReader, type LoadStep, type LoadSubject } from '@holdfast/domain';
import { LOAD_RESOLUTIONS, WHOLE_CLUSTER, type LoadHistory } from '@holdfast/infra/read-models';
import { serverAndLogin } from '../../shared/node-probe.js';
import { repeat } from '../../shared/repeat.js';
import { NodeLoad, type NamedStep } from './node-load.js';
import type { SamplerParts } from './sampler.js';

const STEP_MS = LOAD_RESOLUTIONS[0].stepSeconds * 1000;
const SIZES_STEP_MS = LOAD_RESOLUTIONS[1].stepSeconds * 1000;
const TICK_MS = 500;
const EXPIRE_INTERVAL_MS = 300_000;
const CLUSTERS_AT_ONCE = 16;

export interface LoadCollectorParts extends Pick<SamplerParts, 'clusters' | 'secrets' | 'engines' | 'logger'> {
  readonly history: LoadHistory;
}

interface ClusterLoad {
  nodes: ReadonlyMap<string, NodeLoad>;
  /** Spreads the clusters over the step. The rest of the step is left for late ticks. */
  readonly phaseMs: number;
  dueAtMs: number;
  sizesDueAtMs: number;
}

/**
 * Collects the history of load: statements and waits of every node each minute, and sizes every ten minutes. It has connections of its own to the
 * servers, one to a node at a time, and uses one connection to Holdfast's database at a time. Nothing waits for it.
 */
export class LoadCollector {
  private readonly clusters = new Map<string, ClusterLoad>();
  private readonly running = new Set<string>();
  private readonly queues = new Queues();

  constructor(private readonly parts: LoadCollectorParts) {}

  async run(signal: AbortSignal): Promise<void> {
    const { logger, history } = this.parts;
    await Promise.all([
      repeat({ name: 'Collecting the load', intervalMs: TICK_MS, signal, logger }, async () => this.tick()),
      repeat({ name: 'Removing old load', intervalMs: EXPIRE_INTERVAL_MS, signal, logger }, () => this.store(() => history.expire())),
    ]);
  }

  /** For the sampler, which sees the sessions' waits without a further connection. */
  readonly countWaits: NonNullable<SamplerParts['onWaits']> = (clusterId, nodeId, waits) => this.clusters.get(clusterId)?.nodes.get(nodeId)?.countWaits(waits);

  /** Stores one step of the cluster. What a server does not answer becomes a note in the step. Calls for one cluster must not overlap. */
  async collect(cluster: ExistingCluster, at = new Date()): Promise<void> {
    const reader = this.readerOf(cluster);
    if (reader === undefined) return;
    const state = this.stateOf(cluster.id);
    const nodes = watchedNodes(cluster).map((node) => ({ node, load: state.nodes.get(node.id) ?? new NodeLoad(reader, cluster.name, node.name) }));
    state.nodes = new Map(nodes.map(({ node, load }) => [node.id, load]));
    const statements = await Promise.all(
      nodes.map(async ({ node, load }) => [node.id, await load.statements(() => serverAndLogin(this.parts.secrets, cluster, node), at)] as const),
    );
    const waits = nodes.map(({ node, load }) => [node.id, load.takeWaits(STEP_MS / 1000)] as const);
    await this.save(cluster, 'statements', at, statements);
    await this.save(cluster, 'waits', at, waits);

    // An operation may drop, rename or replace databases, which a session in them would hold up.
    const writer = nodes.find(({ node, load }) => node.role !== 'replica' && load.isAnswering);
    if (writer === undefined || cluster.busyWith !== undefined || at.getTime() < state.sizesDueAtMs) return;
    state.sizesDueAtMs = nextStep(at.getTime(), SIZES_STEP_MS);
    const sizes = await writer.load.sizes(() => serverAndLogin(this.parts.secrets, cluster, writer.node));
    for (const kind of ['databases', 'tables'] as const) await this.save(cluster, kind, at, [[WHOLE_CLUSTER, sizes[kind]]]);
  }

  /** Starts the clusters that have waited longest, as far as there is room. */
  private tick(): void {
    const watched = new Map(this.parts.clusters().map((cluster) => [cluster.id, cluster]));
    for (const id of this.clusters.keys()) if (!watched.has(id)) this.clusters.delete(id);
    const at = new Date();
    const due = [...watched.values()]
      .filter((cluster) => cluster.status === 'running' && !this.running.has(cluster.id) && this.readerOf(cluster) !== undefined)
      .map((cluster) => ({ cluster, state: this.stateOf(cluster.id) }))
      .filter(({ state }) => state.dueAtMs <= at.getTime())
      .sort((one, other) => one.state.dueAtMs - other.state.dueAtMs);
    for (const { cluster, state } of due.slice(0, CLUSTERS_AT_ONCE - this.running.size)) {
      state.dueAtMs = nextStep(at.getTime(), STEP_MS) + state.phaseMs;
      this.running.add(cluster.id);
      void this.collect(cluster, at)
        .catch((error: unknown) =>
          this.parts.logger.warn({ err: error, clusterId: cluster.id }, 'The load of a cluster cannot be stored; retrying in a minute.'),
        )
        .finally(() => this.running.delete(cluster.id));
    }
  }

  private async save(
    { id: clusterId }: ExistingCluster,
    kind: LoadKind,
    at: Date,
    ofNodes: readonly (readonly [string, NamedStep | undefined])[],
  ): Promise<void> {
    const steps = new Map<string, LoadStep>();
    const subjects = new Map<string, LoadSubject>();
    for (const [nodeId, step] of ofNodes) {
      if (step === undefined) continue;
      steps.set(nodeId, step);
      for (const [id, subject] of step.subjects) subjects.set(id, subject);
    }
    if (steps.size === 0) return;
    steps.set(WHOLE_CLUSTER, acrossNodes(kind, [...steps.values()]));
    await this.store(() => this.parts.history.save({ clusterId, kind, at, steps, subjects }));
  }

  private store(work: () => Promise<void>): Promise<void> {
    return this.queues.run('database', work);
  }

  private readerOf(cluster: ExistingCluster): LoadReader | undefined {
    const driver = findDriver(this.parts.engines, cluster);
    return driver?.sql && driver.monitor?.load;
  }

  private stateOf(clusterId: string): ClusterLoad {
    const state = this.clusters.get(clusterId) ?? { nodes: new Map(), phaseMs: Math.random() * STEP_MS * 0.75, dueAtMs: 0, sizesDueAtMs: 0 };
    this.clusters.set(clusterId, state);
    return state;
  }
}

const nextStep = (atMs: number, stepMs: number): number => (Math.floor(atMs / stepMs) + 1) * stepMs;
