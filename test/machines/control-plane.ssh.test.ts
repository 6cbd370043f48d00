// Holdfast on two hosts loses a server of its own at the moment when a cluster over SSH loses its primary. The tests build on each other.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { operationStream, primaryOf, servingPrimaryOf, type ExistingCluster, type RecordedFact } from '@holdfast/domain';
import { startWriter } from '../../services/cli/src/demo/write-gap.js';
import { awaitWrites } from '../chaos/failover-rounds.js';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { startDatabaseServers, type DatabaseServers } from '../support/database-servers.js';
import { ServiceProcess } from '../support/service-process.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { startRelay, type TcpRelay } from '../support/tcp-relay.js';
import { TemporalProcess } from '../support/temporal-process.js';
import { readCluster, readClusterById } from '../support/truth.js';
import { connectFrom, ControlPlaneHost } from './control-plane-hosts.js';

const PATIENCE_MS = 150_000;
const LIMIT_MS = 900_000;
const FAILOVER = 'fail-over-cluster';
/** All hosts of this test have one address. After this a node admits none, as it does not admit a host that it has never seen. */
const FORGET_HOSTS = ': > /var/lib/holdfast/access-of-holdfast.nft && nft flush set inet holdfast_access holdfast4';

let database: DatabaseServers;
let temporal: TemporalProcess;
let toTemporal: TcpRelay;
let scene: SshCluster;
let clusterId: string;
let hosts: ControlPlaneHost[] = [];
/** The server of the last primary that was lost. */
let killed: string | undefined;

const state = (): Promise<ExistingCluster> => readClusterById(scene.stack, clusterId);

const until = (what: string, holds: (cluster: ExistingCluster) => Promise<boolean> | boolean): Promise<ExistingCluster> =>
  eventually(what, PATIENCE_MS, async () => {
    const cluster = await state();
    return (await holds(cluster)) ? cluster : delay(100, undefined);
  }).catch((cause: unknown) => {
    throw new Error(`${String(cause)}\n${hosts.map(({ log }) => log).join('\n\nThe other host:\n')}`);
  });

/** The host that watches the cluster, and the other. */
const roles = (): Promise<[ControlPlaneHost, ControlPlaneHost]> =>
  eventually('one host watches', PATIENCE_MS, async () => {
    const [one, other] = hosts as [ControlPlaneHost, ControlPlaneHost];
    const [first, second] = await Promise.all([one.isWatching(), other.isWatching()]);
    return first === second ? undefined : first ? [one, other] : [other, one];
  });

/** Brings the last lost server back, and has it repaired through the API of the host that does not watch. */
const makeWhole = async (): Promise<ExistingCluster> => {
  const [, { api }] = await roles();
  if (killed !== undefined) await scene.containers.boot(killed);
  killed = undefined;
  for (const autoFailover of [false, true]) expect((await api.request('PUT', `/clusters/${scene.name}/settings`, { autoFailover })).status).toBe(200);
  return until('the cluster is whole', async ({ nodes, busyWith, endpoint }) => {
    if (busyWith !== undefined) return false;
    const isWhole = nodes.every(({ id, status, role }) => status === 'active' && (role !== 'primary' || id === endpoint?.leasedNodeId));
    // The watcher may be faster.
    if (!isWhole) expect([202, 409]).toContain((await api.request('POST', `/clusters/${scene.name}/repair`, {})).status);
    return isWhole && (await api.get(`/clusters/${scene.name}`)).body['health']?.['state'] === 'healthy';
  });
};

/** Runs a scene under a writer, and checks that one failover ends it without a loss. Returns the types of that operation's events. */
const losing = async (play: (killPrimary: () => Promise<void>) => Promise<ControlPlaneHost>): Promise<string[]> => {
  const before = await makeWhole();
  const old = servingPrimaryOf(before);
  const url = clientUrl((await (await roles())[1].api.get(`/clusters/${scene.name}/credentials`)).body);
  const writer = await startWriter({ url, intervalMs: 50, connect: connectFrom(scene.containers.clientAddress) });
  try {
    await awaitWrites(writer);
    const { api } = await play(() => scene.containers.kill((killed = old.address ?? '')));
    const after = await until('a replica has taken over', (cluster) => cluster.busyWith === undefined && primaryOf(cluster)?.id !== old.id);
    await awaitWrites(writer);
    expect((await writer.stop()).missingIds).toEqual([]);
    const failovers = Object.values(after.operations).filter(
      ({ id, kind, outcome }) => kind === FAILOVER && outcome === 'succeeded' && !(id in before.operations),
    );
    expect(failovers).toHaveLength(1);
    const id = failovers[0]?.id ?? '';
    await until('the lists show it', async () => JSON.stringify((await api.get(`/operations?cluster=${scene.name}&state=succeeded`)).body).includes(id));
    return (await scene.stack.store.readStream(operationStream(id))).map(({ type }) => type);
  } finally {
    await Promise.allSettled([writer.stop()]);
  }
};

