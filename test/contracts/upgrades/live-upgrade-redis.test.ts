// HOLDFAST_TEST_UPGRADE chooses the engine and its two versions.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import type { RedisFlavour } from '@holdfast/engines/redis';
import { ask, clearRedisHarness, connectTo, REDIS_CREDENTIALS, redisHarness, setUser } from '../engines/redis/engine-redis.harness.js';
import { append, type Journal, PATIENCE_MS, quiet, READ_ONLY, SWITCH, switchContract, UpgradeScene } from './live-upgrade.scene.js';
import { eventually } from '../machines/machine.harness.js';
import { expectBetweenRefusals } from '../migration/relay-attempt.js';

const [FLAVOUR, FROM, TO] = (process.env['HOLDFAST_TEST_UPGRADE'] ?? 'valkey-8-9').split('-') as [RedisFlavour, string, string];
const READER = { user: 'reader', password: 'of the reader' };
const EXPIRY = 4_000_000_000_000;
jest.setTimeout(PATIENCE_MS);

const journal: Journal = {
  connect: async ({ machine, port }) => {
    const connection = await connectTo({ host: machine.address, port }, REDIS_CREDENTIALS.application);
    let isBroken = false;
    const push = (id: number): Promise<unknown> =>
      connection.ask('RPUSH', 'journal', String(id)).catch((error: Error) => {
        isBroken = /closed|ECONNRESET|EPIPE/i.test(error.message);
        throw error;
      });
    return { append: push, close: () => (isBroken ? undefined : connection.close()) };
  },
  read: async (node) => ((await ask(node, ['LRANGE', 'journal', '0', '-1'])) as string[]).map(Number),
};

/** Writes of the old version. Many of them are replicated as other commands. */
const writeAllKinds = async ({ machine, port }: EngineNode, prefix: string): Promise<void> => {
  const writes = `SET @s v PXAT ${EXPIRY}, SETEX @e 9000 v, GETEX @e EX 8000, INCRBYFLOAT @f 1.5, GETSET @g v, GETDEL @g, SET @n v NX GET, MSETNX @m v,
    HSET @h a 1, HINCRBYFLOAT @h a 0.5, EXPIRE @h 9000, SADD @set a b c d, SPOP @set 2, ZADD @z 1 a 2 b 3 c, BZMPOP 1 1 @z MIN, RPUSH @l 3 1 2,
    BLMOVE @l @k LEFT RIGHT 1, SORT @l STORE @sorted, PFADD @p a b, PFCOUNT @p, GEOADD @geo 13 52 a, SETBIT @b 9 1, XADD @x MAXLEN ~ 9 * a 1, XADD @x * a 2,
    XGROUP CREATE @x g 0, XREADGROUP GROUP g c STREAMS @x >, XAUTOCLAIM @x g d 0 0, XTRIM @x MINID ~ 1, COPY @h @h DB 3, PUBLISH @c v`;
  const { ask: send, close } = await connectTo({ host: machine.address, port }, REDIS_CREDENTIALS.application);
  for (const write of writes.replaceAll('@', prefix).split(/,\s+/)) await send(...write.split(' '));
  await send('FUNCTION', 'LOAD', `#!lua name=${prefix}\nredis.register_function('${prefix}', function(keys) return redis.call('INCR', keys[1]) end)`);
  await send('FCALL', prefix, '1', 'calls');
  close();
};

