import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { MigrationJob, Migrator, Precheck, Side } from '@holdfast/domain';
import { connectRedis, MIGRATION_RIGHTS } from '../../support/foreign-redis.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { type Ask, writeEverything } from '../../support/redis-writes.js';
import { ask } from '../engines/redis/engine-redis.harness.js';
import { cancel, nextJob, quietly, type RedisMigrationHarness, redisMigrationHarness, TEST_MS } from './migration-redis.harness.js';
import { handOverSteps, newJob } from './migration.contract.js';

/** HOLDFAST_TEST_MIGRATE_REDIS names one source and cluster, such as `valkey-8 valkey-9`. */
const PAIRS = process.env['HOLDFAST_TEST_MIGRATE_REDIS']?.split(',') ?? ['redis-7 valkey-9', 'redis-7 redis-8', 'redis-8 redis-8', 'valkey-9 valkey-9'];

/** Writes that are for administrators or for shards, or that take a payload which `RESTORE` stands for. */
const NOT_TRIED = ['cluster|flushslot', 'function|restore', 'migrate', 'pfdebug', 'restore', 'restore-asking', 'sflush'];

describe.each(PAIRS)('a migration of %s', (pair) => {
  const [from = '', to = ''] = pair.split(' ');
  let harness: RedisMigrationHarness;
  let job: MigrationJob;
  let migrator: Migrator;
  let known: string[];
  const onSource = (line: string): Promise<unknown> => harness.foreign.run(line.split(' '));
  const asClientOf = async <T>(side: Side, work: (send: Ask) => Promise<T>): Promise<T> => {
    const client = await connectRedis(side === 'source' ? harness.foreign.shop : harness.shopOn(job.target));
    return work(client.ask).finally(client.close);
  };
  const expectEqualSides = async (writer: Side, of = job): Promise<void> =>
    expect(await migrator.compare(of, writer, quietly)).toMatchObject({ tables: 5, differences: [] });
  const checkOf = async (id: string, source = job.source): Promise<Precheck | undefined> =>
    (await migrator.validate({ ...job, source }, 'live')).checks.find((check) => check.id === id);

  beforeAll(async () => {
    harness = await redisMigrationHarness(from, to);
    ({ migrator } = harness);
    job = await newJob(harness, 'all', 0);
    const own = (await ask(job.target, ['COMMAND', 'LIST'])) as string[];
    known = ((await onSource('COMMAND LIST')) as string[]).filter((name) => own.includes(name));
  }, TEST_MS);
  afterAll(async () => {
    await harness.nodes.destroy();
    await harness.foreign.destroy();
  }, TEST_MS);

  it('names the settings that differ, and how to set them', async () => {
    expect(await checkOf('settings')).toMatchObject({ level: 'green' });
    await onSource('CONFIG SET notify-keyspace-events Ex timeout 3000 proto-max-bulk-len 1gb');
    expect(await checkOf('settings')).toMatchObject({
      level: 'amber',
      objects: ['notify-keyspace-events: xE, here (empty)', 'timeout: 3000, here 0', 'proto-max-bulk-len: 1073741824, here 536870912'],
      fix: expect.stringMatching(/--set notify-keyspace-events=xE --set timeout=3000\n.*cannot be changed: proto-max-bulk-len/),
    });
    await onSource('ACL SETUSER mover -config|get');
    expect(await checkOf('settings')).toMatchObject({ level: 'amber', found: expect.stringContaining('does not show') });
    await onSource(`ACL SETUSER mover ${MIGRATION_RIGHTS}`);
  });

  it('names cached scripts, and the default user also if the migration logs in as that user', async () => {
    expect(await checkOf('scripts')).toMatchObject({ level: 'green' });
    await harness.foreign.run(['EVALSHA', String(await harness.foreign.run(['SCRIPT', 'LOAD', 'return 2'])), '0']);
    expect(await checkOf('scripts')).toMatchObject({ level: 'amber', found: expect.stringContaining('NOSCRIPT') });
    await onSource('ACL SETUSER default on >only ~* &* +@all');
    expect(await checkOf('acl-users', { ...job.source, user: 'default', password: 'only' })).toMatchObject({
      objects: expect.arrayContaining(['default']),
      fix: expect.stringContaining('default-user=yes'),
    });
  });

  it('replicates every write to the cluster', async () => {
    await migrator.copy(job, quietly);
    const tried = await asClientOf('source', (send) => writeEverything(send, known));
    const writes = (await onSource('COMMAND LIST FILTERBY ACLCAT write')) as string[];
    expect(writes.filter((name) => known.includes(name) && ![...tried, ...NOT_TRIED].includes(name))).toEqual([]);
    await onSource('PFDEBUG TODENSE hll3');
    await onSource('WAIT 1 1');
    await expectEqualSides('source');
  });

  it('replicates every write back, and rolls back', async () => {
    for (const step of handOverSteps(migrator, job, 'source')) await step();
    await asClientOf('target', async (send) => {
      await writeEverything(send, known, { canRestore: from === to });
      // From Redis 8.0.3 on, every HINCRBYFLOAT is replicated in this form.
      if (to === 'redis-8') await send('HSETEX', 'h', 'KEEPTTL', 'FIELDS', '1', 'b', '7.5');
    });
    await expectEqualSides('target');
    for (const step of handOverSteps(migrator, job, 'target')) await step();
    await onSource('SET back 1');
    await holdsSoon(async () => expect(await ask(job.target, ['GET', 'back'])).toBe('1'));
  });

  it('copies all of that offline, byte for byte', async () => {
    await cancel(migrator, job);
    await migrator.open(job, 'source');
    await asClientOf('source', (send) => writeEverything(send, known));
    const offline = nextJob(job, { method: 'offline' });
    await migrator.fence(offline, 'source');
    await migrator.copy(offline, quietly);
    expect(await ask(job.target, ['FCALL_RO', 'accent', '0'])).toBe(0xe9);
    // Reading a HyperLogLog stores its count in the value.
    await onSource('PFCOUNT hll3');
    await expectEqualSides('source', offline);

    const hasFields = known.includes('hpersist');
    const changes = ['CONFIG SET replica-read-only no', 'XAUTOCLAIM x g thief 0 0', 'XSETID none 8-8', ...(hasFields ? ['HPERSIST cart FIELDS 1 c'] : [])];
    for (const line of changes) await ask(job.target, line.split(' '));
    const [difference] = (await migrator.compare(offline, 'source', quietly)).differences;
    expect(difference?.keys.map(({ key }) => key).sort()).toEqual([...(hasFields ? ['cart'] : []), 'none', 'x']);
  });
});
