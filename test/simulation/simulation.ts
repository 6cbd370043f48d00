import { setTimeout as delay } from 'node:timers/promises';
import type { ActivityPorts } from '@holdfast/activities';
import {
  CLUSTER_FOLD,
  CLUSTER_STREAM_PREFIX,
  EMPTY_JOURNAL,
  evolveJournal,
  operationStream,
  topologyOf,
  type ExistingCluster,
  type OperationAcceptedData,
  type OperationEvent,
  type OperationJournal,
  type RecordedFact,
} from '@holdfast/domain';
import { isEnd } from '../../services/worker/src/shared/dispatch-table.js';
import { Client } from './checks/client.js';
import { Sites } from './checks/sites.js';
import { Violation } from './checks/violation.js';
import { Api } from './control-plane/api.js';
import { MemoryEventStore } from './control-plane/event-store.js';
import { MemoryReadings } from './control-plane/readings.js';
import { MemorySecrets } from './control-plane/secrets.js';
import { MemoryTemporal } from './control-plane/temporal.js';
import { wire } from './control-plane/wiring.js';
import { startWorker } from './control-plane/worker.js';
import { EngineChecks } from './engines/checks/index.js';
import { createEngineModels } from './engines/index.js';
import { platform } from './kernel/platform.js';
import { Ports } from './kernel/ports.js';
import { Random } from './kernel/random.js';
import { Scheduler } from './kernel/scheduler.js';
import { Trace } from './kernel/trace.js';
import { replicatedModel } from './replicated/model.js';
import type { Fields, Outcome } from './scenes/scene.js';
import type { EngineModels, TopologyModel } from './world/engine-model.js';
import { renewLeases } from './world/leases.js';
import { settleAddresses } from './world/machine.js';
import type { Server } from './world/server.js';
import { TICK_MS, World } from './world/world.js';

export const SHOP = 'shop';
export const DEPLOYMENT: Fields = { name: SHOP, engine: 'postgresql', provider: 'docker', nodes: 3, preview: true };

/** How often the client also writes between two calls of a step, where a tick would rarely fall. */
const WRITES_BETWEEN_CALLS = 0.5;

/** A control plane and its world. Only one exists at a time, since it takes over the clock of the process. */
export class Simulation {
  readonly trace = new Trace();
  readonly store = new MemoryEventStore();
  readonly secrets = new MemorySecrets();
  readonly readings = new MemoryReadings();
  readonly client = new Client(this);
  /** By id, as the events have them now; also the deleted ones. */
  readonly clusters = new Map<string, ExistingCluster>();
  /** By id: the operations that have not ended. */
  readonly open = new Map<string, OperationAcceptedData>();
  readonly random: Random;
  readonly world: World;
  readonly ports: Ports;
  readonly temporal: MemoryTemporal;
  readonly engines: ReturnType<typeof createEngineModels>;
  readonly engineChecks: EngineChecks;
  readonly sites: Sites;
  readonly topologies: EngineModels['topologies'];
  readonly wiring: ActivityPorts;
  readonly api: Api;

  constructor(seed: string) {
    platform.scheduler = new Scheduler();
    platform.random = new Random(seed, 'ids');
    platform.answerDatagram = (address, text) => {
      const host = this.world.hostAt(address);
      return host?.isReachable === true && host.grantor !== undefined ? `${Date.now() - host.grantor.grantedAt} ${text.split(' ')[2]}` : undefined;
    };
    this.random = new Random(seed, 'scene');
    this.world = new World(seed);
    this.ports = new Ports(new Random(seed, 'latency'), this.trace, () => this.observe(this.world.random.chance(WRITES_BETWEEN_CALLS)));
    this.temporal = new MemoryTemporal(new Random(seed, 'temporal'));
    this.engines = createEngineModels(this.world);
    this.topologies = { 'primary-replica': replicatedModel(this.world), ...this.engines.topologies };
    this.wiring = wire(this);
    this.api = new Api(this.wiring, this.temporal, this.world);
    this.store.listeners.add((fact) => this.follow(fact));
    this.engineChecks = new EngineChecks(this);
    this.sites = new Sites(this);
    setInterval(() => this.tick(), TICK_MS);
    this.addWorker();
  }

