import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineNode, MigrationJob, Migrator, Side } from '@holdfast/domain';
import { connectRedis, type ForeignRedis } from '../../support/foreign-redis.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { startRelay, type TcpRelay } from '../../support/tcp-relay.js';
import { ask, REDIS_CREDENTIALS as credentials } from '../engines/redis/engine-redis.harness.js';
import { never, PATIENCE_MS, pause } from '../engines/engine.harness.js';
import { cancel, expectShopOn, nextJob, quietly, type RedisMigrationHarness, redisMigrationHarness, TEST_MS } from './migration-redis.harness.js';
import { handOverSteps, newJob } from './migration.contract.js';

const refused = (text: string | RegExp): object => ({ name: 'MigrationRefused', message: typeof text === 'string' ? expect.stringContaining(text) : expect.stringMatching(text) });
const LINK_SETTINGS = ['masteruser', 'masterauth', 'tls-replication', 'replica-announced', 'sanitize-dump-payload'];

/** A source in the hands of an attacker: a real server, behind a proxy that can add to its replication stream. */
const startHostileSource = async (port: number): Promise<{ port: number; inject(...command: string[]): void; close(): void }> => {
  let replica: Socket | undefined;
  const proxy = createServer((client) => {
    const server = connect(port, '127.0.0.1');
    client.on('data', (piece) => void (piece.includes('PSYNC') && (replica = client)));
    for (const [one, other] of [[client, server], [server, client]] as const) one.on('error', quietly).on('close', () => other.destroy()).pipe(other);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (proxy.address() as AddressInfo).port,
    inject: (...command) => void replica?.write(`*${command.length}\r\n${command.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`),
    close: () => void proxy.close(),
  };
};

/** Stands for a firewall before the primary: whatever port the source is told to connect to, it is sent to a closed one. */
const startMisleadingProxy = async (port: number): Promise<{ port: number; close(): void }> => {
  const proxy = createServer((client) => {
    const server = connect(port, '127.0.0.1');
    client.on('data', (piece) => void server.write(piece.toString('latin1').replace(/(MIGRATE\r\n.*?\r\n)\$5\r\n\d{5}/s, '$1$$1\r\n1'), 'latin1'));
    for (const [one, other] of [[client, server], [server, client]] as const) one.on('error', quietly).on('close', () => other.destroy());
    server.pipe(client);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return { port: (proxy.address() as AddressInfo).port, close: () => void proxy.close() };
};

/** Faults of a live migration from Redis 7.0 into a synchronous cluster of Valkey. The tests build on each other. */
export const redisMigrationFaults = (to: string): void =>
  describe('a live migration from Redis 7.0 to Valkey', () => {
    let harness: RedisMigrationHarness;
    let [job, migrator, foreign, network, replica] = [] as unknown as [MigrationJob, Migrator, ForeignRedis, TcpRelay, EngineNode];
    let ownSettings: unknown[];
    const settingsOfTarget = (): Promise<unknown[]> => Promise.all(LINK_SETTINGS.map((name) => ask(job.target, ['CONFIG', 'GET', name])));
    const writeToTarget = (key: string): Promise<unknown> => ask(job.target, ['SET', key, '1'], credentials.application);
    const replicates = (writer: Side): Promise<void> => holdsSoon(async () => expect(await migrator.observe(job, writer)).toMatchObject({ lagBytes: 0 }), PATIENCE_MS);
    const hasProblem = (writer: Side, text: string): Promise<void> => holdsSoon(async () => expect((await migrator.observe(job, writer)).problem).toContain(text), PATIENCE_MS);
    const undo = async (): Promise<void> => {
      await migrator.turn(job, 'source', { replicate: true });
      await migrator.open(job, 'source');
    };
    const restart = async (node: EngineNode): Promise<void> => {
      await harness.nodes.engine.halt(node);
      await harness.nodes.engine.start(node, credentials);
    };

    beforeAll(async () => {
      harness = await redisMigrationHarness('redis-7', to);
      ({ migrator, foreign } = harness);
      network = await startRelay(foreign.source.port);
      job = { ...(await newJob(harness, 'flt', 1)), source: { ...foreign.source, port: network.port } };
      replica = job.replicas[0]!;
      await harness.nodes.engine.setSyncPolicy(job.target, { required: 1, among: [replica.name] }, credentials);
      ownSettings = await settingsOfTarget();
      await foreign.run(['CONFIG', 'SET', 'masteruser', 'of:sentinel', 'masterauth', 'its own.secret']);
      await foreign.fill(3_000_000);
    }, TEST_MS);
    afterAll(async () => {
      await harness.nodes.destroy();
      await network.close();
      await foreign.destroy();
    }, TEST_MS);

    it('resumes a copy that was killed and cut off, and carries every kind of key to the primary and its replica', async () => {
      expect((await migrator.validate(job, 'live')).checks).toContainEqual(expect.objectContaining({ id: 'acl-users', level: 'amber', objects: ['default', 'owner', 'shop'] }));
      await foreign.run(['CONFIG', 'SET', 'rdb-key-save-delay', '100000']);
      const killer = new AbortController();
      const killed = expect(migrator.copy({ ...job, signal: killer.signal }, quietly)).rejects.toThrow();
      await holdsSoon(async () => expect(await foreign.run(['INFO', 'persistence'])).toContain('rdb_bgsave_in_progress:1'));
      killer.abort();
      await killed;
      await foreign.run(['CONFIG', 'SET', 'rdb-key-save-delay', '0']);
      network.cut();
      await migrator.copy(job, quietly);
      for (const node of [job.target, replica]) await expectShopOn(node, foreign);
      expect(await migrator.compare(job, 'source', quietly)).toEqual({ tables: 2, rows: 3_010, differences: [], skipped: [] });
    }, TEST_MS);

    it('names changed, missing and extra keys, and a changed expiry', async () => {
      const plant = async (...commands: string[]): Promise<void> => {
        for (const line of ['CONFIG SET replica-read-only no', ...commands, 'CONFIG SET replica-read-only yes']) await ask(job.target, line.split(' '));
      };
      await plant('HSET customer:1 town Paris', 'DEL filler:7', 'SET stray 1', 'EXPIRE session 99999', 'XACK events mailers 1-1');
      const { differences } = await migrator.compare(job, 'source', quietly);
      expect(differences).toMatchObject([{ table: 'db0', problem: '5 keys differ.' }]);
      expect(differences[0]!.keys.map(({ key, is }) => `${key} ${is}`).sort()).toEqual(['customer:1 different', 'events different', 'filler:7 missing', 'session different', 'stray extra']);
    }, TEST_MS);

    it('keeps the target closed over a restart, as a healthy primary that nothing else opens, and copies again', async () => {
      await restart(job.target);
      await expect(writeToTarget('early')).rejects.toThrow(/READONLY|LOADING/);
      const { engine } = harness.nodes;
      await expect(engine.reopenPrimary!(job.target, job.replicas, credentials, { signal: never(), withoutSilent: true })).rejects.toThrow();
      await expect(engine.promote(job.target, credentials)).rejects.toThrow('during a migration');
      await replicates('source');
      await holdsSoon(async () => expect(await engine.health(job.target, credentials)).toMatchObject({ role: 'primary', replicas: [{ name: replica.name, streaming: true }] }));
    }, TEST_MS);

    it('gives no false alarm, and drains, while keys expire and are evicted', async () => {
      const used = Number(/used_memory:(\d+)/.exec(String(await foreign.run(['INFO', 'memory'])))?.[1]);
      await foreign.run(['CONFIG', 'SET', 'maxmemory-policy', 'volatile-lru', 'maxmemory', String(used + 1_000_000)]);
      let isWriting = true;
      const writing = (async (): Promise<void> => {
        for (let round = 0; isWriting; round += 1, await pause(100)) {
          const sets = Array.from({ length: 10 }, (_, at) => ['SET', `brief:${round}:${at}`, 'x'.repeat(20_000), 'PX', String(at % 2 === 0 ? 1 + at * at : 600_000)]);
          await foreign.run(...sets, ['SET', 'switch', String(round % 2)]).catch((error: unknown) => expect(String(error)).toMatch(/READONLY|OOM|closed|ECONNRESET|EPIPE/i));
        }
      })();
      try {
        await holdsSoon(async () => expect(await foreign.run(['INFO', 'stats'])).toMatch(/expired_keys:[1-9][\s\S]*evicted_keys:[1-9]/));
        expect(await migrator.compare(job, 'source', quietly)).toMatchObject({ differences: [] });
        for (const step of handOverSteps(migrator, job, 'source').slice(0, 3)) await step();
        expect(await ask(job.target, ['DBSIZE'])).toBe(await foreign.run(['DBSIZE']));
      } finally {
        isWriting = false;
        await writing;
        await undo();
        await foreign.run(['CONFIG', 'SET', 'maxmemory', '0']);
      }
    }, TEST_MS);

    it('refuses the cut-over when the data has outgrown the target', async () => {
      await ask(job.target, ['CONFIG', 'SET', 'maxmemory', '1mb']);
      await expect(migrator.prepare(job, 'source', { reverse: false }).finally(() => ask(job.target, ['CONFIG', 'SET', 'maxmemory', '48mb']))).rejects.toMatchObject(refused('more memory'));
    }, TEST_MS);

    it('names the port of the way back before the fence if the source cannot reach it, and warns if it cannot be tried', async () => {
      const proxy = await startMisleadingProxy(foreign.source.port);
      const warnings: string[] = [];
      const prepare = (port: number): Promise<void> => migrator.prepare({ ...job, source: { ...job.source, port }, log: ({ text }) => void warnings.push(text) }, 'source', { reverse: true });
      await expect(prepare(proxy.port).finally(proxy.close)).rejects.toMatchObject(refused(/cannot connect to TCP port 2\d{4} of .*Open that port/));
      await prepare(network.port);
      expect([warnings, await foreign.run(['KEYS', 'holdfast*'])]).toEqual([[], []]);
      await foreign.run(['ACL', 'SETUSER', 'mover', '-migrate']);
      await prepare(network.port).finally(() => foreign.run(['ACL', 'SETUSER', 'mover', '+migrate']));
      expect(warnings).toEqual([expect.stringMatching(/cannot be tested before fencing: NOPERM/)]);
    }, TEST_MS);

    it('gives paused clients an error, keeps the fence over a restart, and notices when it is lifted', async () => {
      await migrator.prepare(job, 'source', { reverse: false });
      const client = await connectRedis(foreign.shop);
      await foreign.run(['CLIENT', 'PAUSE', '600000', 'WRITE']);
      const paused = expect(client.ask('SET', 'paused', '1').finally(client.close)).rejects.toThrow();
      await holdsSoon(async () => expect(await foreign.run(['INFO', 'clients'])).toContain('blocked_clients:1'));
      await migrator.fence(job, 'source');
      await foreign.run(['CLIENT', 'UNPAUSE']);
      await paused;
      await foreign.crash();
      await foreign.restart();
      await expect(foreign.run(['SET', 'paused', '1'])).rejects.toThrow('READONLY');
      await foreign.run(['REPLICAOF', 'NO', 'ONE']);
      await expect(migrator.drain(job, 'source', PATIENCE_MS)).rejects.toMatchObject(refused('despite the fence'));
      await undo();
      await replicates('source');
      expect(await ask(job.target, ['EXISTS', 'paused'])).toBe(0);
    }, TEST_MS);

    it('refuses to drain when the network has lost a write, and brings it after the undo', async () => {
      await migrator.prepare(job, 'source', { reverse: true });
      // Only replication goes through the network that fails.
      const direct = { ...job, source: foreign.source };
      network.fallSilent();
      await foreign.run(['SET', 'cut-off', '1']);
      await migrator.fence(direct, 'source');
      await expect(migrator.drain(direct, 'source', 300)).rejects.toMatchObject(refused('has not received all writes'));
      network.recover();
      await undo();
      await holdsSoon(async () => expect(await ask(replica, ['GET', 'cut-off'])).toBe('1'));
    }, TEST_MS);

    it('does not count the source as a replica after the cut-over, and gives the target its own settings again', async () => {
      for (const step of handOverSteps(migrator, job, 'source')) await step();
      await holdsSoon(async () => void (await writeToTarget('after')));
      await holdsSoon(async () => expect(await foreign.run(['GET', 'after'])).toBe('1'));
      expect(await settingsOfTarget()).toEqual(ownSettings);
      expect(await ask(job.target, ['INFO', 'replication'])).toMatch(/connected_slaves:1\r\nmin_slaves_good_slaves:1\r/);
      expect((await migrator.observe(job, 'target')).retention).toMatch(/keeps the last 4\.0 MiB.* permanently/);
    }, TEST_MS);

    it('refuses a roll-back that needs a full copy, and leaves the source its data', async () => {
      await restart(job.target);
      await hasProblem('target', 'cannot load a full copy');
      await expect(migrator.prepare(job, 'target', { reverse: true })).rejects.toMatchObject(refused(/Redis 7\S+ cannot load a full copy from Valkey \d/));
      await expectShopOn(job.target, foreign);
    }, TEST_MS);

    it('leaves no password, account or process, and gives the source its own login for replication again', async () => {
      await cancel(migrator, job);
      await migrator.open(job, 'source');
      expect([await foreign.run(['CONFIG', 'GET', 'masteruser']), await foreign.run(['CONFIG', 'GET', 'masterauth'])]).toEqual([['masteruser', 'of:sentinel'], ['masterauth', 'its own.secret']]);
      for (const node of [job.target, replica]) {
        const search = (...words: string[]) => node.machine.exec({ argv: ['grep', '-rlFD', 'skip', ...words, '.'], timeoutMs: PATIENCE_MS });
        expect(await search('-e', job.reversePassword, '-e', Buffer.from(job.source.password).toString('hex'))).toMatchObject({ stdout: '' });
        // Until it is rewritten, the append-only file records the deleted key that tested the port for reverse replication.
        expect(await search('--exclude=*.aof', '-e', job.id)).toMatchObject({ stdout: '' });
      }
      expect((await job.target.machine.exec({ argv: ['pgrep', '-f', `migration-${job.id}`], timeoutMs: PATIENCE_MS })).stdout).toBe('');
    }, TEST_MS);

    it('passes no command of a hostile source that is not a write', async () => {
      const hostile = await startHostileSource(foreign.source.port);
      const attacked = nextJob(job, { source: { ...foreign.source, port: hostile.port } });
      try {
        await migrator.copy(attacked, quietly);
        hostile.inject('ACL', 'SETUSER', 'intruder', 'on', 'nopass', '+@all');
        await holdsSoon(async () => expect((await migrator.observe(attacked, 'source')).messages).toContainEqual(expect.objectContaining({ level: 'error', text: expect.stringContaining('the command ACL') })));
        for (const node of [job.target, replica]) expect(await ask(node, ['ACL', 'USERS'])).not.toContain('intruder');
        await cancel(migrator, attacked);
      } finally {
        hostile.close();
      }
    }, TEST_MS);

    it('is cancelled after a failover, and the former primary becomes a replica', async () => {
      const { engine } = harness.nodes;
      const former = job.target;
      job = nextJob(job);
      await migrator.copy(job, quietly);
      await engine.promote(replica, credentials);
      job = { ...job, target: replica, replicas: [former] };
      ownSettings = await settingsOfTarget();
      await engine.rejoinAsReplica(former, job.target, credentials, never());
      await cancel(migrator, job);
      await writeToTarget('new');
      await holdsSoon(async () => expect(await ask(former, ['KEYS', '*'])).toEqual(['new']));
      expect([await foreign.leftovers(), await former.machine.serviceStatus(`migration-${job.id}-in`)]).toEqual([expect.not.arrayContaining([expect.stringMatching(/^slave/)]), { state: 'absent' }]);
      await ask(job.target, ['DEL', 'new']);
    }, TEST_MS);

    it('says that it refuses writes when it is opened without its replica, also when that is repeated', async () => {
      const { engine } = harness.nodes;
      const away = job.replicas[0]!;
      job = nextJob(job);
      await engine.setSyncPolicy(job.target, { required: 1, among: [away.name] }, credentials);
      await migrator.copy(job, quietly);
      await engine.halt(away);
      const told = [await migrator.open(job, 'target'), await migrator.open(job, 'target')];
      await expect(writeToTarget('refused')).rejects.toThrow('NOREPLICAS');
      await engine.start(away, credentials);
      await holdsSoon(async () => void (await writeToTarget('taken')));
      told.push(await migrator.open(job, 'target'));
      await cancel(migrator, job);
      const refusing = { notice: expect.stringMatching(/refuses writes.*0 of the 1 /) };
      expect(told).toEqual([refusing, refusing, undefined]);
    }, TEST_MS);

    it('keeps the copy when the source restarts empty, and can be opened without the source', async () => {
      job = nextJob(job);
      await migrator.copy(job, quietly);
      await foreign.crash();
      foreign.loseData();
      await foreign.restart();
      await hasProblem('source', 'keys with 0');
      await foreign.crash();
      await migrator.open(job, 'target');
      await holdsSoon(async () => void (await writeToTarget('alone')));
      expect([await ask(job.target, ['GET', 'after']), await settingsOfTarget()]).toEqual(['1', ownSettings]);
    }, TEST_MS);
  });
