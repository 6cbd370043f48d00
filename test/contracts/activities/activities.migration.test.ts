// What the activities of a migration decide. The drivers have their own contract on real servers.
import { describe, expect, it } from '@jest/globals';
import { type ClusterEvent, type EndpointDriver, MachineUnreachable, type MigrationJob, type Migrator, type Provider, type Side } from '@holdfast/domain';
import { sourceRule } from '@holdfast/infra/networks';
import { acceptedOperation, CLUSTER_ID, MIGRATION, SOURCE } from '../../../domain/src/cluster/cluster.test-support.js';
import { FIRST, Scene, THIRD } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const fact = (type: string, data: object): ClusterEvent => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as ClusterEvent;
const REPLICATING = MIGRATION.slice(0, 5);
const away = (): Promise<never> => Promise.reject(new Error('The server is away.'));

/** A cluster with these facts, a driver that notes its calls, and machines on which every name has the addresses in `dns`. */
const migrating = async (facts: readonly ClusterEvent[], driver: Partial<Migrator> = {}): Promise<{ scene: Scene; calls: string[]; dns: string[] }> => {
  const [scene, calls, dns] = [new Scene(store, keys), [] as string[], ['192.0.2.1']];
  await scene.serving();
  await scene.write(facts);
  const noting = (name: string) => async ({ target }: MigrationJob, side: Side) => void calls.push(`${name} ${side} from ${target.name}`);
  const { providers } = scene.ports.drivers;
  Object.assign(scene.driver(), { migrator: { fence: noting('fence'), turn: noting('turn'), open: noting('open'), settle: noting('settle'), ...driver } });
  const provider = providers['local']!;
  const get = provider.get.bind(provider);
  const exec = async (): Promise<object> => ({ stdout: dns.map((address) => `${address} STREAM db\n`).join('') });
  Object.assign(provider, { get: async (...given: Parameters<Provider['get']>) => ({ ...(await get(...given)), exec }) });
  Object.assign(scene.ports, { whyNotSource: sourceRule([], []), migrations: { log: async () => undefined } });
  return { scene, calls, dns };
};

describe('the undo of a hand-over', () => {
  it('tries again after a passing error, and records nothing', async () => {
    let tries = 0;
    const { scene, calls } = await migrating(REPLICATING, { turn: async () => (++tries < 3 ? away() : undefined) });
    await scene.run((a, c) => a.takeBack(c, 'source'));
    expect([tries, calls, await scene.recorded()]).toEqual([3, [`open source from ${FIRST.name}`], []]);
  });

  it('opens the source through a replica, and once it has done so never begins a replication that would leave out writes', async () => {
    const { scene, calls } = await migrating(REPLICATING);
    for (const ordinal of [1, 2]) scene.world.lost.set(scene.id(ordinal), 'machine');
    await scene.run((a, c) => a.takeBack(c, 'source'));
    scene.world.lost.clear();
    await scene.run((a, c) => a.takeBack(c, 'source'));
    expect([calls, await scene.recorded()]).toEqual([[`open source from ${THIRD.name}`, `open source from ${FIRST.name}`], ['MigrationDoubted']]);
  }, 60_000);

  it('is not stuck in cleaning up a side that is away', async () => {
    const { scene } = await migrating(MIGRATION, { settle: away });
    expect(await scene.run((a, c) => a.settleMigration(c))).toEqual({ notice: expect.stringContaining('The server is away.') });
  });
});

describe('the switch of a cut-over', () => {
  it('ends for good when the primary is lost, so that a failover can begin', async () => {
    const { scene } = await migrating(MIGRATION);
    scene.world.lost.set(scene.id(1), 'machine');
    const message = expect.stringContaining('migrations cut-over orders');
    expect(await scene.failureOf((a, c) => a.switchWrites(c, 'target', []))).toMatchObject({ type: 'primary-lost', nonRetryable: true, message });
  });

  it('records that it has left the cluster closed, and that a later one has opened it', async () => {
    const { scene } = await migrating(REPLICATING);
    const facts = [fact('MigrationCutOver', { clusterId: scene.clusterId, hasWayBack: true })];
    Object.assign(scene.ports.drivers.endpoint, { route: async () => undefined });
    scene.world.lost.set(scene.id(1), 'machine');
    await scene.failureOf((a, c) => a.switchWrites(c, 'target', facts));
    expect(await scene.recorded()).toEqual(['MigrationCutOver', 'MigrationLeftClosed']);
    scene.world.lost.clear();
    await scene.run((a, c) => a.switchWrites(c, 'target', facts));
    expect((await scene.recorded()).filter((type) => type.startsWith('Migration'))).toEqual(['MigrationCutOver', 'MigrationLeftClosed', 'MigrationOpened']);
  });

  it('passes on that the opened side refuses writes', async () => {
    const { scene } = await migrating(MIGRATION, { open: async () => ({ notice: 'It refuses writes.' }) });
    Object.assign(scene.ports.drivers.endpoint, { route: async () => undefined });
    expect(await scene.run((a, c) => a.switchWrites(c, 'target', []))).toEqual({ notice: 'It refuses writes.' });
  });

  it('is tried again while the primary answers, or no failover would follow', async () => {
    const { scene: answering } = await migrating(MIGRATION, { open: away });
    const { scene: manual } = await migrating([...MIGRATION, fact('SettingsChanged', { autoFailover: false })]);
    manual.world.lost.set(manual.id(1), 'machine');
    for (const scene of [answering, manual]) expect(await scene.failureOf((a, c) => a.switchWrites(c, 'target', []))).toMatchObject({ nonRetryable: false });
  });
});

