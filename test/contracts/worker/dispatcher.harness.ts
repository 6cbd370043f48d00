import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createActivities } from '@holdfast/activities';
import {
  clusterStream,
  decideOperation,
  foldCluster,
  operationStream,
  type ClusterEvent,
  type OperationRequest,
  type Provider,
  type RecordedFact,
} from '@holdfast/domain';
import { planOperation } from '@holdfast/workflows/operations';
import { X509Issuer } from '@holdfast/infra/certificates';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { NodeReadings, PostgresMigrationReadings } from '@holdfast/infra/read-models';
import { connectTemporal, createDataConverter, verifySignedAnswer, type TemporalClient } from '@holdfast/infra/temporal';
import { Dispatching, DispatchTable, OperationStarter, Reconciler, runTemporalWorker } from '@holdfast/worker';
import { DefaultLogger, Runtime } from '@temporalio/worker';
import { pino, type Logger } from 'pino';
import { NO_REPOSITORIES } from '../../support/no-repositories.js';
import { deployInput } from '../../../domain/src/cluster/cluster.test-support.js';
import { eventually } from '../../support/api-client.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { startRelay, type TcpRelay } from '../../support/tcp-relay.js';
import { TemporalProcess } from '../../support/temporal-process.js';
import { workflowBundle } from '../../support/workflow-bundle.js';
import { fakeEndpoint, fakeEngine, fakePool, fakeProvider, fakeSecrets, FakeWorld } from '../activities/activities.fakes.js';
import { fakePasswords } from '../activities/activities.mode-fakes.js';

const WAIT_MS = 60_000;
const END_TYPES = ['OperationSucceeded', 'OperationFailed', 'OperationCancelled', 'OperationUndone'];
const CONTEXT = { generation: 1, offer: { engineVersions: ['18'] } };

/** An accepted operation. */
export interface Accepted {
  readonly operationId: string;
  readonly clusterId: string;
}

/** One part of the worker that runs until it is stopped. */
export interface Running {
  readonly log: string[];
  stop(): Promise<void>;
}

/** The real event store, the real Temporal, the real workflows, worker and dispatcher; only machines and servers are in memory. */
export class DispatcherScene {
  readonly world = new FakeWorld();
  readonly client: TemporalClient;
  private readonly folder = mkdtempSync(join(tmpdir(), 'holdfast-dispatcher-'));
  private readonly running = new Set<Running>();
  /** The fake world knows servers by their names alone, so each cluster gets node numbers of its own. */
  private nodesBefore = 0;
  /** The computer of each machine that was made on one. */
  readonly createdOn: string[] = [];

  private constructor(
    readonly temporal: TemporalProcess,
    private readonly server: EventStoreServer,
    readonly store: PostgresEventStore,
    private readonly encrypt: boolean,
  ) {
    if (Runtime._instance === undefined) {
      // Activities of runs that these tests destroy end with warnings of the SDK's native part.
      Runtime.install({ logger: new DefaultLogger('ERROR'), telemetryOptions: { logging: { filter: 'OFF' } } });
    }
    this.client = connectTemporal({ address: temporal.address, namespace: 'default', dataConverter: this.dataConverter() });
  }

  /** @param encrypt as an installation with a Temporal of its own does by default */
  static async make(encrypt = true): Promise<DispatcherScene> {
    const [temporal, server] = await Promise.all([TemporalProcess.make(), startEventStoreServer()]);
    const store = PostgresEventStore.connect(server.url);
    await store.migrate();
    return new DispatcherScene(temporal, server, store, encrypt);
  }

  dataConverter = () => createDataConverter(join(this.folder, 'codec.key'), this.encrypt);

  /** @param workerHost a computer that has machines of its own, see `Provider.workerHost` */
  startWorker(workerHost?: string, client = this.client): Running {
    const { publicKey } = generateKeyPairSync('ed25519');
    const { world, store } = this;
    const dataConverter = client === this.client ? this.dataConverter() : {};
    const activities = createActivities({
      store,
      secrets: fakeSecrets(world),
      whyNotSource: async () => undefined, migrations: new PostgresMigrationReadings(store.pool),
      backups: NO_REPOSITORIES,
      certificates: new X509Issuer(),
      clock: { now: () => new Date() },
      signatures: { isSigned: (signed) => verifySignedAnswer(signed, publicKey) },
      drivers: {
        engines: { postgresql: [{ topology: 'primary-replica', server: fakeEngine(world), passwords: fakePasswords(world) }] },
        providers: { local: this.providerOf(workerHost) }, endpoint: fakeEndpoint(world), pool: fakePool(world),
      },
      watches: new NodeReadings(store.pool),
    });
    const bundle = { code: readFileSync(workflowBundle(), 'utf8') };
    return this.run((signal, logger) => runTemporalWorker({ client, activities, bundle, dataConverter, logger, workerHost }, signal));
  }

  providerOf(workerHost: string | undefined): Provider {
    const provider = fakeProvider(this.world);
    if (workerHost === undefined) return provider;
    const create: Provider['create'] = (request) => {
      this.createdOn.push(workerHost);
      return provider.create(request);
    };
    return { ...provider, workerHost, create };
  }

  /** A network between a dispatcher and the event store. */
  startNetwork = (): Promise<TcpRelay> => startRelay(Number(new URL(this.server.url).port));

