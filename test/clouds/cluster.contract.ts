// A cluster's life on a test cloud, through the API of a whole installation. HOLDFAST_TEST_CLOUD_SCENE chooses one of SCENES.
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { grantorOf, holderOf, holdingsStream, replicasOf, servingPrimaryOf, type ClusterNode, type Cost, type ExistingCluster } from '@holdfast/domain';
import { provenBackups } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { queryOnce } from '../support/pooled-clients.js';
import { SecretSearch } from '../support/secret-search.js';
import { stopWriters, writeThroughEndpoint } from '../support/truth.js';
import { watchWritableNodes } from '../support/writable-nodes.js';
import { CloudScene, NAME, PATIENCE_MS } from './cluster.scene.js';
import type { CloudName, Faults } from './server/types.js';

const TEST_MS = 1_200_000;
/** Many rounds of the watcher. */
const IDLE_MS = 20_000;
const ROWS = 1_000;

type Step = (title: string, body: () => Promise<void>) => void;

/** Each step needs those before it, and fails at once if one of them has. */
const inSequence = (): Step => {
  let unfinished: string | undefined;
  return (title, body) => {
    const run = async (): Promise<void> => {
      if (unfinished !== undefined) throw new Error(`An earlier test failed: ${unfinished}`);
      unfinished = title;
      await body();
      unfinished = undefined;
    };
    it(title, run, TEST_MS);
  };
};

const addressesOf = (nodes: readonly (ClusterNode | undefined)[]): unknown[] => nodes.map((node) => node?.address).sort();

/** The account has the cluster's machines and its address, at the holder, and no others. */
const expectAccountHas = (scene: CloudScene, cluster: ExistingCluster, ...quarantined: (ClusterNode | undefined)[]): Promise<void> =>
  holdsSoon(async () => {
    const machinesOf = async (kind: 'server' | 'address') => (await scene.held(kind)).map(({ machine }) => machine?.publicAddress).sort();
    expect([await machinesOf('server'), await machinesOf('address')]).toEqual([
      addressesOf([...cluster.nodes, ...quarantined]),
      addressesOf([holderOf(cluster)]),
    ]);
  }, PATIENCE_MS);

const withoutLosingWrites = async (scene: CloudScene, work: () => Promise<unknown>): Promise<void> => {
  const writer = await writeThroughEndpoint(scene.stack, NAME);
  await writer.nextAcknowledged(PATIENCE_MS);
  await work();
  await writer.nextAcknowledged(PATIENCE_MS);
  expect((await writer.stop()).missingIds).toEqual([]);
};

const connects = async (url: URL, localAddress: string): Promise<boolean> => {
  const socket = connect({ host: url.hostname, port: Number(url.port), localAddress });
  const isConnected = await once(socket, 'connect', { signal: AbortSignal.timeout(5_000) }).then(Boolean, () => false);
  socket.destroy();
  return isConnected;
};