/** Strikes as soon as the failover has begun to stop the old primary, and checks that steps were left to do. */
const inMidFailover = async (strike: () => Promise<void>, then?: () => Promise<void>): Promise<void> => {
  const id = (await until('the failover is accepted', ({ busyWith }) => busyWith?.kind === FAILOVER)).busyWith?.operationId ?? '';
  const starts = async (): Promise<RecordedFact[]> => (await scene.stack.store.readStream(operationStream(id))).filter(({ type }) => type === 'StepStarted');
  await until('it stops the old primary', async () => (await starts()).some(({ data }) => (data as { step: string }).step === 'stop-primary'));
  await strike();
  const struckAt = Date.now();
  await then?.();
  await until('the failover has ended', ({ busyWith }) => busyWith?.operationId !== id);
  expect(Date.parse((await starts()).at(-1)?.at ?? '')).toBeGreaterThan(struckAt);
};

/** Kills the watching host in the middle of a failover. Returns the types of that operation's events. */
const losingTheWatcher = (before = (): void => undefined): Promise<string[]> =>
  losing(async (killPrimary) => {
    const [watching, other] = await roles();
    before();
    await killPrimary();
    await inMidFailover(() => watching.kill());
    hosts = [other];
    return other;
  });

beforeAll(async () => {
  [database, temporal] = await Promise.all([startDatabaseServers(3), TemporalProcess.make()]);
  await Promise.all([database.addReplica(), temporal.start()]);
  toTemporal = await startRelay(Number(temporal.address.split(':')[1]));
  const env = { HOLDFAST_DATABASE_URL: database.url, TEMPORAL_ADDRESS: `127.0.0.1:${toTemporal.port}` };
  scene = await startSshCluster({ hosts: 4, env, input: { replication: 'sync' } });
  const { stack, containers, name } = scene;
  clusterId = (await readCluster(stack, name)).id;
  await stack.succeeded(await stack.api.accepted('PUT', `/clusters/${name}/allowlist`, { allow: [containers.clientAddress], allowLockout: true }));
  await Promise.all((['api', 'worker', 'projector'] as const).map((part) => stack.stopPart(part)));
  hosts = [await ControlPlaneHost.start(stack), await ControlPlaneHost.start(stack)];
}, LIMIT_MS);
afterAll(async () => {
  await Promise.all([...hosts.map((host) => host.kill()), ServiceProcess.killAll()]);
  await scene.stop().finally(() => Promise.all([toTemporal.close(), temporal.remove(), database.stop()]));
}, LIMIT_MS);

describe('a cluster is failed over without a loss', () => {
  it(
    'by the other host, which its nodes have not admitted yet, when the host that watches it falls silent',
    async () => {
      const [watching, other] = await roles();
      await losing(async (killPrimary) => {
        watching.setSilent(true);
        await Promise.all((await state()).nodes.map(({ address = '' }) => scene.containers.inside(address, 'sh', '-c', FORGET_HOSTS)));
        await killPrimary();
        return other;
      });
      watching.setSilent(false);
      await watching.ready();
      expect((await roles())[0]).toBe(other);
    },
    LIMIT_MS,
  );

  it(
    'by the other host when the one that watches it is killed during the failover',
    async () => {
      await losingTheWatcher();
      hosts.push(await ControlPlaneHost.start(scene.stack));
    },
    LIMIT_MS,
  );

  it(
    'by the other host when the one that runs the failover without Temporal is killed during it',
    async () => {
      const events = await losingTheWatcher(() => toTemporal.fallSilent());
      expect(events.filter((type) => type === 'RunnerChanged')).toHaveLength(2);
      toTemporal.recover();
      hosts.push(await ControlPlaneHost.start(scene.stack));
    },
    LIMIT_MS,
  );

  it(
    'when its database falls silent together with Temporal, and a replica of it is promoted',
    async () => {
      const events = await losing(async (killPrimary) => {
        toTemporal.fallSilent();
        await database.losePrimary('falls silent');
        await killPrimary();
        const isGivenUp = async (host: ControlPlaneHost): Promise<boolean> => !(await host.isReady());
        await eventually('both hosts have noticed', PATIENCE_MS, async () => (await Promise.all(hosts.map(isGivenUp))).every(Boolean) || undefined);
        await database.promote();
        return hosts[0] as ControlPlaneHost;
      });
      expect(events).toContain('RunnerChanged');
      toTemporal.recover();
      await Promise.all(hosts.map((host) => host.ready()));
    },
    LIMIT_MS,
  );

  it(
    'when its database is killed during the failover',
    async () => {
      await database.addReplica();
      await losing(async (killPrimary) => {
        await killPrimary();
        await inMidFailover(
          () => database.losePrimary('is killed'),
          () => database.promote(),
        );
        return hosts[0] as ControlPlaneHost;
      });
      await Promise.all(hosts.map((host) => host.ready()));
    },
    LIMIT_MS,
  );
});
