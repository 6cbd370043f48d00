import { randomUUID } from 'node:crypto';
import { X509Issuer } from '@holdfast/infra/certificates';
import { activityInterceptors, createActivities, guardDeletedClusters, type ActivityPorts, type AllActivities } from '@holdfast/activities';
import {
  backupsStream, clusterStream, LOGINS, operationStream, secretReference, type ClusterEvent, type EngineBackups, type EngineDrivers, type EventStore,
  type LoginKind, type MigrationReadings, type ModeDriver, type NodeReading, type RecordedFact, type Topology,
} from '@holdfast/domain';
import type { AnswerSigner } from '@holdfast/infra/temporal';
import { verifySignedAnswer } from '@holdfast/infra/temporal';
import type { StepContext } from '@holdfast/workflows/contracts';
import { ApplicationFailure } from '@temporalio/common';
import { MockActivityEnvironment } from '@temporalio/testing';
import type { KeyObject } from 'node:crypto';
import { acceptedOperation, CLUSTER_ID, node, requestedCluster, reservedIn, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { FakeBackups } from './activities.backup-fakes.js';
import { fakeCapture } from './activities.capture-fakes.js';
import { fakeSql } from './activities.sql-fakes.js';
import { fakeEndpoint, fakeEngine, fakePool, fakeProvider, fakeSecrets, FakeWorld } from './activities.fakes.js';
import { FlakyStore } from './activities.flaky-store.js';
import { fakeGroup, fakePasswords, fakeShards } from './activities.mode-fakes.js';

export const [FIRST, SECOND, THIRD] = [node(1), node(2), node(3)];

type Call<R> = (activities: AllActivities, context: StepContext, ids: (ordinal: number) => string) => Promise<R>;

/** One cluster of its own in the shared store, with its fake world, and activities that act in the name of one operation. */
export class Scene {
  readonly capture = fakeCapture();
  readonly clusterId = `c-${randomUUID().slice(0, 8)}`;
  operationId = `op-${randomUUID()}`;
  readonly world = new FakeWorld();
  /** Without the worker's guard. */
  readonly secrets = fakeSecrets(this.world);
  readonly backups = new FakeBackups(this.world, () => this.ports.clock.now());
  readonly ports: ActivityPorts;
  /** Of the activities' clock. */
  aheadMs = 0;
  /** What the watcher saw last. */
  readings: readonly NodeReading[] = [];
  private readonly flaky: FlakyStore;
  private readonly activities: AllActivities;

  constructor(
    private readonly real: EventStore,
    readonly keys: { signer: AnswerSigner; publicKey: KeyObject },
    { withModes = true }: { readonly withModes?: boolean } = {},
  ) {
    this.flaky = new FlakyStore(real);
    const backups = { cleanUp: ({ name }) => this.world.enter(`end backup on ${name}`) } as EngineBackups;
    const passwords = fakePasswords(this.world);
    const parts = { changeCapture: this.capture, sql: fakeSql() };
    const called = (what: string) => async ({ name }: { name: string }): Promise<undefined> => void (await this.world.enter(`${what} extensions on ${name}`));
    const extensions = { download: called('download'), install: called('install'), apply: called('apply'), versionsOn: async () => ({ vector: '0.7.4' }) };
    const modes: EngineDrivers = [
      { topology: 'group', server: fakeGroup(this.world), passwords },
      { topology: 'slots', server: fakeShards(this.world), passwords, backups: this.backups.driver },
    ];
    this.ports = {
      store: this.flaky.store,
      secrets: guardDeletedClusters(this.secrets, real),
      backups: this.backups.ports,
      migrations: {} as MigrationReadings,
      whyNotSource: async () => undefined,
      certificates: new X509Issuer(),
      clock: { now: () => new Date(Date.now() + this.aheadMs) },
      signatures: { isSigned: (signed) => verifySignedAnswer(signed, keys.publicKey) },
      drivers: {
        engines: {
          mariadb: [{ topology: 'primary-replica', server: fakeEngine(this.world), passwords, backups }],
          postgresql: [
            { topology: 'primary-replica', server: fakeEngine(this.world), passwords, backups: this.backups.driver, ...parts, extensions },
            ...(withModes ? modes : []),
          ],
        },
        providers: { local: fakeProvider(this.world) }, endpoint: fakeEndpoint(this.world), pool: fakePool(this.world) },
      watches: { watchedMsAgo: async () => undefined, kept: async () => this.readings },
    };
    this.activities = createActivities(this.ports);
  }

  /** The fake driver of PostgreSQL, for a test that replaces some of it. */
  driver(topology: Topology = 'primary-replica'): ModeDriver {
    return this.ports.drivers.engines['postgresql']!.find((driver) => driver.topology === topology)!;
  }

  id = (ordinal: number): string => node(ordinal).nodeId.replace(CLUSTER_ID, this.clusterId);

  context = (step = 'a-step'): StepContext => ({ operationId: this.operationId, clusterId: this.clusterId, step, actor: 'token:admin', reason: 'A test.' });

  /** A cluster of three whose deployment is this operation, with nothing but the request. */
  async requested(): Promise<void> {
    await this.write([...requestedCluster().slice(0, 1), acceptedOperation(this.operationId, 'deploy-cluster')]);
  }

  /** A cluster of three that serves, in facts and in the world; this operation holds its lock. */
  async serving(replication: 'async' | 'sync' = 'async', shape: Parameters<typeof servingCluster>[0] = {}): Promise<void> {
    await this.write([...servingCluster({ replication, ...shape }).flatMap((event) => (event.type === 'NodeReserved' ? [event, ...withMachine(event.data)] : [event])), acceptedOperation(this.operationId, 'promote-node')]);
    for (const machineId of [this.id(1), this.id(2), this.id(3), `${this.clusterId}-endpoint`]) {
      this.world.machines.set(machineId, { address: `127.1.0.${this.world.machines.size + 1}`, state: 'present' });
    }
    this.world.runs(FIRST.name, 'primary');
    for (const { name } of [SECOND, THIRD]) this.world.runs(name, 'replica', FIRST.name);
    this.world.server(FIRST.name).reservations = new Set([SECOND.name, THIRD.name]);
    this.createPasswords();
  }

  private createPasswords(): void {
    for (const login of Object.keys(LOGINS) as LoginKind[]) {
      const reference = secretReference(this.clusterId, login);
      this.world.passwords.set(reference, `canary-${reference}`);
    }
  }

  /** A cluster of another mode that serves, in facts and in the world: three members, or three shards with a replica each. */
  async servingAs(mode: 'multi-primary' | 'sharded'): Promise<void> {
    const shape = mode === 'sharded' ? ({ mode, shards: 3, replicasPerShard: 1, nodes: 6 } as const) : ({ mode, nodes: 3 } as const);
    await this.placed(shape, servingCluster(shape));
    this.createPasswords();
    if (mode === 'multi-primary') this.world.machines.set(`${this.clusterId}-endpoint`, { address: '127.1.0.9', state: 'present' });
    for (let ordinal = 1; ordinal <= shape.nodes; ordinal += 1) {
      const { name } = node(ordinal);
      if (mode === 'multi-primary') this.world.joins(name);
      else this.world.takesShard(name, ordinal % 2 === 0 ? node(ordinal - 1).name : undefined);
    }
  }

  /** The same with machines and programs only, and passwords nowhere. */
  async installedAs(mode: 'multi-primary' | 'sharded', replication: 'async' | 'sync' = 'async'): Promise<void> {
    const shape = { ...(mode === 'sharded' ? ({ mode, shards: 3, replicasPerShard: 1, nodes: 6 } as const) : ({ mode, nodes: 3 } as const)), replication };
    const reservations = Array.from({ length: shape.nodes }, (_, index) => reservedIn(shape, index + 1));
    await this.placed(shape, [...requestedCluster(shape).slice(0, 1), ...reservations]);
    for (let ordinal = 1; ordinal <= shape.nodes; ordinal += 1) this.world.installs(node(ordinal).name);
  }

  async placed({ nodes }: { readonly nodes: number }, history: readonly ClusterEvent[]): Promise<void> {
    await this.write([...history.flatMap((event) => (event.type === 'NodeReserved' ? [event, machineOf(event.data)] : [event])), acceptedOperation(this.operationId, 'add-node')]);
    const machines = Array.from({ length: nodes }, (_, index) => this.id(index + 1));
    for (const machineId of machines) this.world.machines.set(machineId, { address: `127.1.0.${this.world.machines.size + 1}`, state: 'present' });
  }

  /** This operation ends, and another one gets the lock. */
  async nextOperation(kind: string, input?: object): Promise<void> {
    await this.run((activities, context) => activities.endOperation(context, { type: 'OperationSucceeded', data: { clusterId: this.clusterId, operationId: this.operationId, kind, durationMs: 1 } }));
    this.operationId = `op-${randomUUID()}`;
    const { type, data } = acceptedOperation(this.operationId, kind);
    await this.write([{ type, data: { ...data, ...(input && { input }) } } as ClusterEvent]);
  }

  async write(events: readonly ClusterEvent[]): Promise<void> {
    const own = JSON.parse(JSON.stringify(events).replaceAll(CLUSTER_ID, this.clusterId)) as ClusterEvent[];
    const facts = own.map((event) => ({ id: randomUUID(), type: event.type, schemaVersion: 1, data: event.data, meta: { actor: 'test', correlationId: 'test' } }));
    await this.real.append(clusterStream(this.clusterId), 'any', facts);
  }

  /** Runs one activity as the worker does: with Temporal's context, heartbeat and error bridge. */
  run<R>(call: Call<R>, step?: string): Promise<R> {
    const environment = new MockActivityEnvironment({}, { interceptors: [activityInterceptors] });
    return environment.run(() => call(this.activities, this.context(step), this.id));
  }

  /** The failure that the activity ends with. */
  async failureOf(call: Call<unknown>, step?: string): Promise<ApplicationFailure> {
    try {
      await this.run(call, step);
    } catch (error) {
      if (error instanceof ApplicationFailure) return error;
      throw error;
    }
    throw new Error('It did not fail.');
  }

  /** The store fails once, at the next write. */
  breakNextWrite(moment: 'before' | 'after'): void {
    this.flaky.failNext = moment;
  }

  /** Somebody else writes between the activity's reading and its write. */
  beforeNextWrite(act: () => Promise<void>): void {
    this.flaky.beforeNext = act;
  }

  facts = (): Promise<RecordedFact[]> => this.real.readStream(clusterStream(this.clusterId));
  journal = (): Promise<RecordedFact[]> => this.real.readStream(operationStream(this.operationId));

  /** Types of what this operation recorded. */
  async recorded(): Promise<string[]> {
    const streams = await Promise.all([this.facts(), ...[this.clusterId, `${this.clusterId}-source`].map((id) => this.real.readStream(backupsStream(id)))]);
    return streams.flat().sort((one, other) => one.at.localeCompare(other.at)).filter((fact) => fact.meta.correlationId === this.operationId).map((fact) => fact.type);
  }
}

const machineOf = ({ clusterId, nodeId, ordinal }: { clusterId: string; nodeId: string; ordinal: number }): ClusterEvent => ({
  type: 'NodeProvisioned',
  data: { clusterId, nodeId, address: `127.1.0.${ordinal}`, port: 5432 },
});

/** The first node's reservation is a good place for the endpoint too. */
const withMachine = ({ clusterId, nodeId, ordinal }: { clusterId: string; nodeId: string; ordinal: number }): ClusterEvent[] => [
  machineOf({ clusterId, nodeId, ordinal }),
  ...(ordinal > 1
    ? []
    : [{ type: 'EndpointProvisioned' as const, data: { clusterId, machineId: `${clusterId}-endpoint`, address: '127.1.0.9', readWritePort: 5432, readOnlyPort: 5433 } }]),
];