const operations = (scene: CloudScene, step: Step): void => {
  let search: SecretSearch;
  beforeAll(async () => {
    search = await SecretSearch.start(scene.stack);
    await scene.startBucket();
  }, TEST_MS);
  afterAll(() => search?.stop());

  step('is deployed at a stated price, although an answer is lost and the worker is killed', async () => {
    const { stack, cloud } = scene;
    const input = scene.deployment({ nodes: 2 });
    const { plan } = (await scene.send('POST', '/plans', { operation: 'deploy-cluster', input })) as { plan: { cost?: Cost } };
    expect(plan).toMatchObject({ cost: { currency: expect.stringMatching(/^[A-Z]{3}$/) } });
    expect(plan.cost?.total?.perMonthMicros).toBeGreaterThan(0);
    cloud.faults.losesAnswer = ({ effect }) => effect === 'create-server';
    const operation = await stack.api.accepted('POST', '/clusters', input);
    await holdsSoon(async () => expect(await scene.held('server')).toHaveLength(2), PATIENCE_MS);
    await stack.kill('worker');
    expect(cloud.faults.losesAnswer).toBeUndefined();
    cloud.faults.losesAnswer = ({ effect }) => effect === 'create-address';
    await stack.startPart('worker');
    await scene.succeeded(operation);
    expect(cloud.faults.losesAnswer).toBeUndefined();
    await expectAccountHas(scene, await scene.whole());
  });

  step('takes writes at its floating address with verified TLS, and replicates over the private network', async () => {
    const cluster = await scene.whole();
    const url = new URL(await scene.url());
    expect([url.hostname, url.searchParams.get('sslmode')]).toEqual([cluster.endpoint?.address, 'verify-full']);
    expect(addressesOf(cluster.nodes)).not.toContain(url.hostname);
    await queryOnce(url.href, `create table orders as select generate_series(1, ${ROWS}) as id`);
    const replica = (await scene.held('server')).find(({ machine }) => machine?.publicAddress === replicasOf(cluster)[0]?.address);
    const senders = await scene.cloud.containers.inside(servingPrimaryOf(cluster).address!, 'pgrep', '-af', 'walsender');
    expect(senders).toContain(` ${replica?.machine?.privateAddress}(`);
  });

  step('is backed up by default, and then makes no calls to the cloud', async () => {
    await provenBackups(scene.stack, NAME, 1);
    const before = scene.cloud.calls.length;
    await delay(IDLE_MS);
    expect(scene.cloud.calls.slice(before)).toEqual([]);
  });

  step('switches over, and reboots the holder of its address', async () => {
    const { name } = replicasOf(await scene.whole())[0]!;
    await withoutLosingWrites(scene, async () => {
      await scene.operate('POST', `/nodes/${name}/promote`, { confirm: name });
      const cluster = await scene.whole();
      expect(servingPrimaryOf(cluster).name).toBe(name);
      const holder = holderOf(cluster)!;
      await scene.cloud.containers.inside(holder.address!, 'touch', '/run/earlier-boot');
      await scene.operate('POST', `/nodes/${holder.name}/reboot`);
      expect(await scene.cloud.containers.inside(holder.address!, 'ls', '/run')).not.toContain('earlier-boot');
    });
    await expectAccountHas(scene, await scene.whole());
  });

  step('gets a pool, and an allowlist that sees the addresses of clients', async () => {
    const { gateway, clientAddress } = scene.cloud.containers;
    await scene.operate('POST', '/enable-pool');
    const direct = `postgresql://${servingPrimaryOf(await scene.whole()).address}:5432`;
    const urls = [await scene.url(), await scene.url('pooled'), direct].map((url) => new URL(url));
    const admitted = (): Promise<boolean[]> => Promise.all(urls.map((url) => connects(url, clientAddress)));
    await scene.operate('PUT', '/allowlist', { allow: [gateway], allowLockout: true });
    expect(await admitted()).toEqual([false, false, false]);
    expect(await queryOnce(await scene.url('pooled'), 'table orders')).toHaveLength(ROWS);
    await scene.operate('PUT', '/allowlist', { allow: [gateway, clientAddress], allowLockout: true });
    expect(await admitted()).toEqual([true, true, true]);
    await scene.whole();
  });

  step('is restored to new machines', async () => {
    await scene.operate('POST', '/backups');
    await scene.operate('POST', '/restores', { name: 'copy' });
    expect(await queryOnce(await scene.url(undefined, 'copy'), 'table orders')).toHaveLength(ROWS);
    await provenBackups(scene.stack, 'copy', 1);
    await scene.operate('DELETE', '', { confirm: 'copy', noBackup: true }, 'copy');
    await expectAccountHas(scene, await scene.whole());
  });

  step('gets a node of another size', async () => {
    const { size, largerSize } = scene.cloud.front.example;
    await scene.operate('POST', '/nodes', { size: largerSize });
    const cluster = await scene.whole();
    expect(cluster.nodes.map(({ cloud }) => cloud?.size)).toEqual([size, size, largerSize]);
    await expectAccountHas(scene, cluster);
  });

  step('has the account’s credentials in no event, history, log or machine', async () => {
    const secrets = Object.entries(scene.cloud.front.credentials.first).filter(([field]) => field !== 'accessKeyId');
    expect(await search.find(secrets)).toEqual([]);
    const grep = 'grep -rlsF -D skip -e "$0" /etc /root /run /usr/local /var/lib/cloud /var/lib/holdfast /var/log; :';
    for (const { address } of (await scene.whole()).nodes) {
      const filesWith = (text: string): Promise<string> => scene.cloud.containers.inside(address!, 'sh', '-c', grep, text);
      expect(await filesWith('#cloud-config')).toContain('user-data');
      for (const [, secret] of secrets) expect(await filesWith(secret)).toBe('');
    }
  });

  step('leaves nothing when it is deleted', async () => {
    await scene.operate('DELETE', '', { confirm: NAME });
    expect(await scene.held()).toEqual([]);
  });
};

