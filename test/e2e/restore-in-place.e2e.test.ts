import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { BackupAccess } from '@holdfast/activities';
import { endpointMachineId, eraOf, servingPrimaryOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import type { RowConnection } from '../../services/cli/src/demo/write-gap.js';
import { BackupKeeper } from '../../services/worker/src/background/backups/backup-keeper.js';
import { wire } from '../../services/worker/src/wiring.js';
import { localProviderOf } from '../chaos/crashes.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { clusterIsAsFactsSay } from '../support/mode-truth.js';
import { askerOf } from '../support/servers/index.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, onNode, readCluster, stepStarted } from '../support/truth.js';

/** One engine, such as `postgresql`, `valkey` or `mariadb-group`. */
const CHOSEN = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const [ENGINE = '', GROUP] = CHOSEN.split('-');
const IS_POSTGRESQL = ENGINE === 'postgresql';
const HAS_LOG = GROUP === undefined && !['valkey', 'redis'].includes(ENGINE);
const NAME = `swapped-${CHOSEN}`;
const ROUTE = `/clusters/${NAME}/restore-in-place`;
const LIMIT_MS = 600_000;
const SOON_MS = 180_000;
const RESTORED = HAS_LOG ? [1, 2] : [1];

let stack: TestStack;
let wiring: ReturnType<typeof wire>;
let access: BackupAccess;
let first: ExistingCluster;
let order: { confirm: string; at?: string };
/** A time in each era. */
const times: string[] = [];

const credentials = async (name = NAME) => (await stack.api.get(`/clusters/${name}/credentials`)).body;
const connected = async <R>(url: string, work: (rows: RowConnection) => Promise<R>): Promise<R> => {
  const rows = await askerOf(ENGINE).connect(url, 'kept');
  return work(rows).finally(() => rows.close());
};
const rowsAt = async (url: string): Promise<number[]> => (await connected(url, (rows) => rows.idsFrom(1))).map(Number).sort();

/** Returns a time after this commit and before the next. MariaDB dates commits in whole seconds. */
const write = async (id: number): Promise<string> => {
  await connected(clientUrl(await credentials()), (rows) => rows.prepare().then(() => rows.write(id)));
  await delay(ENGINE === 'mariadb' ? 1_000 : 2);
  return new Date().toISOString();
};

const expectServed = async (ids: number[]): Promise<void> => {
  await clusterIsAsFactsSay(stack, NAME);
  const known = await credentials();
  expect(await rowsAt(clientUrl(known))).toEqual(ids);
  if (IS_POSTGRESQL) expect(await rowsAt(clientUrl(known, 'pooled'))).toEqual(ids);
  await holdsSoon(async () => expect(await rowsAt(clientUrl(known, 'readOnly'))).toEqual(ids));
};

/** Spares the wait for the next rounds of the archiver and the keeper. */
const archiveNow = async (): Promise<void> => {
  const cluster = await readCluster(stack, NAME);
  await access.driver(cluster).log?.flush(await access.node(cluster, servingPrimaryOf(cluster).id), await access.credentials(cluster), AbortSignal.timeout(SOON_MS));
  await new BackupKeeper(wiring.ports, cluster.id, console).look(cluster);
};

const expectFullBackup = async (era: number): Promise<void> => {
  await holdsSoon(async () => expect((await access.read()).era).toBe(era), SOON_MS);
  expect((await provenBackups(stack, NAME, era + 1)).items[0]?.parentId).toBeUndefined();
};

beforeAll(async () => {
  stack = await TestStack.start();
  wiring = wire(stack.configuration);
  await stack.deploy(NAME, { engine: ENGINE, version: undefined, supportLevel: 3, allow: ['127.0.0.0/8'], ...(GROUP ? { mode: 'multi-primary', nodes: 3 } : { nodes: 2, replication: 'sync' }) });
  if (IS_POSTGRESQL) for (const line of [`enable-pool ${NAME}`, `configure ${NAME} --set max_connections=234`]) await run(stack, `clusters ${line} --wait`);
  first = await readCluster(stack, NAME);
  access = new BackupAccess(wiring.ports, first.id, { actor: 'test', correlationId: 'test' });
  await write(1);
  await run(stack, `backups configure ${NAME} local`);
  // Far from now, whatever the time of day. Without a log, the backups after a swap are shown to need no schedule.
  if (HAS_LOG) await run(stack, `backups schedule ${NAME} local --every 1d --at ${new Date(Date.now() - 3_600_000).toISOString().slice(11, 16)}`);
  await provenBackups(stack, NAME, 1);
  if (!HAS_LOG) await run(stack, `backups schedule ${NAME} local --every never`);
  const at = await write(2);
  order = { confirm: NAME, ...(HAS_LOG && { at }) };
  await write(3);
  await archiveNow();
}, LIMIT_MS);
afterAll(async () => {
  await wiring.store.close();
  await stack.stop();
}, LIMIT_MS);

describe(`a restore in place of ${CHOSEN}`, () => {
  it('is the only way of restoring a cluster that still exists under its name; it says what is lost, and needs the name typed', async () => {
    expect((await stack.api.post(`/clusters/${NAME}/restores`, { name: NAME })).body).toMatchObject({ code: 'name-in-use' });
    expect((await stack.api.post(ROUTE, { ...order, confirm: 'yes' })).body).toMatchObject({ code: 'wrong-confirmation' });
    expect((await stack.api.post(ROUTE, { ...order, at: '2099-01-01T00:00:00Z' })).body).toMatchObject({ code: 'time-not-restorable' });
    await holdsSoon(async () => expect(await run(stack, `backups restore ${NAME} --in-place${HAS_LOG ? ` --at ${order.at}` : ''} --plan-only`)).toContain(`written after ${order.at ?? ''}`), SOON_MS);
  }, LIMIT_MS);

  if (IS_POSTGRESQL) {
    it('that is cancelled leaves the old data, and nothing of the copy', async () => {
      const restore = await stack.api.accepted('POST', ROUTE, order);
      await stepStarted(stack, restore, 'restore-data', SOON_MS);
      await stack.api.post(`/operations/${restore}/cancel`);
      expect(await stack.ended(restore, LIMIT_MS)).toBe('cancelled');
      expect((await readCluster(stack, NAME)).aside).toBeUndefined();
      for (const ordinal of [3, 4]) expect(await leftovers(stack, `${first.id}-n${ordinal}`)).toEqual({ processes: [], directories: [] });
      await expectServed([1, 2, 3]);
    }, LIMIT_MS);
  }

  it('lets one of two restores at once begin, serves meanwhile, and keeps addresses, passwords and certificates', async () => {
    const before = await credentials();
    const answers = await Promise.all([1, 2].map(() => stack.api.post(ROUTE, order)));
    expect(answers.map(({ status }) => status).sort()).toEqual([202, 409]);
    const restore = String((await readCluster(stack, NAME)).busyWith?.operationId);
    await stepStarted(stack, restore, 'restore-data', SOON_MS);
    await stack.kill('worker');
    times.push(await write(4));
    expect(await access.claimed(await access.read())).toHaveLength(1);
    await stack.startPart('worker');
    if (IS_POSTGRESQL) {
      await stepStarted(stack, restore, 'swap-nodes', SOON_MS);
      await stack.kill('worker');
      await stack.startPart('worker');
    }
    await stack.succeeded(restore, LIMIT_MS);

    await expectServed(RESTORED);
    // The direct URL lists the nodes.
    expect({ ...((await credentials()) as object), direct: '' }).toEqual({ ...(before as object), direct: '' });
    expect(await access.claimed(await access.read())).toEqual([]);
    const cluster = await readCluster(stack, NAME);
    expect([eraOf(cluster), cluster.allowlist, cluster.aside?.nodes]).toEqual([1, ['127.0.0.0/8'], first.nodes]);
    if (IS_POSTGRESQL) expect((await onNode(stack, cluster, servingPrimaryOf(cluster), (client) => client.query('show max_connections'))).rows).toEqual([{ max_connections: '234' }]);
    for (const { address, port } of first.nodes) await expect(rowsAt(Object.assign(new URL(clientUrl(before)), { host: `${address}:${port}` }).href)).rejects.toThrow(/ECONNREFUSED|closed/);
    expect(await run(stack, `clusters show ${NAME}`)).toContain(`backups revert ${NAME}`);
  }, LIMIT_MS);

  it('is followed by a full backup, and a failover stays with the restored data', async () => {
    await expectFullBackup(1);
    times.push(await write(5));
    await write(6);
    await archiveNow();
    await run(stack, `credentials rotate ${NAME} --grace 0 --wait`);
    if (GROUP) return;
    const { nodes } = await readCluster(stack, NAME);
    await loseMachine(stack, servingPrimaryOf({ name: NAME, nodes }), 'local');
    await holdsSoon(async () => {
      const cluster = await readCluster(stack, NAME);
      expect([servingPrimaryOf(cluster).id, cluster.busyWith]).toEqual([nodes[1]?.id, undefined]);
      expect(await rowsAt(clientUrl(await credentials()))).toEqual([...RESTORED, 5, 6]);
    }, SOON_MS);
  }, LIMIT_MS);

  it('is reverted to all of the old data, with the password that was set since', async () => {
    let revert = '';
    // The watcher may be trying to repair the lost node.
    await holdsSoon(async () => void (revert = await stack.api.accepted('POST', `${ROUTE}/revert`, { confirm: NAME })), SOON_MS);
    await stack.succeeded(revert, LIMIT_MS);
    await expectServed([1, 2, 3, 4]);
    await expectFullBackup(2);
    times.push(await write(7));
    await write(8);
  }, LIMIT_MS);

  it('is neither accepted nor taken back by a repair while the endpoint routes to a node that the facts call replaced', async () => {
    const { id, aside } = await readCluster(stack, NAME);
    // The machine of the first one was lost.
    const { name, address: host = '', port = 0 } = aside?.nodes.at(-1) as ClusterNode;
    const [{ endpoint }, machine] = [wiring.ports.drivers, await localProviderOf(stack).get(endpointMachineId(id))];
    const { routing } = await endpoint.inspect(machine);
    await endpoint.route(machine, { ...routing, readWrite: { name, host, port } });
    const accept = await stack.api.accepted('POST', `${ROUTE}/accept`, { confirm: NAME });
    expect(await stack.ended(accept, LIMIT_MS)).toBe('failed');
    expect(JSON.stringify((await stack.api.get(`/operations/${accept}`)).body)).toContain('nodes-aside-serve');
    const repair = await stack.api.accepted('POST', `/clusters/${NAME}/repair`, {});
    expect(await stack.ended(repair, LIMIT_MS)).toBe('failed');
    expect(JSON.stringify((await stack.api.get(`/operations/${repair}`)).body)).toContain(`backups revert ${NAME}`);
    expect((await endpoint.inspect(machine)).routing.readWrite).toMatchObject({ host });
    await endpoint.route(machine, routing);
  }, LIMIT_MS);

  it('destroys the nodes aside when it is accepted, and has no way back then', async () => {
    const replaced = (await readCluster(stack, NAME)).aside?.nodes ?? [];
    expect(await run(stack, `backups accept ${NAME} --plan-only`)).toContain('It is backed up until');
    await stack.succeeded(await stack.api.accepted('POST', `${ROUTE}/accept`, { confirm: NAME }));
    expect(await Promise.all(replaced.map(({ id }) => leftovers(stack, id)))).toEqual(first.nodes.map(() => ({ processes: [], directories: [] })));
    expect((await stack.api.post(`${ROUTE}/revert`, { confirm: NAME })).body).toMatchObject({ code: 'nothing-aside' });
    await expectServed([1, 2, 3, 4, 7, 8]);
  }, LIMIT_MS);

  if (HAS_LOG) {
    it('leaves each time restorable as clients saw it, by three restores at once', async () => {
      await archiveNow();
      const { swaps = [] } = await readCluster(stack, NAME);
      await holdsSoon(async () => {
        const ends = (await backupsOf(stack, NAME)).restorable.map(({ to }) => Date.parse(to));
        expect(ends.slice(0, -1)).toEqual(swaps.map(({ at }) => Date.parse(at)));
        expect(ends[2]).toBeGreaterThan(Date.parse(String(times[2])));
      }, SOON_MS);
      const found = times.map(async (at, era) => {
        const name = `${NAME}-${era}`;
        await stack.succeeded(await stack.api.accepted('POST', `/clusters/${NAME}/restores`, { name, at, nodes: 1 }), LIMIT_MS);
        return rowsAt(clientUrl(await credentials(name)));
      });
      expect(await Promise.all(found)).toEqual([[1, 2, 3, 4], [1, 2, 5], [1, 2, 3, 4, 7]]);
    }, LIMIT_MS);
  }
});