describe(`the live upgrade of synchronous ${FLAVOUR} ${FROM} to ${TO}, with TLS`, () => {
  const scene = new UpgradeScene(FLAVOUR);
  const { upgrader } = scene;
  beforeAll(() => scene.deploy((...given) => redisHarness(FLAVOUR, ...given), FROM, TO));
  afterAll(() => scene.harness.destroy());

  it('refuses new nodes with too little memory', async () => {
    const { job } = scene;
    const failed = async (): Promise<string[]> =>
      [...(await upgrader.check(job, job.old, TO)).checks, ...(await upgrader.checkNewNodes(job))].filter(({ level }) => level !== 'green').map(({ id }) => id);
    await ask(job.new.primary, ['CONFIG', 'SET', 'maxmemory', '1000']);
    expect(await failed()).toEqual(['memory']);
    await ask(job.new.primary, ['CONFIG', 'SET', 'maxmemory', '48mb']);
    expect(await failed()).toEqual([]);
  });

  it('names a library that the new version rejects', async () => {
    const { job } = scene;
    const isOld = `redis.${FLAVOUR.toUpperCase()}_VERSION_NUM < ${TO} * 65536`;
    await ask(job.old.primary, ['FUNCTION', 'LOAD', `#!lua name=dated\nif ${isOld} then redis.register_function('dated', function() return 1 end) end`]);
    const checks = await upgrader.checkNewNodes(job).finally(() => ask(job.old.primary, ['FUNCTION', 'DELETE', 'dated']));
    expect(checks).toContainEqual(expect.objectContaining({ id: 'definitions', level: 'red', objects: [expect.stringContaining('library dated')] }));
  });

  it('copies keys, expiry times, functions and users, and copies again after a restart', async () => {
    const { job } = scene;
    await writeAllKinds(job.old.primary, 'before');
    await setUser(job.old.primary, READER, ['~before*', '+@read', '+@connection']);
    for (let round = 0; round < 2; round += 1) await upgrader.copy(job, quiet);
    for (const node of [job.new.primary, ...job.new.replicas]) {
      expect(await ask(node, ['PEXPIRETIME', 'befores'], READER)).toBe(EXPIRY);
      await expect(ask(node, ['GET', 'calls'], READER)).rejects.toThrow('NOPERM');
    }
    await scene.restart(job.new.primary);
    await expect(append(journal, job.new.primary, 0)).rejects.toThrow(/read only|LOADING/);
    await writeAllKinds(job.old.primary, 'during');
    expect(await upgrader.compare(job, 'old', quiet)).toMatchObject({ tables: 2, differences: [], skipped: [] });
    expect(await ask(job.old.primary, ['INFO', 'replication'])).toContain('connected_slaves:1\r');
  });

  switchContract(scene, journal);

  it('replicates the writes of the old version back, without counting as a replica', async () => {
    const { job } = scene;
    await scene.switchFrom('old');
    await writeAllKinds(job.new.primary, 'after');
    expect(await upgrader.compare(job, 'new', quiet)).toMatchObject({ differences: [], skipped: [] });
    expect(await ask(job.new.primary, ['INFO', 'replication'])).toContain('connected_slaves:1\r');
  });

  it('refuses a roll-back after a write that the old version does not know', async () => {
    const { job } = scene;
    await ask(job.new.primary, ['HEXPIRE', 'afterh', '9000', 'FIELDS', '1', 'a']);
    await expect(upgrader.prepare(job, 'new', SWITCH)).rejects.toThrow('HPEXPIREAT');
    await expectBetweenRefusals(job.old.primary.machine, () => upgrader.observe(job, 'new'), 'HPEXPIREAT');
  });

  it('keeps the fence and the data of an old primary that restarts', async () => {
    const { job } = scene;
    await scene.restart(job.old.primary);
    await eventually('the full copy is refused', async () => (await upgrader.observe(job, 'new')).problem?.includes('needs a full copy') === true);
    await expect(append(journal, job.old.primary, 0)).rejects.toThrow(READ_ONLY);
    expect(await ask(job.old.primary, ['GET', 'afters'])).toBe('v');
  });

  it('opens and cleans up after a failover', async () => {
    const { job, harness } = scene;
    const nodes = { primary: job.new.replicas[0]!, replicas: [job.new.primary] };
    await harness.engine.halt(job.new.primary);
    expect((await upgrader.observe(job, 'new')).problem).toContain('new-1');
    await harness.engine.promote(nodes.primary, job.credentials);
    const problem = async (): Promise<string> => (await upgrader.observe({ ...job, new: nodes }, 'new')).problem ?? '';
    await eventually('the relay shuns the promoted replica', async () => (await problem()).includes('has become the primary'));
    await upgrader.open(job, 'new', nodes);
    await upgrader.cleanUp(job, 'new', nodes);
    await upgrader.cleanUp(job, 'old', job.old);
    await append(journal, nodes.primary, 0);
    await expect(append(journal, job.old.primary, 0)).rejects.toThrow(READ_ONLY);
    for (const node of [nodes.primary, job.old.primary]) expect(String(await ask(node, ['ACL', 'USERS']))).not.toContain(job.id);
  });
});

describe(`the live upgrade of a single ${FLAVOUR} node without TLS`, () => {
  const scene = new UpgradeScene(FLAVOUR);
  beforeAll(() => scene.deploy((...given) => clearRedisHarness(FLAVOUR, ...given), FROM, TO, false));
  afterAll(() => scene.harness.destroy());

  it('switches, and rolls back without reverse replication', async () => {
    const { job, upgrader } = scene;
    await append(journal, job.old.primary, 1);
    await upgrader.copy(job, quiet);
    await scene.switchFrom('old');
    await append(journal, job.new.primary, 2);
    await scene.switchFrom('new', { ...SWITCH, reverse: false });
    await append(journal, job.old.primary, 3);
    expect(await journal.read(job.old.primary)).toEqual([1, 2, 3]);
    expect((await upgrader.observe(job, 'old')).problem).toContain('does not replicate');
  });
});