  addWorker(): void {
    startWorker(this.wiring, this.temporal, this.trace, () => [...this.open.values()]);
  }

  /** The newest cluster of this name. */
  cluster(name = SHOP): ExistingCluster {
    const cluster = [...this.clusters.values()].findLast((each) => each.name === name);
    if (cluster === undefined) throw new Error(`There is no cluster ${name}.`);
    return cluster;
  }

  server<S extends Server = Server>({ id }: { readonly id: string }): S {
    const server = this.world.hosts.get(id)?.server;
    if (server === undefined) throw new Error(`${id} has no server.`);
    return server as S;
  }

  modelOf(cluster: ExistingCluster): TopologyModel {
    return this.topologies[topologyOf(cluster).name]!;
  }

  journalOf(operationId: string): OperationJournal {
    return this.store.factsOf(operationStream(operationId)).reduce((journal, fact) => evolveJournal(journal, fact as OperationEvent), EMPTY_JOURNAL);
  }

  outcomeOf(operationId: string): Outcome | undefined {
    return this.store.boundsOf(operationId)[1]?.type.replace('Operation', '').toLowerCase() as Outcome | undefined;
  }

  deploy(fields: Fields): Promise<void> {
    return this.run('deploy-cluster', { ...DEPLOYMENT, ...(fields['mode'] === 'sharded' && { nodes: undefined }), ...fields });
  }

  /** Throws unless the operation succeeds. */
  async run(kind: string, fields: Fields = {}, name = SHOP): Promise<void> {
    const id = await this.api.request(kind, fields, name);
    await this.world.until(() => !this.open.has(id), 600_000);
    if (this.outcomeOf(id) !== 'succeeded') throw new Error(`${kind} did not succeed: ${this.explain(id)}`);
  }

  /** How an operation has ended, or where it is. */
  explain(operationId: string): string {
    const { steps, stuck } = this.journalOf(operationId);
    const { step, problem } = (this.store.boundsOf(operationId)[1]?.data as typeof stuck) ?? stuck ?? { step: steps.at(-1)?.name, ...steps.at(-1) };
    return `${this.outcomeOf(operationId) ?? 'open'} at ${step}, ${problem?.code}: ${problem?.message}`;
  }

  pass(ms: number): Promise<void> {
    return delay(ms);
  }

  async until(holds: () => boolean, timeoutMs = 600_000): Promise<void> {
    if (!(await this.world.until(holds, timeoutMs))) throw new Error(`This did not come to hold: ${String(holds)}`);
  }

  private tick(): void {
    renewLeases(this.world);
    settleAddresses(this.world);
    this.world.tick();
    this.observe(true);
  }

  private observe(writes: boolean): void {
    for (const cluster of this.clusters.values()) {
      if (cluster.status !== 'running') continue;
      if (writes) this.client.write(cluster);
      const names = this.modelOf(cluster)
        .rivalWriters(cluster)
        .map(({ name }) => name);
      // Not thrown, since an activity would catch it.
      if (names.length > 0) platform.scheduler.fail(new Violation('two-writers', `${names.join(' and ')} take writes`));
    }
    this.sites.observe();
  }

  private follow(fact: RecordedFact): void {
    const { clusterId: _, operationId = '', plan: __, cluster: ___, ...shown } = fact.data as Partial<OperationAcceptedData>;
    this.trace.note(`${fact.type} ${JSON.stringify(shown)}`);
    if (!fact.stream.startsWith(CLUSTER_STREAM_PREFIX)) return;
    const cluster = this.store.stateOf(fact.stream, CLUSTER_FOLD)?.state;
    if (cluster !== undefined && cluster.status !== 'absent') this.clusters.set(cluster.id, cluster);
    if (fact.type === 'OperationAccepted') this.open.set(operationId, fact.data as OperationAcceptedData);
    if (isEnd(fact)) this.open.delete(operationId);
  }
}
