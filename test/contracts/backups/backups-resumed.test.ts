// Work on backups whose worker loses its connection after each new thing that it does. HOLDFAST_TEST_RESUMED chooses the server.
import { readdirSync } from 'node:fs';
import { relative } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import {
  type BackupJob,
  type Command,
  type EngineNode,
  MachineUnreachable,
  type RestoreJob,
  type ServerBackup,
  type StoredObject,
  WorkerStopping,
} from '@holdfast/domain';
import { MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { RedisEngine } from '@holdfast/engines/redis';
import { verifyOrReadBack } from '../../../activities/src/lib/backups/backup-checks.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { BUCKET, startS3 } from '../../support/s3-server.js';
import { BackupScene } from './backups-engines.scene.js';
import { ask as askMysql, MYSQL_CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { ask as askPostgresql, withDisk } from '../engines/postgresql/engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS } from '../engines/postgresql/engine-postgresql.harness.js';
import { ask as askRedis, REDIS_CREDENTIALS } from '../engines/redis/engine-redis.harness.js';
import { never } from '../engines/engine.harness.js';
import { behindRelay } from '../repositories/repositories.broken-downloads.js';
import { filesIn } from '../repositories/repositories.harness.js';

const ofSql = (ask: (node: EngineNode, sql: string) => Promise<readonly unknown[]>, table: string) => ({
  write: async (node: EngineNode, id: number): Promise<void> => {
    for (const sql of [`create table if not exists ${table} (id int primary key)`, `insert into ${table} values (${id})`]) await ask(node, sql);
  },
  count: async (node: EngineNode): Promise<number> => (await ask(node, `select id from ${table}`)).length,
});
const ofMysql = { port: 3306, credentials: MYSQL_CREDENTIALS, ...ofSql(askMysql, 'app.noted') };
const SERVERS = {
  postgresql: {
    engine: new PostgresqlEngine({ flavour: 'postgresql' }),
    version: '18',
    port: 5432,
    credentials: POSTGRESQL_CREDENTIALS,
    ...ofSql(askPostgresql, 'noted'),
  },
  mariadb: { engine: new MysqlEngine(MARIADB), version: '10.11', ...ofMysql },
  mysql: { engine: new MysqlEngine(MYSQL), version: '9.7', ...ofMysql },
  valkey: {
    ...{ engine: new RedisEngine('valkey'), version: '9', port: 6379, credentials: REDIS_CREDENTIALS },
    write: (node: EngineNode, id: number): Promise<unknown> => askRedis(node, ['SADD', 'noted', String(id)]),
    count: async (node: EngineNode): Promise<number> => Number(await askRedis(node, ['SCARD', 'noted'])),
  },
};
const { engine, version, port, credentials, write, count } = SERVERS[(process.env['HOLDFAST_TEST_RESUMED'] ?? 'postgresql') as keyof typeof SERVERS];
const { backups } = engine;
const scene = new BackupScene(engine, version, [port], credentials);
const CHANGES: readonly unknown[] = ['exec', 'run', 'writeFile', 'removePath', 'ensureService', 'stopService', 'removeService'];
/** Longer than the few tries that a replay makes by itself. */
const OUTAGE_MS = 50_000;
const GENERAL_LOG_CLONES = "select count(*) as n from mysql.general_log where argument like 'CLONE LOCAL%'";
let source: EngineNode, backup: ServerBackup, until: Pick<RestoreJob, 'at'>;

jest.setTimeout(600_000);

/** The same for a call that a later attempt repeats. */
const signatureOf = (method: string, subject: string | (Command & { name?: string })): string =>
  typeof subject === 'string'
    ? `${method} ${subject}`
    : `${method} ${subject.name ?? subject.argv.join(' ')} ${typeof subject.stdin === 'string' ? subject.stdin.replaceAll(/'[^']*'/g, '') : ''}`;

/** Repeats the work until it ends. In each attempt the machine becomes unreachable after the first call that no earlier attempt has made. */
const despiteInterruptions = async <T>(node: EngineNode, work: (job: BackupJob, attempt: number) => Promise<T>): Promise<T> => {
  const seen = new Set<string>();
  const starts: string[] = [];
  for (let attempt = 1; ; attempt += 1) {
    let [isArmed, isCut] = [false, false];
    const machine = new Proxy(node.machine, {
      get: (target, method): unknown => {
        const member: unknown = Reflect.get(target, method);
        if (typeof member !== 'function') return member;
        if (!isArmed || !CHANGES.includes(method)) return member.bind(target);
        return async (...args: [string | Command]): Promise<unknown> => {
          if (isCut) throw new MachineUnreachable('The connection is lost.');
          const signature = signatureOf(String(method), args[0]);
          if (/^writeFile \S+identity.json|cat > order/.test(signature)) starts.push(signature);
          isCut = !seen.has(signature);
          seen.add(signature);
          return member.apply(target, args) as unknown;
        };
      },
    });
    const job = { ...(await scene.job({ ...node, machine })), key: 'the step' };
    isArmed = true;
    try {
      const result = await work(job, attempt);
      expect(attempt).toBeGreaterThan(10);
      // The folder was begun once, and so was each job.
      expect(starts.length).toBeGreaterThan(1);
      expect(starts).toEqual([...new Set(starts)]);
      expect(leftovers(node)).toEqual([]);
      return result;
    } catch (error) {
      if (!(error instanceof MachineUnreachable)) throw error;
    }
  }
};

const leftovers = ({ machine }: EngineNode): string[] =>
  readdirSync(machine.dataDirectory).filter((name) => /^(?:backup-workspace|backup-read-back|pgbackup|pgsandbox)/.test(name));

/** Begins a backup whose upload waits for the file `go`, and stops the worker. */
const abandonedBackup = async (key: string): Promise<void> => {
  const [job, worker] = [await scene.job(source), new AbortController()];
  const put: BackupJob['repository']['put'] = (name, producer, options) => {
    const script = `touch "$0/begun"; until [ -e "$0/go" ]; do sleep 0.1; done; exec "$@"`;
    return job.repository.put(name, { ...producer, argv: ['sh', '-c', script, source.machine.dataDirectory, ...producer.argv] }, options);
  };
  for (const file of ['begun', 'go']) await source.machine.removePath(file);
  const taking = Promise.allSettled([backups.take({ ...job, repository: { ...job.repository, put }, prefix: `${key}/`, key, signal: worker.signal })]);
  await holdsSoon(async () => expect(await source.machine.fileExists('begun')).toBe(true), 120_000);
  worker.abort(new WorkerStopping());
  expect(await taking).toMatchObject([{ status: 'rejected' }]);
};

beforeAll(async () => {
  await scene.open();
  source = await scene.installed('source');
  await engine.startAsPrimary(source, credentials);
  await backups.log?.start(source, credentials, (await scene.job(source)).repository);
  await write(source, 1);
});
afterAll(() => scene.close());

it('takes a backup once, however often it is interrupted', async () => {
  backup = await despiteInterruptions(source, (job, attempt) => backups.take({ ...job, prefix: `base/${attempt}/` }));
  expect(await scene.store.repository.list('base/')).toEqual(backup.objects.map(({ name }) => name).sort());
  for (const id of [2, 3]) {
    await write(source, id);
    await backups.log?.flush(source, credentials, never());
  }
  until = backups.log ? { at: backups.log.restorableUntil(backup, await scene.store.repository.list('log/')) } : {};
});

it('proves it once', async () => {
  expect(await despiteInterruptions(source, (job) => backups.verify({ ...job, chain: [backup], ...until }))).toMatch(/rows were read|replayed: [1-9]|Keys: 1/);
});

it('restores it and replays the log once', async () => {
  const node = await scene.installed('restored');
  await despiteInterruptions(node, (job) => backups.restore({ ...job, chain: [backup], ...until }));
  await engine.startAsPrimary(node, credentials);
  expect(await count(node)).toBe(backups.log ? 3 : 1);
  await scene.remove(node);
});

if (backups.inspection) {
  const { inspection } = backups;

  it('makes the copy for an inspection once', async () => {
    const order = { chain: [backup] as const, at: String(until.at), port: port + 1_000, forMs: 3_600_000 };
    expect(await despiteInterruptions(source, (job) => inspection.show({ ...job, ...order }))).toMatchObject({ source: 'repository' });
    expect(await count({ ...source, port: order.port })).toBe(3);
    await inspection.end(source);
  });

  it('replays the log although the bucket is away when it is needed', async () => {
    const { repositories, access, folder } = scene.store;
    const s3 = await startS3();
    const { relay, access: far } = await behindRelay({ ...access, location: s3.location, login: s3.login });
    try {
      for (const [path, Body] of filesIn(folder)) {
        await s3.client.send(new PutObjectCommand({ Bucket: BUCKET, Key: `holdfast/${access.clusterId}/${relative(folder, path)}`, Body }));
      }
      const attached = await repositories.open(far).attach(source.machine);
      let outage: Promise<unknown> | undefined;
      const get: BackupJob['repository']['get'] = async (...args) => {
        await attached.get(...args);
        outage = relay.failWhen(() => true).then(() => delay(OUTAGE_MS).then(() => relay.recover()));
      };
      const job = { ...(await scene.job(source)), repository: { ...attached, put: attached.put.bind(attached), get } };
      expect(await backups.verify({ ...job, chain: [backup], ...until })).toMatch(/recovered to|replayed: [1-9]/);
      await outage;
    } finally {
      await Promise.all([relay.close(), s3.stop()]);
    }
  });

  it('reads a last backup back once where no sandbox fits', async () => {
    const [job, worker] = [await scene.job(withDisk(source, { memoryAvailableBytes: 1 })), new AbortController()];
    const script = 'echo "$0" >> reads; until [ -e read-on ]; do sleep 0.1; done; exec "$@"';
    const get: BackupJob['repository']['get'] = (object, { argv }, options) =>
      job.repository.get(object, { argv: ['sh', '-c', script, object.name, ...argv] }, options);
    const finished = new Map<string, unknown>();
    const once = async <T>(label: string, step: () => Promise<T>): Promise<T> =>
      (finished.has(label) ? finished : finished.set(label, await step())).get(label) as T;
    const readBack = (signal: AbortSignal): Promise<unknown> =>
      verifyOrReadBack(backups, { ...job, repository: { ...job.repository, get }, chain: [backup], key: 'last', signal }, once);
    const first = Promise.allSettled([readBack(worker.signal)]);
    await holdsSoon(async () => expect(await source.machine.fileExists('reads')).toBe(true), 120_000);
    worker.abort(new WorkerStopping());
    expect(await first).toMatchObject([{ status: 'rejected' }]);
    await source.machine.writeFile('read-on', '');
    expect(await readBack(never())).toBeUndefined();
    expect(await source.machine.readFile('reads')).toBe(backup.objects.map(({ name }) => `${name}\n`).join(''));
    expect(leftovers(source)).toEqual([]);
  });
}

it('finishes a backup without a worker, and dates it by its own end', async () => {
  await abandonedBackup('alone');
  await source.machine.writeFile('go', '');
  await holdsSoon(async () => expect(await scene.store.repository.list('alone/')).toHaveLength(1), 120_000);
  const storedAt = Date.now();
  await holdsSoon(async () => expect(Date.now()).toBeGreaterThan(storedAt + 6_000));
  const taken = await backups.take({ ...(await scene.job(source)), prefix: 'later/', key: 'alone' });
  expect(await scene.store.repository.list('later/')).toEqual([]);
  expect(Date.parse(taken.consistentAt)).toBeLessThan(storedAt + 5_500);
});

if (process.env['HOLDFAST_TEST_RESUMED'] === 'mysql')
  it('clones once although a table outside InnoDB must be locked meanwhile', async () => {
    for (const sql of ['create table app.plain (id int) engine = MyISAM', 'insert into app.plain values (1)']) await askMysql(source, sql);
    const clones = async (): Promise<number> => Number((await askMysql(source, GENERAL_LOG_CLONES))[0]?.['n']);
    await askMysql(source, "set global log_output = 'TABLE', global general_log = 1");
    const [job, worker] = [await scene.job(source), new AbortController()];
    const take = (signal: AbortSignal): Promise<ServerBackup> => backups.take({ ...job, prefix: 'plain/', key: 'plain', signal });
    const first = Promise.allSettled([take(worker.signal)]);
    await holdsSoon(async () => expect(await clones()).toBe(1), 120_000);
    worker.abort(new WorkerStopping());
    expect(await first).toMatchObject([{ status: 'rejected' }]);
    // It waits for the lock, which ends without a worker.
    await askMysql(source, 'insert into app.plain values (2)');
    const taken = await take(never());
    expect(await clones()).toBe(1);
    const rows = 'tar -xOf - ./other-engines.tar | tar -xOf - ./app/plain.MYD | wc -c | grep -qx 7';
    await job.repository.get(taken.objects[0] as StoredObject, { argv: ['sh', '-c', rows] }, job);
  });

it('ends an abandoned backup for an undo, and for another backup', async () => {
  await abandonedBackup('undone');
  await backups.cleanUp(source);
  expect(leftovers(source)).toEqual([]);
  await abandonedBackup('replaced');
  await scene.take(source);
  expect(leftovers(source)).toEqual([]);
  const { stdout } = await source.machine.exec({
    argv: ['sh', '-c', 'grep -lsa "$PWD" $(grep -lsa "/beg[u]n" /proc/[0-9]*/cmdline) /dev/null'],
    timeoutMs: 30_000,
  });
  expect(stdout).toBe('');
});