describe('finishing', () => {
  it('lets clients through that a skipped switch has left waiting', async () => {
    const { scene } = await migrating(MIGRATION);
    Object.assign(scene.ports, { migrations: { setObserved: async () => undefined } });
    const routed: unknown[] = [];
    const route: EndpointDriver['route'] = async (_, { readWrite }) => void routed.push(readWrite?.name);
    Object.assign(scene.ports.drivers.endpoint, { route });
    await scene.run((a, c) => a.endMigration(c, 'finished'));
    expect(routed).toEqual([FIRST.name]);
  });

  it('or cancelling says when pooled clients stay connected', async () => {
    const { scene } = await migrating([...REPLICATING, fact('PoolOpened', { port: 6432 })]);
    Object.assign(scene.ports, { migrations: { setObserved: async () => undefined } });
    Object.assign(scene.ports.drivers.pool, { disconnect: away });
    expect(await scene.run((a, c) => a.endMigration(c, 'cancelled'))).toEqual({ notice: expect.stringContaining('Pooled clients may still be logged in') });
  });
});

describe('a late worker', () => {
  it('is refused by the machine before it changes a side, and records nothing', async () => {
    const { scene, calls } = await migrating(REPLICATING);
    scene.world.overtaken.add(scene.id(1));
    const failures = [await scene.failureOf((a, c) => a.handOver(c, 'source', { reverse: true })), await scene.failureOf((a, c) => a.takeBack(c, 'source')), await scene.failureOf((a, c) => a.openSide(c, 'source'))];
    expect([new Set(failures.map(({ type }) => type)), calls, await scene.recorded()]).toEqual([new Set(['stale-fencing-token']), [], []]);
  });

  it.each([['source', MIGRATION], ['target', REPLICATING]] as const)('does not open the %s while the facts name the other side', async (side, facts) => {
    const { scene, calls } = await migrating(facts);
    expect([(await scene.failureOf((a, c) => a.openSide(c, side))).type, calls]).toEqual(['not-the-writer', []]);
  });
});

describe('the copy', () => {
  const having = async (copy: string[], source?: string[]): Promise<Scene> => (await migrating(REPLICATING, { filledTables: async (_, side) => (side === 'target' ? copy : (source ?? away())) })).scene;

  it('may be removed if the source has its tables, or if it is empty', async () => {
    for (const scene of [await having(['a'], ['a', 'b']), await having([])]) await scene.run((a, c) => a.requireSourceData(c));
  });

  it('is kept if the source is away or has lost a table', async () => {
    const failures = await Promise.all([await having(['a']), await having(['a', 'b'], ['a'])].map((scene) => scene.failureOf((a, c) => a.requireSourceData(c))));
    expect(failures).toMatchObject([{ type: 'only-copy', nonRetryable: false }, { type: 'only-copy', nonRetryable: true, message: expect.stringMatching(/source: b\..*--allow-data-loss/) }]);
  });

  it.each([[3, ['source']], [5, []]])('that is kept after %i facts lets %j release its log', async (count, expected) => {
    const cleaned: Side[] = [];
    const { scene } = await migrating(MIGRATION.slice(0, count), { filledTables: async (_, side) => (side === 'target' ? ['dropped'] : []), cleanUp: async (_, side) => void cleaned.push(side) });
    expect([(await scene.failureOf((a, c) => a.requireSourceData(c))).type, cleaned]).toEqual(['only-copy', expected]);
  });

  it('of a fast migration is not removed while a replica that has it does not answer', async () => {
    const [tables, erased] = [['a'], [] as number[]];
    const facts = [...MIGRATION.slice(0, 1), fact('MigrationValidated', { method: 'fast', checks: [] }), ...MIGRATION.slice(2, 3)];
    const { scene } = await migrating(facts, { filledTables: async () => tables, erase: async ({ replicas }) => void erased.push(replicas.length) });
    const provider = scene.ports.drivers.providers['local']!;
    const get = provider.get.bind(provider);
    provider.get = (id, ...rest) => (id === scene.id(3) ? Promise.reject(new MachineUnreachable('It is away.')) : get(id, ...rest));
    expect([await scene.failureOf((a, c) => a.eraseCopy(c)), erased]).toMatchObject([{ type: 'machine-unreachable', nonRetryable: false }, []]);
    tables.pop();
    await scene.run((a, c) => a.eraseCopy(c));
    expect(erased).toEqual([1]);
  });
});

