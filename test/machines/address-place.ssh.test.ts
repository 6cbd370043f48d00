// What clients see of planned work, with the address on the primary and on a replica.
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { addressPlaceOf, grantorIdsOf, holderOf, replicasOf, servingPrimaryOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { connectTo, queryOnce, underPooledClients } from '../support/pooled-clients.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { readCluster } from '../support/truth.js';
import { UpdateSource } from './update-source.js';

const PATIENCE_MS = 180_000;
jest.setTimeout(2 * PATIENCE_MS);

const SERVER = '/usr/lib/postgresql/15/bin/postgres';
const CLIENTS = 8;

let scene: SshCluster;
let source: UpdateSource | undefined;

beforeAll(async () => {
  scene = await startSshCluster({ hosts: 3, input: (containers) => ({ replication: 'sync', noBackups: true, address: containers.spareAddress() }) });
}, 900_000);
afterAll(async () => {
  await scene?.stop();
  source?.close();
});

const cluster = (): Promise<ExistingCluster> => readCluster(scene.stack, 'shop');
const on = ({ address = '' }: ClusterNode, script: string): Promise<string> => scene.containers.inside(address, 'sh', '-c', script);
const urlOf = async (address: 'readWrite' | 'pooled'): Promise<string> => clientUrl((await scene.stack.api.get('/clusters/shop/credentials')).body, address);

/** The watcher may hold the lock for a moment. */
const begin = (path: string, body = {}): Promise<string> =>
  eventually(`${path} is accepted`, 30_000, () => scene.stack.api.accepted('POST', `/clusters/shop${path}`, body));
const run = async (path: string, body = {}): Promise<void> => scene.stack.succeeded(await begin(path, body), PATIENCE_MS);

const switchOver = async (): Promise<void> => {
  const now = await cluster();
  const { name } = replicasOf(now).find((node) => node !== holderOf(now))!;
  await run(`/nodes/${name}/promote`, { confirm: name });
};

/** Only the holder has the address, the proxy and the pool. Returns the choice, the holder's role and the number of grantors. */
const layout = async (): Promise<unknown[]> => {
  const now = await cluster();
  const look = `ip -o address show to ${now.endpoint?.address} | wc -l; pgrep -cx haproxy; pgrep -cx pgbouncer; :`;
  for (const node of now.nodes.filter(({ status }) => status === 'active')) {
    expect([node.name, await on(node, look)]).toEqual([node.name, node === holderOf(now) ? `1\n1\n${now.pool ? 1 : 0}` : '0\n0\n0']);
  }
  return [addressPlaceOf(now), holderOf(now)?.role, grantorIdsOf(now).length];
};

const expectUnnoticed = async (work: () => Promise<void>): Promise<void> =>
  expect(await underPooledClients(await urlOf('pooled'), work)).toMatchObject({ errors: [], missingCount: 0 });

/** Runs the work while clients are nearly always in a transaction, and reconnect at once. Returns what failed for each, such as `connect` or `commit`. */
const failuresDuring = async (address: 'readWrite' | 'pooled', work: () => Promise<void>): Promise<string[][]> => {
  const url = await urlOf(address);
  await queryOnce(url, 'create table if not exists moved_rows (id text primary key)');
  const connect = (): ReturnType<typeof connectTo> => connectTo(url, { connectionTimeoutMillis: 30_000, query_timeout: 30_000 });
  const acknowledged: string[] = [];
  let [isOver, lastAt, gapMs] = [false, performance.now(), 0];
  const write = async (first: Awaited<ReturnType<typeof connect>>): Promise<string[]> => {
    const failures: string[] = [];
    let client: typeof first | undefined = first;
    while (!isOver && failures.length < 5) {
      const id = randomUUID();
      let doing = 'connect';
      try {
        client ??= await connect();
        for (doing of ['begin', `insert into moved_rows select '${id}' from pg_sleep(0.2)`, 'commit']) await client.query(doing);
        acknowledged.push(id);
        [gapMs, lastAt] = [Math.max(gapMs, performance.now() - lastAt), performance.now()];
      } catch (error) {
        failures.push(`${doing}: ${String(error)}`);
        await client?.end();
        client = undefined;
      }
    }
    await client?.end();
    return failures;
  };
  const writing = Promise.all((await Promise.all(Array.from({ length: CLIENTS }, connect))).map(write));
  await work().finally(() => (isOver = true));
  const failures = await writing;
  console.log(`${expect.getState().currentTestName}: the longest gap was ${Math.round(gapMs)} ms.`);
  expect((await queryOnce(url, 'select id from moved_rows')).map(({ id }) => id)).toEqual(expect.arrayContaining(acknowledged));
  return failures;
};

const restartsEveryServer = async (work: () => Promise<void>): Promise<void> => {
  const { nodes } = await cluster();
  const runs = (): Promise<string[]> => Promise.all(nodes.map((node) => on(node, "systemctl show -p InvocationID 'holdfast-postgres*'")));
  const before = await runs();
  await work();
  expect((await runs()).filter((id) => before.includes(id))).toEqual([]);
};

const onceEach = (failure: RegExp): unknown[] => Array(CLIENTS).fill([expect.stringMatching(failure)]);
const BETWEEN_TRANSACTIONS = onceEach(/^begin: (?!.*timeout)/);

it('follows the primary by default, and a switchover disconnects each client once', async () => {
  expect(await layout()).toEqual(['primary', 'primary', 2]);
  expect(await failuresDuring('readWrite', switchOver)).toEqual(onceEach(/^(?!connect|.*timeout)/));
  expect(await layout()).toEqual(['primary', 'primary', 2]);
});

it('stops following when a pool is enabled, whose clients do not notice that the primary is switched over and rebooted', async () => {
  expect((await failuresDuring('readWrite', () => run('/enable-pool'))).flat()).toEqual([]);
  await expectUnnoticed(async () => {
    await switchOver();
    await run(`/nodes/${servingPrimaryOf(await cluster()).name}/reboot`);
  });
  expect(await layout()).toEqual(['replica', 'replica', 1]);
});

it('stays while a resize restarts every server', () => restartsEveryServer(() => expectUnnoticed(() => run('/resize', { plan: 'SMALL-1C-1G' }))));

it('moves once, between transactions, when every machine is rebooted', () =>
  restartsEveryServer(async () => expect(await failuresDuring('pooled', () => run('/reboot'))).toEqual(BETWEEN_TRANSACTIONS)));

it('moves between transactions when an update reboots its holder', async () => {
  source = new UpdateSource(scene.containers, scene.addresses);
  await source.publish('test', { unrelated: '1' });
  await on(holderOf(await cluster())!, 'touch /run/reboot-required');
  expect(await failuresDuring('pooled', () => run('/update'))).toEqual(BETWEEN_TRANSACTIONS);
  expect(await layout()).toEqual(['replica', 'replica', 1]);
});

it('is converted although the worker is killed in the move, and then takes the pool along between transactions', async () => {
  const operation = await begin('/move-endpoint', { confirm: 'shop', addressOn: 'primary' });
  await eventually('the move is recorded', PATIENCE_MS, async () => holderOf(await cluster())?.role === 'primary' || undefined);
  await scene.stack.kill('worker');
  await scene.stack.startPart('worker');
  await scene.stack.succeeded(operation, PATIENCE_MS);
  expect(await layout()).toEqual(['primary', 'primary', 2]);
  expect(await failuresDuring('pooled', switchOver)).toEqual(BETWEEN_TRANSACTIONS);
  expect(await layout()).toEqual(['primary', 'primary', 2]);
});

it('is converted back, and stays while an update restarts every server', async () => {
  expect(await failuresDuring('pooled', () => run('/move-endpoint', { confirm: 'shop', addressOn: 'replica' }))).toEqual(BETWEEN_TRANSACTIONS);
  for (const node of (await cluster()).nodes) await on(node, `cp -p ${SERVER} ${SERVER}.new && mv ${SERVER}.new ${SERVER}`);
  await restartsEveryServer(() => expectUnnoticed(() => run('/update')));
});

it('follows a failover', async () => {
  await run('/move-endpoint', { confirm: 'shop', addressOn: 'primary' });
  const lost = servingPrimaryOf(await cluster());
  await scene.containers.kill(String(lost.address));
  await holdsSoon(async () => {
    expect(servingPrimaryOf(await cluster()).id).not.toBe(lost.id);
    expect(await layout()).toEqual(['primary', 'primary', 1]);
    await queryOnce(await urlOf('pooled'), 'insert into moved_rows values (gen_random_uuid())');
  }, PATIENCE_MS);
});
