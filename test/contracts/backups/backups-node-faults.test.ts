// A node whose disk is full, and backups that do not fit its engine. Needs root, to mount a disk.
import { execFileSync } from 'node:child_process';
import { statfsSync, statSync } from 'node:fs';
import { jest } from '@jest/globals';
import type { EngineNode, ServerBackup } from '@holdfast/domain';
import { MARIADB, MysqlEngine } from '@holdfast/engines/mysql';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { RedisEngine } from '@holdfast/engines/redis';
import { outcomeOf } from '../../../activities/src/lib/backups/backup-checks.js';
import { toApplicationFailure } from '../../../activities/src/lib/calls/failures.js';
import { BackupScene } from './backups-engines.scene.js';
import { MYSQL_CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { ask } from '../engines/postgresql/engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS } from '../engines/postgresql/engine-postgresql.harness.js';
import { REDIS_CREDENTIALS } from '../engines/redis/engine-redis.harness.js';
import { request } from '../machines/machine.harness.js';
import { installWithCertificate } from '../engines/node-identity.js';

const SERVICES = { postgresql: 'postgresql', mariadb: 'mysql', valkey: 'redis' };
const ROOMY = '16g';
jest.setTimeout(300_000);

describe.each([
  ['postgresql', '18', '17', new PostgresqlEngine({ flavour: 'postgresql' }), 5432, POSTGRESQL_CREDENTIALS],
  ['mariadb', '10.11', '10.6', new MysqlEngine(MARIADB), 3306, MYSQL_CREDENTIALS],
  ['valkey', '9', '8', new RedisEngine('valkey'), 6379, REDIS_CREDENTIALS],
] as const)('a node of %s %s', (name, engineVersion, olderVersion, engine, port, credentials) => {
  const scene = new BackupScene(engine, engineVersion, [port], credentials);
  let node: EngineNode, backup: ServerBackup;
  const resize = (size: number | string): unknown => execFileSync('mount', ['-o', `remount,size=${size}`, node.machine.dataDirectory]);

  beforeAll(async () => {
    await scene.open();
    node = { machine: await scene.local.provider.create(request([port], name)), name, port, engineVersion, memoryBytes: 128 * 1024 ** 2 };
    const { uid, gid } = statSync(node.machine.dataDirectory);
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${ROOMY},uid=${uid},gid=${gid},mode=700`, 'holdfast-test', node.machine.dataDirectory]);
    await installWithCertificate(engine, node);
    await engine.startAsPrimary(node, credentials);
    backup = await scene.take(node);
    // That has ended a WAL segment. Without the next one, any write on a full disk would stop the server.
    if (name === 'postgresql') await ask(node, 'checkpoint');
  });
  afterAll(async () => {
    await engine.halt(node);
    execFileSync('umount', ['--lazy', node.machine.dataDirectory]);
    await scene.close();
  });

  it('fails a backup and a proof while its disk is full, without harm to server or backup', async () => {
    const [objects, { pid }] = [await scene.store.repository.list(''), await node.machine.serviceStatus(SERVICES[name])];
    // Other files have filled it, but for the little that a server needs to accept connections.
    execFileSync('fallocate', ['-l', '100M', `${node.machine.dataDirectory}/filler`]);
    const { blocks, bfree, bsize } = statfsSync(node.machine.dataDirectory);
    resize((blocks - bfree) * bsize + 2 ** 20);
    try {
      await expect(scene.take(node)).rejects.toThrow(/free disk space/);
      const failure = await scene.verify(node, backup).then(() => undefined, toApplicationFailure);
      expect(failure && [failure.type, outcomeOf(failure)]).toEqual(['no-room-for-backup', 'failed']);
      expect([await scene.store.repository.list(''), await engine.health(node, credentials), process.kill(Number(pid), 0)]).toMatchObject([objects, { reachable: true }, true]);
    } finally {
      resize(ROOMY);
    }
    await scene.verify(node, await scene.take(node));
  });

  it('refuses a backup of another engine, or of a newer major version', async () => {
    const fresh = await scene.installed(`${name}-new`);
    await expect(scene.restore(fresh, { ...backup, details: { engine: 'mysql 9.7' } })).rejects.toThrow('same engine and version');
    await expect(scene.restore({ ...fresh, engineVersion: olderVersion }, backup)).rejects.toMatchObject({ name: 'BackupRefused', message: expect.stringContaining(engineVersion) });
  });
});