describe('the comparison before a migration ends', () => {
  const finding = async (facts: readonly ClusterEvent[], is: 'extra' | 'missing', problem?: string): Promise<{ scene: Scene; methods: string[] }> => {
    const methods: string[] = [];
    const compare: Migrator['compare'] = async ({ method }) => {
      methods.push(method);
      return { tables: 1, rows: 1, skipped: [], differences: [{ table: 'a', problem: '1 row differs.', keys: [{ key: '1', is }] }] };
    };
    const { scene } = await migrating(facts, { compare, observe: async () => ({ messages: [], ...(problem && { problem }) }) });
    Object.assign(scene.ports, { migrations: { write: async () => undefined } });
    return { scene, methods };
  };

  it('keeps a copy with rows that the source lacks, without waiting for a broken replication', async () => {
    const { scene, methods } = await finding(REPLICATING, 'extra', 'It is broken.');
    expect([(await scene.failureOf((a, c) => a.compareWithSource(c, 'cancel'))).type, methods]).toEqual(['only-copy', ['offline']]);
    await (await finding(REPLICATING, 'missing')).scene.run((a, c) => a.compareWithSource(c, 'cancel'));
  });

  it('is repeated for a roll-back once it is old', async () => {
    const { scene } = await finding(MIGRATION, 'missing');
    await scene.run((a, c) => a.compareWithSource(c, 'roll-back'));
    scene.aheadMs = 25 * 3_600_000;
    expect((await scene.failureOf((a, c) => a.compareWithSource(c, 'roll-back'))).type).toBe('rows-differ');
  });

  it('names writes that have passed the fence, and lets the migration finish', async () => {
    const { scene } = await finding(MIGRATION, 'extra');
    expect(await scene.run((a, c) => a.compareWithSource(c, 'finish'))).toEqual({ notice: expect.stringContaining('Keep the source') });
  });
});

it('ends a cancellation whose primary is lost', async () => {
  const { scene } = await migrating(REPLICATING);
  await scene.write([acceptedOperation(scene.operationId, 'cancel-migration')]);
  scene.world.lost.set(scene.id(1), 'machine');
  expect(await scene.failureOf((a, c) => a.eraseCopy(c))).toMatchObject({ type: 'successor-gone', message: expect.stringContaining('fail-over') });
});

describe('a cut-over', () => {
  it('is refused after a check has become worse, and with an old comparison, until each is named', async () => {
    const { scene } = await migrating(REPLICATING, { validate: async () => ({ method: 'live', checks: [{ id: 'large-objects', level: 'amber', found: 'One.' }] }) });
    await scene.run((a, c) => a.recheckMigration(c, ['large-objects']));
    scene.aheadMs = 25 * 3_600_000;
    expect(await scene.failureOf((a, c) => a.recheckMigration(c, []))).toMatchObject({ type: 'checks-regressed', message: expect.stringMatching(/--accept old-comparison --accept large-objects$/) });
    await scene.run((a, c) => a.recheckMigration(c, ['large-objects', 'old-comparison']));
  });

  it('waits for a source that is away', async () => {
    const { scene } = await migrating(REPLICATING, { validate: async () => ({ method: 'live', checks: [{ id: 'connection', level: 'red', found: 'No answer.' }] }) });
    expect(await scene.failureOf((a, c) => a.recheckMigration(c, []))).toMatchObject({ type: 'source-unreachable', nonRetryable: false });
  });
});

describe('the address of the source', () => {
  const configured = async (tls: string): Promise<{ scene: Scene; dns: string[]; asked: unknown[] }> => {
    const asked: unknown[] = [];
    const validate: Migrator['validate'] = async ({ source }) => (asked.push(source.address), { method: 'live', checks: [] });
    const found = await migrating([fact('MigrationConfigured', { configuredBy: 'op', source: { ...SOURCE, tls } })], { validate });
    await found.scene.run((a, c) => a.validateMigration(c, 'all'));
    return { ...found, asked };
  };

  it('is pinned unless its certificate is verified, and is not contacted if its name also leads to a forbidden one', async () => {
    const { scene, dns, asked } = await configured('require');
    dns.splice(0, 1, '192.0.2.2', '169.254.169.254');
    expect((await scene.failureOf((a, c) => a.validateMigration(c, 'all'))).message).toContain('link-local');
    expect([await scene.run((a, c) => a.resolveSource(c)), asked]).toEqual(['192.0.2.1', ['192.0.2.1']]);
  });

  it('otherwise follows its name, but not to a forbidden one', async () => {
    const { scene, dns, asked } = await configured('verify-full');
    dns[0] = '192.0.2.2';
    expect([await scene.run((a, c) => a.resolveSource(c)), asked]).toEqual(['192.0.2.2', [undefined]]);
    dns[0] = '169.254.169.254';
    expect((await scene.failureOf((a, c) => a.resolveSource(c))).type).toBe('source-address-refused');
  });
});
