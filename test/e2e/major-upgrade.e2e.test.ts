import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { eraOf, readBackups, servingPrimaryOf, type Backup, type ExistingCluster } from '@holdfast/domain';
import { provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { runCommandLine } from '../support/command-line.js';
import { holdsSoon } from '../support/holds-soon.js';
import { SOON_MS, UPGRADE_LIMIT_MS, UPGRADE_VERSIONS, UpgradeScene } from '../support/major-upgrade-scene.js';
import { clusterIsAsFactsSay } from '../support/mode-truth.js';
import { queryOnce, underPooledClients } from '../support/pooled-clients.js';
import { askerOf } from '../support/servers/index.js';
import { onServer as onMysql } from '../support/servers/mysql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster, targetOf } from '../support/truth.js';
import { stopWriters } from '../support/write-through-endpoint.js';

/** One engine. */
const ENGINE = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const [OLD = '', NEW = ''] = UPGRADE_VERSIONS[ENGINE] ?? [];
const IS_POSTGRESQL = ENGINE === 'postgresql';
const IS_REDIS = ['valkey', 'redis'].includes(ENGINE);
const NAME = `major-${ENGINE}`;
jest.setTimeout(UPGRADE_LIMIT_MS);

let stack: TestStack;
let scene: UpgradeScene;
let first: ExistingCluster;
let oldBackupId: string;

const urlOf = async (address: 'readWrite' | 'pooled' = 'readWrite', name = NAME): Promise<string> =>
  clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body, address);
const backups = async (): Promise<readonly Backup[]> => (await readBackups(stack.store, first.id)).backups;
const write = async (url: string, id: number): Promise<void> => {
  const rows = await askerOf(ENGINE).connect(url, 'kept');
  await (id === 1 ? rows.prepare() : Promise.resolve()).then(() => rows.write(id)).finally(() => rows.close());
};
const rowsOf = async (name: string): Promise<number[]> => {
  const rows = await askerOf(ENGINE).connect(await urlOf('readWrite', name), 'kept');
  return (await rows.idsFrom(1).finally(() => rows.close())).map(Number).sort();
};

/** Asks the primary of a MySQL or Redis family for the parameter that was set before the upgrade. */
const expectParameter = async (): Promise<void> => {
  const cluster = await scene.cluster();
  const target = await targetOf(stack, cluster, servingPrimaryOf(cluster));
  if (IS_REDIS) expect(await onRedisServer(target, (ask) => ask('CONFIG', 'GET', 'maxmemory-policy'))).toContain('volatile-ttl');
  else expect((await onMysql(target, (connection) => connection.query("show global variables like 'max_connections'")))[0]).toMatchObject([{ Value: '234' }]);
};

/** Switches under a writer and pooled clients. The former primary refuses writes afterwards. */
const expectSwitch = async (verb: 'upgrade' | 'roll-back', version: string): Promise<void> => {
  const [url, former] = [await urlOf(), servingPrimaryOf(await scene.cluster())];
  await scene.losesNothing(async () => {
    if (!IS_POSTGRESQL) return scene.run(verb).then(expectParameter);
    expect(await underPooledClients(await urlOf('pooled'), () => scene.run(verb))).toMatchObject({ errors: [], missingCount: 0 });
    const asked = "select current_setting('server_version_num')::int / 10000 as major, current_setting('max_connections') as connections";
    expect(await queryOnce(url, asked)).toEqual([{ major: Number(version), connections: version === NEW ? '234' : expect.any(String) }]);
  });
  expect((await scene.cluster()).version).toBe(version);
  await expect(write(Object.assign(new URL(url), { host: `${former.address}:${former.port}` }).href, 9)).rejects.toThrow();
};

