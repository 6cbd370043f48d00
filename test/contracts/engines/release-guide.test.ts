// The commands of docs/how-to/release-a-cluster.md for MySQL and Redis, on local machines. machines/release.ssh runs those of the other engines.
import { X509Certificate } from 'node:crypto';
import type { EngineNode, ModeDriver, ServerBackup } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { RedisEngine } from '@holdfast/engines/redis';
import { holdsSoon } from '../../support/holds-soon.js';
import { releaseCommands } from '../../support/release-page.js';
import { BackupScene } from '../backups/backups-engines.scene.js';
import { TEST_TIMEOUT_MS } from './engine.contract-context.js';
import { deploy, PATIENCE_MS, readRows, writeRows, type EngineHarness } from './engine.harness.js';
import * as mysql from './mysql/engine-mysql.harness.js';
import { identityFor } from './node-identity.js';
import * as redis from './redis/engine-redis.harness.js';

const OWNERS_PASSWORD = 'owner-secret-1';

/** `tls` is for `openssl s_client`. `marks` prints what `mark` wrote, from the restored server. */
const ENGINES = [
  {
    name: 'mysql' as const,
    version: '9.7',
    scene: new BackupScene(new MysqlEngine(MYSQL), '9.7', [mysql.PORT], mysql.MYSQL_CREDENTIALS),
    service: mysql.SERVICE,
    tls: '-starttls mysql',
    mark: (node: EngineNode) => mysql.inOneSession(node, ['CREATE TABLE app.marks (id INT PRIMARY KEY)', 'INSERT INTO app.marks VALUES (42)']),
    marks: "mysql --no-defaults -S restored/server.sock -Ne 'SELECT id FROM app.marks'",
  },
  {
    name: 'redis' as const,
    version: '8',
    scene: new BackupScene(new RedisEngine('redis'), '8', [redis.PORT], redis.REDIS_CREDENTIALS),
    service: redis.SERVICE,
    tls: '',
    mark: (node: EngineNode) => redis.ask(node, ['SET', 'marks', '42']),
    marks: 'redis-cli -e -s restored/server.sock GET marks',
  },
];

describe.each(ENGINES)('a released cluster of $name', ({ name, version, scene, service, tls, mark, marks }) => {
  const driver = ENGINE_DRIVERS[name]?.find(({ topology }) => topology === 'primary-replica') as ModeDriver;
  const page = (heading: string): string => releaseCommands(name, heading);
  let harness: EngineHarness, primary: EngineNode, replicas: readonly EngineNode[], backup: ServerBackup;

  const on = async ({ machine, port }: EngineNode, script: string): Promise<string> => {
    const folders = [await machine.ensureSoftware(name, version), await machine.ensureSoftware('age', 'any')].map(({ binDirectory }) => binDirectory);
    const env = { PATH: [...folders, '/usr/bin', '/bin'].join(':'), PASSWORD: OWNERS_PASSWORD, ADDRESS: machine.address, PORT: String(port) };
    return (await machine.run({ argv: ['bash', '-eo', 'pipefail', '-c', script], env, timeoutMs: PATIENCE_MS })).stdout.trim();
  };

  /** A local machine's commands already run in its folder and as its account, so the page's first three lines do not apply. */
  const asOwner = (node: EngineNode, script: string): Promise<string> => {
    const functions = page('Connect as the superuser').split('\n').slice(3).join('\n');
    return on(node, `own() { "$@"; }\n${functions}\n${script}`);
  };

  beforeAll(async () => {
    await scene.open();
    const create = async (node: string) => (await scene.installed(node)).machine;
    harness =
      name === 'mysql' ? mysql.mysqlHarness(name, version, create, () => scene.close()) : redis.redisHarness(name, version, create, () => scene.close());
    ({ primary, replicas } = await deploy(harness, `guide-${name}`, 2));
    await mark(primary);
    backup = await scene.take(primary);
    const [ours, members] = [harness.credentials, [primary, ...replicas]];
    const theirs = { ...ours, superuser: { ...ours.superuser, password: OWNERS_PASSWORD }, replication: { ...ours.replication, password: 'owner-secret-2' } };
    for (const node of members) await driver.handOver?.apply({ ...node, members }, ours, theirs);
  }, TEST_TIMEOUT_MS);
  afterAll(() => scene.close(), TEST_TIMEOUT_MS);

  it(
    'reloads a renewed certificate on every node',
    async () => {
      for (const node of [primary, ...replicas]) {
        const { key, certificate } = await identityFor(node);
        await node.machine.writeFile('server.pem', `${key}\n${certificate}`, { mode: 0o600 });
        await asOwner(node, `systemctl() { false; }\n${page('Reload')}`);
        const shown = await on(node, `(openssl s_client ${tls} -connect $ADDRESS:$PORT < /dev/null || true) | openssl x509`);
        expect(new X509Certificate(shown).serialNumber).toBe(new X509Certificate(certificate).serialNumber);
      }
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'is failed over by hand, and keeps the new roles over a crash',
    async () => {
      const [promoted, follower] = replicas as [EngineNode, EngineNode];
      await writeRows(harness, primary, [4]);
      for (const node of replicas) await holdsSoon(async () => expect(await readRows(harness, node)).toContain(4), PATIENCE_MS);
      await primary.machine.stopService(service, { timeoutMs: PATIENCE_MS, killAfterTimeout: true });
      for (const node of replicas) expect(await asOwner(node, page('Find the most advanced replica'))).toMatch(/\d/);
      await asOwner(promoted, page('Promote it'));
      await asOwner(follower, `NEW=${promoted.machine.address}\n${page('Repoint the other replicas')}`);
      await writeRows(harness, promoted, [5]);
      await holdsSoon(async () => expect(await readRows(harness, follower)).toContain(5), PATIENCE_MS);

      for (const { machine } of replicas) {
        const { pid } = await machine.serviceStatus(service);
        process.kill(Number(pid), 'SIGKILL');
        await holdsSoon(async () => expect([pid, undefined]).not.toContain((await machine.serviceStatus(service)).pid));
      }
      await holdsSoon(() => writeRows(harness, promoted, [6]), PATIENCE_MS);
      await holdsSoon(async () => expect(await readRows(harness, follower)).toEqual([1, 2, 3, 4, 5, 6]), PATIENCE_MS);
      await expect(writeRows(harness, follower, [7])).rejects.toThrow(/read.?only/i);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'has a backup that standard tools restore',
    async () => {
      await primary.machine.writeFile('backup.key', scene.store.access.key, { mode: 0o600 });
      const script = [
        `mkdir work; cd work; cp ../backup.key .; ln -s ${scene.store.folder} repository; OBJECT=${String(backup.objects[0]?.name)}`,
        page('Restore a backup with standard tools'),
        "server=$!; trap 'kill $server; wait; cat server.log >&2' EXIT",
        `until ${marks}; do kill -0 $server; sleep 0.2; done`,
      ];
      expect(await on(primary, script.join('\n'))).toBe('42');
    },
    TEST_TIMEOUT_MS,
  );
});