const losses = (scene: CloudScene, step: Step): void => {
  /** Waits until other nodes have their roles. Fails if two nodes take writes meanwhile. */
  const lose = async (cluster: ExistingCluster, how: 'kill' | 'cutOff', ...nodes: ClusterNode[]): Promise<void> => {
    const direct = await watchWritableNodes(scene.stack, cluster);
    const haveNoRole = (now: ExistingCluster): boolean =>
      nodes.every(({ id }) => ![servingPrimaryOf(now).id, holderOf(now)?.id, grantorOf(now)?.id].includes(id));
    await withoutLosingWrites(scene, async () => {
      await Promise.all(nodes.map(({ address }) => scene.cloud.containers[how](address!)));
      await scene.settled('other nodes have the roles', haveNoRole);
    }).finally(() => direct.stop());
  };

  step('is deployed on three machines', async () => {
    await scene.succeeded(await scene.stack.api.accepted('POST', '/clusters', scene.deployment({ replication: 'sync' })));
    // Side by side: all three are ordered before the first answers.
    const types = (await scene.stack.store.readStream(holdingsStream((await scene.whole()).id))).map(({ type }) => type);
    expect(types.slice(0, types.indexOf('CloudMachineReached')).filter((type) => type === 'CloudServerRequested')).toHaveLength(3);
    await scene.send('PUT', `/clusters/${NAME}/settings`, { failoversPerHour: 10 });
    await expectAccountHas(scene, await scene.whole());
  });

  step('fails over while the cloud’s API is down', async () => {
    const cluster = await scene.whole();
    scene.cloud.faults.isDown = true;
    await lose(cluster, 'cutOff', servingPrimaryOf(cluster));
    scene.cloud.clearFaults();
    await scene.cloud.containers.reconnect(servingPrimaryOf(cluster).address!);
    await scene.whole();
  });

  step('survives the loss of the holder although the address moves late, and replaces it by a new machine', async () => {
    const cluster = await scene.whole();
    scene.cloud.faults.addressMoveMs = 30_000;
    await lose(cluster, 'kill', holderOf(cluster)!);
    scene.cloud.clearFaults();
    await scene.send('PUT', `/clusters/${NAME}/settings`, { replaceAfterMs: 1_000 });
    await scene.settled('the lost node is replaced', ({ nodes }) => nodes.every(({ id }) => id !== holderOf(cluster)?.id));
    await scene.send('PUT', `/clusters/${NAME}/settings`, { replaceAfterMs: 0 });
    const after = await scene.whole();
    expect(after.nodes).toHaveLength(3);
    await expectAccountHas(scene, after, holderOf(cluster));
  });

  step('powers the primary off when it is lost together with the grantor', async () => {
    const cluster = await scene.whole();
    const [primary, grantor] = [servingPrimaryOf(cluster), grantorOf(cluster)!];
    const { containers, faults } = scene.cloud;
    faults.powerOffMs = 10_000;
    await Promise.all([primary, grantor].map(({ address }) => containers.cutOff(address!)));
    // The grantor may have been the only replica with the last writes, so the decision is a person's.
    await holdsSoon(() => scene.operate('POST', '/fail-over', { confirm: NAME, allowDataLoss: true }), PATIENCE_MS);
    expect(await containers.isRunning(primary.address!)).toBe(false);
    await scene.settled('the last node has all roles', (now) => servingPrimaryOf(now).id !== primary.id && holderOf(now)?.id === servingPrimaryOf(now).id);
    expect(await queryOnce(await scene.url(), 'select pg_is_in_recovery() as standby')).toEqual([{ standby: false }]);
  });

  step('leaves nothing when it is deleted, also of machines that are off, unreachable or in quarantine', async () => {
    await scene.operate('DELETE', '', { confirm: NAME, noBackup: true });
    expect(await scene.held()).toEqual([]);
  });
};

const refusals = (scene: CloudScene): void => {
  const CASES: [name: string, faults: (size: string) => Faults, cause: RegExp][] = [
    ['no-capacity', (size) => ({ withoutCapacity: [size] }), /cloud-no-capacity/],
    ['server-quota', () => ({ serverQuota: 1 }), /cloud-quota-reached/],
    ['address-quota', () => ({ addressQuota: 0 }), /cloud-quota-reached/],
    ['refused-credentials', () => ({ refusesCredentials: true }), /cloud-credentials-refused/],
  ];
  it.each(CASES)(
    'ends its deployment with the cause, and leaves nothing: %s',
    async (name, faults, cause) => {
      const { size, largerSize } = scene.cloud.front.example;
      const input = scene.deployment({ name, nodes: 2 });
      // With the prices in the cache, it is the worker that meets the fault.
      await scene.send('POST', '/plans', { operation: 'deploy-cluster', input });
      Object.assign(scene.cloud.faults, faults(size));
      const end = await scene.ended(await scene.stack.api.accepted('POST', '/clusters', input));
      expect(end).toEqual({ state: 'failed', told: expect.stringMatching(cause) });
      expect(await scene.held()).toEqual([]);
      if (name === 'no-capacity') expect(end.told).toContain(largerSize);
    },
    TEST_MS,
  );
};

const SCENES: Record<string, (scene: CloudScene, step: Step) => void> = { operations, losses, refusals };

export const describeClusterLife = (provider: CloudName): void => {
  describe.each(process.env['HOLDFAST_TEST_CLOUD_SCENE']?.split(' ') ?? Object.keys(SCENES))(`a cluster on ${provider}: %s`, (name) => {
    const tests = SCENES[name];
    if (tests === undefined) throw new Error(`Set HOLDFAST_TEST_CLOUD_SCENE to one of ${Object.keys(SCENES).join(', ')}.`);
    const scene = new CloudScene(provider);
    beforeAll(() => scene.start(), TEST_MS);
    afterEach(async () => {
      scene.cloud.clearFaults();
      await stopWriters();
    });
    afterAll(() => scene.stop(), TEST_MS);
    tests(scene, inSequence());
  });
};