beforeAll(async () => {
  stack = await TestStack.start();
  scene = new UpgradeScene(stack, NAME, NEW);
  await stack.deploy(NAME, { engine: ENGINE, version: OLD, nodes: 2, replication: 'sync', preview: true, supportLevel: 3, allow: ['127.0.0.0/8'] });
  if (IS_POSTGRESQL) {
    // The new nodes must restart for the first parameter, which the old ones have not. The new version lacks the second.
    for (const line of [`enable-pool ${NAME}`, `configure ${NAME} --set max_connections=234 --unset old_snapshot_threshold`])
      await run(stack, `clusters ${line} --wait`);
  } else await run(stack, `clusters configure ${NAME} --set ${IS_REDIS ? 'maxmemory-policy=volatile-ttl' : 'max_connections=234'} --wait`);
  first = await scene.cluster();
  await write(await urlOf(), 1);
  await run(stack, `backups configure ${NAME} local`);
  oldBackupId = String((await provenBackups(stack, NAME, 1)).items[0]?.id);
});
afterEach(stopWriters);
afterAll(() => stack.stop());

describe(`a live upgrade of ${ENGINE} from ${OLD} to ${NEW}`, () => {
  it.each([
    ['', 'Give --version'],
    ['--roll-back --finish', '--finish cannot be used with --roll-back'],
    [`--finish --version ${NEW}`, '--version cannot be used with --finish'],
    ['--roll-back', 'no unfinished live upgrade'],
    [`--version ${OLD}`, 'already runs'],
  ])('refuses the options "%s"', async (options, why) => {
    const { err } = await runCommandLine(stack.env, ...`clusters upgrade ${NAME} --confirm ${NAME} ${options}`.trim().split(' '));
    expect(err).toContain(why);
  });

  it('keeps the address, the users and every write, and shows that the old nodes follow', async () => {
    await expectSwitch('upgrade', NEW);
    await write(await urlOf(), 2);
    await holdsSoon(async () => expect(await scene.view()).toMatchObject({ phase: 'following', canRollBack: true, replication: {} }), SOON_MS);
    expect(await run(stack, `clusters show ${NAME}`)).toContain(`clusters upgrade ${NAME} --roll-back`);
    expect((await stack.api.post(`/clusters/${NAME}/restore-in-place/accept`, { confirm: NAME })).body).toMatchObject({ code: 'upgrade-not-finished' });
  });

  it('is rolled back with the writes made since, and switches again without a new copy', async () => {
    await expectSwitch('roll-back', OLD);
    await write(await urlOf(), 3);
    await expectSwitch('upgrade', NEW);
    expect([await rowsOf(NAME), (await scene.cluster()).nodesEverReserved]).toEqual([[1, 2, 3], 4]);
  });

  it('leaves an ordinary cluster with a full backup when it is finished', async () => {
    await scene.losesNothing(() => run(stack, `clusters upgrade ${NAME} --finish --confirm ${NAME} --wait`));
    expect(await scene.view()).toBeUndefined();
    for (const { id } of first.nodes) expect(await leftovers(stack, id)).toEqual({ processes: [], directories: [] });
    await clusterIsAsFactsSay(stack, NAME);
    const era = eraOf(await scene.cluster());
    await holdsSoon(async () => expect((await backups()).at(-1)).toMatchObject({ era, shape: { version: NEW }, proof: { outcome: 'proven' } }), SOON_MS);
  });

  it('verifies and restores an earlier backup with its own version', async () => {
    expect((await scene.cluster()).version).toBe(NEW);
    await holdsSoon(async () => {
      const told = await run(stack, `backups verify ${NAME} --backup ${oldBackupId} --wait`);
      expect(told.includes('was not repeated')).toBe(!IS_POSTGRESQL);
    }, SOON_MS);
    await run(stack, `backups restore ${NAME} --backup ${oldBackupId} --name ${NAME}-old --nodes 1 --wait`);
    expect([(await readCluster(stack, `${NAME}-old`)).version, await rowsOf(`${NAME}-old`)]).toEqual([OLD, [1]]);
    if (!IS_POSTGRESQL) return;
    await run(stack, `backups in-place ${NAME} --backup ${oldBackupId} --confirm ${NAME} --wait`);
    expect([(await scene.cluster()).version, await rowsOf(NAME)]).toEqual([OLD, [1]]);
    await run(stack, `backups revert ${NAME} --confirm ${NAME} --wait`);
    expect([(await scene.cluster()).version, await rowsOf(NAME)]).toEqual([NEW, [1, 2, 3]]);
  });
});