  /** A dispatcher of a process of its own: with its own connections, over a network of its own if one is given. */
  async startDispatcher(network?: TcpRelay, client = this.client): Promise<Running> {
    const url = new URL(this.server.url);
    if (network !== undefined) url.port = String(network.port);
    const store = PostgresEventStore.connect(url.href, { maxConnections: 6 });
    const run = this.run((signal, logger) => new Dispatching({ store, pool: store.pool, client, providers: [], logger }).run(signal));
    return {
      log: run.log,
      stop: async () => {
        await run.stop();
        if (!store.pool.ended) await store.close();
      },
    };
  }

  /** One look of a reconciler. @param failingMsMax after which a workflow that no worker can go on with is told */
  async reconcile(failingMsMax: number): Promise<void> {
    const { store, client } = this;
    await new Reconciler(store, new DispatchTable(store.pool), client, new OperationStarter(client), { watchedMsAgo: async () => undefined }, pino({ level: 'silent' }), undefined, failingMsMax).reconcile();
  }

  /** Accepts as the API does, and starts nothing. */
  async accept(request: OperationRequest, clusterId = `c-${randomUUID().slice(0, 8)}`): Promise<Accepted> {
    const stream = clusterStream(clusterId);
    const facts = await this.store.readStream(stream);
    const cluster = foldCluster(facts.map(({ type, data }) => ({ type, data }) as ClusterEvent));
    this.nodesBefore += 10;
    const context = { clusterId, ...CONTEXT, nodesBefore: this.nodesBefore };
    const planned = planOperation(cluster, request, context);
    if (!planned.planned) throw new Error(planned.refusal.detail);
    const operationId = `${request.kind}-${randomUUID()}`;
    const decision = decideOperation(cluster, request, context, planned.plan, { operationId, requestHash: 'r', planHash: 'p' });
    if (!decision.accepted) throw new Error(decision.refusal.detail);
    const fresh = decision.events.map(({ type, data }) => ({ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'token:admin', reason: 'A test.', correlationId: operationId } }));
    await this.store.append(stream, facts.at(-1)?.version ?? 'no-stream', fresh);
    return { operationId, clusterId };
  }

  acceptDeployment = (clusterId?: string): Promise<Accepted> => this.accept({ kind: 'deploy-cluster', input: deployInput({ nodes: 2 }) }, clusterId);

  /** Deploys and waits; answers the cluster with the name of its replica. */
  async deployed(): Promise<Accepted & { replica: { nodeId: string; confirm: string } }> {
    const accepted = await this.acceptDeployment();
    await this.ended(accepted, 'OperationSucceeded');
    const replica = (await this.clusterFacts(accepted)).find((fact) => fact.type === 'NodeReserved' && (fact.data as { role: string }).role === 'replica');
    const { nodeId, name } = replica?.data as { nodeId: string; name: string };
    return { ...accepted, replica: { nodeId, confirm: name } };
  }

  /** Waits for the operation's end, which must be this. */
  async ended({ operationId, clusterId }: Accepted, type: string): Promise<void> {
    const find = async (): Promise<RecordedFact | undefined> =>
      (await this.store.readStream(clusterStream(clusterId))).find((fact) => END_TYPES.includes(fact.type) && fact.meta.correlationId === operationId);
    const end = await eventually(`${operationId} ends`, WAIT_MS, find).catch((error: unknown) => {
      throw new Error(`${String(error)}\n${[...this.running].flatMap((part) => part.log.slice(-15)).join('')}`);
    });
    if (end.type !== type) throw new Error(`${operationId} ended with ${end.type}: ${JSON.stringify(end.data)}`);
  }

  clusterFacts = ({ clusterId }: Accepted): Promise<RecordedFact[]> => this.store.readStream(clusterStream(clusterId));
  journal = ({ operationId }: Accepted): Promise<RecordedFact[]> => this.store.readStream(operationStream(operationId));
  interruptions = async (accepted: Accepted): Promise<RecordedFact[]> => (await this.journal(accepted)).filter((fact) => fact.type === 'OperationInterrupted');

  /** Holds the first call that begins so; answers once it is reached. `release` lets it and all later ones go on. */
  hold(begin: string): { reached: Promise<void>; release(): void } {
    let open = (): void => undefined;
    let arrive = (): void => undefined;
    const opened = new Promise<void>((resolve) => (open = resolve));
    const reached = new Promise<void>((resolve) => (arrive = resolve));
    this.world.gate = async (call) => {
      if (!call.startsWith(begin)) return;
      arrive();
      await opened;
    };
    return { reached, release: () => (open(), (this.world.gate = undefined)) };
  }

  /** Ends workers and dispatchers. */
  async stopAll(): Promise<void> {
    await Promise.all([...this.running].map((part) => part.stop()));
  }

  async remove(): Promise<void> {
    this.world.gate = undefined;
    await this.stopAll();
    await this.client.connection.close();
    await this.temporal.remove();
    await this.store.close();
    await this.server.stop();
    rmSync(this.folder, { recursive: true, force: true });
  }

  private run(work: (signal: AbortSignal, logger: Logger) => Promise<void>): Running {
    const log: string[] = [];
    const logger: Logger = pino({ level: 'info' }, { write: (line: string) => void log.push(line) });
    const stop = new AbortController();
    const done = work(stop.signal, logger);
    const running: Running = {
      log,
      stop: async () => {
        this.running.delete(running);
        stop.abort();
        await done;
      },
    };
    this.running.add(running);
    return running;
  }
}
