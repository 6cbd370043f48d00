// A standby follows its source through changes and failures, and the two switch sites. The tests build on each other.
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { primaryOf, replicasOf, type ClusterNode } from '@holdfast/domain';
import { startWriter, type RowConnection } from '../../services/cli/src/demo/write-gap.js';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { familyOf } from '../support/family-of.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { askerOf } from '../support/servers/index.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const ENGINE = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const IS_SQL = familyOf(ENGINE) !== 'redis';
const PARAMETER = { postgresql: 'work_mem=9MB', mysql: 'wait_timeout=999', redis: 'timeout=999' }[familyOf(ENGINE) as string];
/** Long enough for a repair that copies two MySQL nodes on a busy machine. */
const SOON_MS = 180_000;
jest.setTimeout(600_000);

let stack: TestStack;
const { connect } = askerOf(ENGINE);

const urlOf = async (name: string) => clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body);
const on = async <T>(name: string, work: (rows: RowConnection) => Promise<T>): Promise<T> => {
  const rows = await connect(await urlOf(name), 'sites');
  return work(rows).finally(() => rows.close());
};
const idsOn = async (name: string) => (await on(name, (rows) => rows.idsFrom(1))).map(Number);
const arrives = async (id: number, from: string, to: string) => {
  await on(from, (rows) => rows.write(id));
  await holdsSoon(async () => expect(await idsOn(to)).toContain(id), SOON_MS);
};
/** Healthy, and up to date with its source's settings. */
const settled = (...names: string[]) =>
  holdsSoon(async () => {
    for (const name of names) {
      const [{ health, operation }, { standby, passwordRotation }] = [(await stack.api.get(`/clusters/${name}`)).body, await readCluster(stack, name)];
      const unsettled = { operation, former: standby?.former, isRotating: passwordRotation?.isUnfinished };
      expect({ name, health, ...unsettled }).toEqual({ name, health: { state: 'healthy' } });
    }
  }, SOON_MS);
/** The watcher may be repairing the cluster. */
const whenFree = async (line: string) => {
  let output = '';
  await holdsSoon(async () => {
    const { exitCode, stdout, stderr } = await stack.cli(...line.split(' '));
    expect(stderr).not.toContain('is busy with');
    output = `exit ${exitCode} ${stdout}${stderr}`;
  }, SOON_MS);
  return output;
};
const succeeds = async (line: string) => expect(await whenFree(`${line} --wait`)).toMatch(/^exit 0/);
const refusal = async (path: string, body: object, method = 'POST') => (await stack.api.request(method, `/clusters/${path}`, body)).body['code'];

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy('east', { engine: ENGINE, version: undefined, nodes: 3, replication: IS_SQL ? 'sync' : 'async' });
  await on('east', (rows) => rows.prepare().then(() => rows.write(1)));
});
afterAll(() => stack?.stop());

it('refuses a standby of itself, or of another version', async () => {
  expect(await refusal('east/standbys', { name: 'east' })).toBe('standby-of-itself');
  expect(await refusal('east/standbys', { name: 'west', version: '1' })).toBe('standby-of-another-version');
});

it('creates a standby that serves reads with the source’s password, and refuses writes', async () => {
  await succeeds('standbys create east --name west --nodes 2');
  await arrives(2, 'east', 'west');
  await expect(on('west', (rows) => rows.write(99))).rejects.toThrow();
  expect(await whenFree('nodes list west')).toContain('first replica');
  expect(new URL(await urlOf('west')).password).toBe(new URL(await urlOf('east')).password);
  await settled('east', 'west');
});

it('refuses what would end the log that it follows, and what only its source may do', async () => {
  expect(await refusal('east', { confirm: 'east', noBackup: true }, 'DELETE')).toBe('has-standby');
  expect(await refusal('west/standbys', { name: 'north' })).toBe('cluster-is-standby');
  expect(await refusal('west/fail-over', { confirm: 'west' })).toBe('cluster-is-standby');
  expect(await refusal('east/standby/switch', { confirm: 'east' })).toBe('not-a-standby');
  await holdsSoon(async () => expect(await whenFree('standbys switch west --force --plan-only')).toContain('source-serves'), SOON_MS);
});

it('follows a failover of its source', async () => {
  const lost = primaryOf(await readCluster(stack, 'east')) as ClusterNode;
  await loseMachine(stack, lost, 'local');
  await holdsSoon(() => arrives(3, 'east', 'west'), SOON_MS);
  await succeeds(`nodes remove ${lost.name} --lost --confirm ${lost.name}`);
  await settled('east', 'west');
});

