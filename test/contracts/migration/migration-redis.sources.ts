import { writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineNode, MigrationJob, MigrationMethod, Migrator } from '@holdfast/domain';
import { connectRedis, type ForeignRedis, type ForeignRedisOptions, LIBRARY, MIGRATION_RIGHTS, startForeignRedis } from '../../support/foreign-redis.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { ask, REDIS_CREDENTIALS } from '../engines/redis/engine-redis.harness.js';
import { deployEmpty } from '../engines/engine.harness.js';
import { cancel, expectShopOn, nextJob, quietly, type RedisMigrationHarness, redisMigrationHarness, TEST_MS } from './migration-redis.harness.js';
import { handOverSteps, newJob } from './migration.contract.js';
import { expectBetweenRefusals } from './relay-attempt.js';
import { identityFor } from '../engines/node-identity.js';

/** The prechecks, and each kind of source, with one cluster of Valkey 9 that has no replica. */
export const redisMigrationSources = (): void =>
  describe('the source of a migration to Valkey', () => {
    let harness: RedisMigrationHarness;
    let job: MigrationJob;
    let migrator: Migrator;
    const others: ForeignRedis[] = [];
    const another = async (options: ForeignRedisOptions): Promise<ForeignRedis> => others[others.push(await startForeignRedis(options)) - 1]!;
    const onSource = (line: string) => () => harness.foreign.run(line.split(' '));
    const onTarget = (line: string) => () => ask(job.target, line.split(' '));
    const regrant = onSource(`ACL SETUSER mover ${MIGRATION_RIGHTS}`);
    /** The checks that are not green, without the two that are amber for this pair of servers in any case. */
    const findings = async (source: Partial<MigrationJob['source']> = {}, wanted?: MigrationMethod): Promise<string[]> =>
      (await migrator.validate({ ...job, source: { ...job.source, ...source } }, wanted)).checks
        .filter(({ id, level }) => level !== 'green' && !['acl-users', 'way-back'].includes(id))
        .map(({ id, level }) => `${level} ${id}`);

    const restartTarget = async (meanwhile?: () => Promise<void>): Promise<void> => {
      await harness.nodes.engine.halt(job.target);
      await meanwhile?.();
      await harness.nodes.engine.start(job.target, job.credentials);
    };

    beforeAll(async () => {
      harness = await redisMigrationHarness('redis-7', 'valkey-9');
      ({ migrator } = harness);
      job = await newJob(harness, 'src', 0);
    }, TEST_MS);
    afterAll(async () => {
      await harness.nodes.destroy();
      for (const server of [harness.foreign, ...others]) await server.destroy();
    }, TEST_MS);

    it('is not changed by the validation, which lists its users and warns of the way back', async () => {
      const look = async (): Promise<unknown[]> => [await harness.foreign.run(['CONFIG', 'GET', '*']), /sync_full:\d+/.exec(String(await harness.foreign.run(['INFO'])))?.[0], await harness.foreign.run(['DBSIZE'])];
      const before = await look();
      const { checks, sourceVersion } = await migrator.validate(job, undefined);
      expect(await look()).toEqual(before);
      expect(sourceVersion).toMatch(/^Redis 7\.0\./);
      expect(checks.filter(({ level }) => level !== 'green')).toMatchObject([
        { id: 'acl-users', level: 'amber', objects: ['default', 'owner', 'shop'] },
        { id: 'way-back', level: 'amber', found: expect.stringMatching(/^Redis 7\S+ cannot load a full copy from Valkey 9/) },
      ]);
    }, TEST_MS);

    it.each<[string, () => Promise<unknown>, () => Promise<unknown>]>([
      ['red source-role', onSource('REPLICAOF 127.0.0.1 2'), onSource('REPLICAOF NO ONE')],
      ['red replication', onSource('ACL SETUSER mover -psync'), regrant],
      ['red fence', onSource('CONFIG SET replica-read-only no'), onSource('CONFIG SET replica-read-only yes')],
      ['red privileges', onSource('ACL SETUSER mover -dump'), regrant],
      ['amber functions', onSource('ACL SETUSER mover -function|list'), regrant],
      ['amber eviction-policy', onSource('CONFIG SET maxmemory-policy allkeys-lru'), onSource('CONFIG SET maxmemory-policy noeviction')],
      ['red memory', onTarget('CONFIG SET maxmemory 100kb'), onTarget('CONFIG SET maxmemory 48mb')],
      ['red target-empty', onTarget('SET own 1'), onTarget('DEL own')],
    ])('gives %s and nothing else for that condition', async (finding, spoil, mend) => {
      await spoil();
      expect(await findings({}, 'live').finally(mend)).toEqual([finding]);
    }, TEST_MS);

    it('is refused in cluster mode, with a selection, with too many databases, and if it is the cluster itself', async () => {
      const [sharded, wide] = [await another({ engine: 'redis', version: '7', settings: ['cluster-enabled yes'] }), await another({ engine: 'redis', version: '7', settings: ['databases 32'] })];
      await wide.run(['SELECT', '20'], ['SET', 'far', '1']);
      expect(await findings(sharded.source)).toEqual(['red cluster-mode']);
      expect(await findings(wide.source)).toEqual(['red databases', 'amber settings']);
      expect(await findings({ excludedTables: ['a.b'] })).toEqual(['red databases']);
      expect(await findings({ host: job.target.machine.address, port: job.target.port, tls: 'require', ...REDIS_CREDENTIALS.superuser })).toEqual(['red source-role']);
    }, TEST_MS);

    it('gives a warning if the writes during the copy would not fit into its buffer', async () => {
      await harness.foreign.run(['CONFIG', 'SET', 'client-output-buffer-limit', 'replica 10 0 0']);
      await holdsSoon(async () => {
        await harness.foreign.run(['SET', 'motto', 'x'.repeat(1_000_000)]);
        expect(await findings()).toEqual(['amber backlog']);
      }).finally(() => harness.foreign.run(['CONFIG', 'SET', 'client-output-buffer-limit', 'replica 256mb 64mb 60']));
    }, TEST_MS);

    it("is refused if the cluster's disk is too small for it", async () => {
      const real = job.target.machine;
      const machine = Object.assign(Object.create(real) as typeof real, { metrics: async () => ({ ...(await real.metrics()), diskFreeBytes: 1_000 }) });
      const { checks } = await migrator.validate({ ...job, target: { ...job.target, machine } }, 'live');
      expect(checks.filter(({ level }) => level === 'red')).toMatchObject([{ id: 'disk' }]);
    }, TEST_MS);

    it('gives a warning if Sentinel watches it', async () => {
      const sentinel = await connectRedis(harness.foreign.shop);
      await sentinel.ask('SUBSCRIBE', '__sentinel__:hello');
      expect(await findings().finally(sentinel.close)).toEqual(['amber fence']);
    }, TEST_MS);

    it("does not replace the cluster's own keys, and a cancellation leaves them", async () => {
      await ask(job.target, ['SET', 'own', '1']);
      await expect(migrator.copy(job, quietly)).rejects.toMatchObject({ name: 'MigrationRefused', message: expect.stringContaining('has 1 keys') });
      await cancel(migrator, job);
      expect(await ask(job.target, ['GETDEL', 'own'])).toBe('1');
    }, TEST_MS);

    it('is verified by its certificate, and replicates back over TLS once it trusts the cluster, up to a command that it does not know', async () => {
      const node = { name: 'source', machine: { address: '127.0.0.1' } } as EngineNode;
      const foreign = await another({ engine: 'redis', version: '7', identity: await identityFor(node), settings: ['repl-diskless-sync no'] });
      const { authority } = await identityFor(node, { isForeign: true });
      expect(await findings({ ...foreign.source, authority })).toEqual(['red connection']);
      expect(await findings({ ...foreign.source, host: 'localhost' })).toEqual(['red connection']);
      expect(await findings({ ...foreign.source, tls: 'disable' })).toEqual(['red connection']);
      expect(await findings({ ...foreign.source, authority, tls: 'require' })).toEqual([]);
      const encrypted = nextJob(job, { source: foreign.source });
      await migrator.copy(encrypted, quietly);
      await expectShopOn(job.target, foreign);
      const [, trusted = ''] = (await foreign.run(['CONFIG', 'GET', 'tls-ca-cert-file'])) as string[];
      writeFileSync(`${trusted}.other`, authority);
      await foreign.run(['CONFIG', 'SET', 'tls-ca-cert-file', `${trusted}.other`]);
      const cutOver = async (): Promise<void> => {
        for (const step of handOverSteps(migrator, encrypted, 'source')) await step();
      };
      await expect(cutOver()).rejects.toMatchObject({ name: 'MigrationRefused', message: expect.stringContaining('tls-ca-cert-file') });
      await migrator.turn(encrypted, 'source', { replicate: true });
      await migrator.open(encrypted, 'source');
      await foreign.run(['CONFIG', 'SET', 'tls-ca-cert-file', trusted]);
      await cutOver();
      await ask(job.target, ['SET', 'after', 'the cut-over']);
      await holdsSoon(async () => expect(await foreign.run(['GET', 'after'])).toBe('the cut-over'));
      await ask(job.target, ['HEXPIRE', 'customer:1', '1000', 'FIELDS', '1', 'town']);
      await holdsSoon(async () => expect((await migrator.observe(encrypted, 'target')).problem).toContain('HPEXPIREAT'));
      await expectBetweenRefusals(job.target.machine, () => migrator.observe(encrypted, 'target'), 'HPEXPIREAT');
      await cancel(migrator, encrypted);
      expect([await foreign.run(['CONFIG', 'GET', 'tls-replication']), await foreign.run(['GET', 'after'])]).toEqual([['tls-replication', 'no'], 'the cut-over']);
    }, TEST_MS);

    it('gets a full copy on the way back if it can load one, but not from a cluster that has restarted empty', async () => {
      const foreign = await another({ engine: 'valkey', version: '9' });
      const alike = nextJob(job, { source: foreign.source });
      await migrator.copy(alike, quietly);
      for (const step of handOverSteps(migrator, alike, 'source')) await step();
      await restartTarget();
      await ask(job.target, ['SET', 'after', 'the restart']);
      await holdsSoon(async () => expect(await foreign.run(['GET', 'after'])).toBe('the restart'));
      await restartTarget(() => job.target.machine.removePath('data/appendonlydir'));
      await holdsSoon(async () => expect((await migrator.observe(alike, 'target')).problem).toContain('replace 11 keys with 0'));
      expect(await foreign.run(['GET', 'after'])).toBe('the restart');
      await cancel(migrator, alike);
    }, TEST_MS);

    it('is copied offline from Redis 8, whose snapshots Valkey cannot load, unless fields expire', async () => {
      const foreign = await another({ engine: 'redis', version: '8' });
      const offline = nextJob(job, { source: foreign.source, method: 'offline' });
      await foreign.run(['HSET', 'cart', 'item', '1'], ['HEXPIRE', 'cart', '1000', 'FIELDS', '1', 'item']);
      expect(await findings(foreign.source)).toEqual(['amber replication', 'amber modules', 'red field-expiry']);
      await expect(migrator.copy(offline, quietly)).rejects.toMatchObject({ name: 'MigrationRefused', message: expect.stringContaining('The key cart ') });
      await foreign.run(['DEL', 'cart']);
      await foreign.fill(2_000_000);
      expect(await migrator.validate(offline, undefined)).toMatchObject({ method: 'offline' });
      await migrator.fence(offline, 'source');
      await migrator.copy(offline, quietly);
      await expect(ask(job.target, ['SET', 'early', '1'], REDIS_CREDENTIALS.application)).rejects.toThrow('READONLY');
      expect(await migrator.compare(offline, 'source', quietly)).toEqual({ tables: 2, rows: 2_010, differences: [], skipped: [] });
      await migrator.open(offline, 'target');
      await restartTarget();
      await expectShopOn(job.target, foreign);
      await cancel(migrator, offline);
    }, TEST_MS);

    it('can be another cluster, as its administrator: offline and without a fence, so that a late write is a difference', async () => {
      const { primary } = await deployEmpty(harness.nodes, 'old', 0);
      await ask(primary, ['SET', 'kept', '1']);
      await ask(primary, ['FUNCTION', 'LOAD', LIBRARY]);
      const { username: user, password } = REDIS_CREDENTIALS.administrator;
      const source = { ...job.source, host: primary.machine.address, port: primary.port, tls: 'verify-full', authority: primary.authority!, user, password } as const;
      expect(await findings(source)).toEqual(['amber replication', 'amber fence', 'amber settings']);
      const offline = nextJob(job, { source, method: 'offline' });
      await migrator.fence(offline, 'source');
      await migrator.copy(offline, quietly);
      expect(await migrator.compare(offline, 'source', quietly)).toMatchObject({ rows: 1, differences: [] });
      await ask(primary, ['SET', 'late', '1']);
      expect(await migrator.compare(offline, 'source', quietly)).toMatchObject({ differences: [{ keys: [{ key: 'late', is: 'missing' }] }] });
      await migrator.open(offline, 'source');
      await cancel(migrator, offline);
    }, TEST_MS);
  });