it('follows new passwords, parameters and a new CA', async () => {
  await succeeds('credentials rotate east --grace 0');
  await succeeds(`clusters configure east --set ${PARAMETER}`);
  await succeeds('clusters rotate-passwords east');
  await succeeds('clusters rotate-ca east');
  await succeeds('clusters retire-ca east --confirm east');
  const { parameters, authority } = await readCluster(stack, 'east');
  await holdsSoon(async () => expect(await readCluster(stack, 'west')).toMatchObject({ parameters, authority }), SOON_MS);
  await settled('west');
  // The link is made anew, with the new password and CA.
  await succeeds(`nodes reboot ${primaryOf(await readCluster(stack, 'west'))?.name}`);
  await arrives(4, 'east', 'west');
  expect(new URL(await urlOf('west')).password).toBe(new URL(await urlOf('east')).password);
  await settled('east', 'west');
});

it('switches there and back under a client that knows both sites, and loses nothing', async () => {
  const urls = [await urlOf('east'), await urlOf('west')];
  let tries = 0;
  const writer = await startWriter({ url: () => urls[tries++ % 2] as string, connect, intervalMs: 20 });
  for (const [to, from] of [['west', 'east'] as const, ['east', 'west'] as const]) {
    await succeeds(`standbys switch ${to} --confirm ${to}`);
    await writer.nextAcknowledged(SOON_MS);
    await settled(to, from);
    await arrives(to === 'west' ? 5 : 6, to, from);
    const [source, standby] = [await readCluster(stack, to), await readCluster(stack, from)];
    expect([source.replication, standby.standby?.sourceName, standby.nodes.some(({ kept }) => kept)]).toEqual([IS_SQL ? 'sync' : 'async', to, false]);
  }
  expect((await writer.stop()).missingIds).toEqual([]);
});

if (IS_SQL) {
  it('stops a delayed standby just before a mistake, and detaches it there', async () => {
    await succeeds('standbys create east --name late --nodes 1 --delay 1h');
    // It then still follows the former primary, and PostgreSQL does not connect again before its delay has passed.
    await on('east', (rows) => rows.write(70));
    const [replica] = replicasOf(await readCluster(stack, 'east'));
    await succeeds(`nodes promote ${replica?.name} --confirm ${replica?.name}`);
    await holdsSoon(() => on('east', (rows) => rows.write(7)), SOON_MS);
    await sleep(1_100);
    const stopAt = new Date(Math.floor(Date.now() / 1000) * 1000).toISOString();
    await on('east', (rows) => rows.write(8));
    expect(await idsOn('late')).not.toContain(7);
    expect(await refusal('late/standby/switch', { confirm: 'late' })).toBe('standby-delayed');
    await succeeds(`standbys configure late --stop-at ${stopAt}`);
    await holdsSoon(async () => expect(await idsOn('late')).toContain(7), SOON_MS);
    await succeeds('standbys detach late --confirm late');
    await on('late', (rows) => rows.write(100));
    const kept = await idsOn('late');
    expect([7, 8, 70, 100].filter((id) => kept.includes(id))).toEqual([7, 70, 100]);
    expect((await readCluster(stack, 'east')).standbys?.map(({ name }) => name)).toEqual(['west']);
    await succeeds('clusters delete late --no-backup --confirm late');
  });
}

it('states the loss of a forced switch, fences the old site, and preserves what only that has', async () => {
  await succeeds('clusters stop west --confirm west');
  await on('east', (rows) => rows.write(9));
  const writtenAt = new Date().toISOString();
  await succeeds('clusters stop east --confirm east');
  await succeeds('clusters start west');
  const plan = await run(stack, 'standbys switch west --force --plan-only');
  const [, stated = ''] = /acknowledged after\s+(\S+Z)/.exec(plan) ?? [];
  expect(plan).toMatch(/acknowledged after|unknown number/);
  expect(stated < writtenAt).toBe(true);
  await succeeds('standbys switch west --force --confirm west');
  await succeeds('clusters start east');
  await settled('west', 'east');
  await arrives(10, 'west', 'east');
  expect([await idsOn('west'), await idsOn('east')].map((ids) => ids.includes(9))).toEqual([false, false]);
  const east = await readCluster(stack, 'east');
  expect([primaryOf(east), ...replicasOf(east)].map((node) => node?.kept?.contents)).toEqual(['data', 'data']);
});

it('deletes the standby, and then its source', async () => {
  await succeeds('clusters delete east --confirm east');
  expect((await readCluster(stack, 'west')).standbys).toBeUndefined();
  await succeeds('clusters delete west --no-backup --confirm west');
});
