// Somebody with all rights in PostgreSQL tampers with the facts, and `holdfast audit verify` says where.
import { createHash, randomUUID, verify as verifySignature } from 'node:crypto';
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { hashOfFact, readLastCheckpoint, Sealer, type Verification } from '@holdfast/infra/audit';
import { readConfiguration } from '@holdfast/infra/configuration';
import { canonicalJson } from '@holdfast/infra/digest';
import { openStorage, type Storage } from '@holdfast/infra/storage';
import { advance, PROJECTIONS } from '@holdfast/projector';
import { pino } from 'pino';
import { Auditing } from '../../../services/worker/src/background/auditing.js';
import { eventually } from '../../support/api-client.js';
import { runCommandLine } from '../../support/command-line.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { KurrentDbCluster } from '../../support/kurrentdb-server.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { fact } from '../storage/event-store.contract.js';

const WAIT_MS = 40_000;
/** Values that jsonb writes in another way than JavaScript does. */
const AWKWARD = { z: 1e21, a: [0.1, 1e-7, 2 ** 53], 'ä€😀': '\u0000\ud800"\n', nested: { b: null, a: {} } };

let server: EventStoreServer;
let folder: string;
let admin: Storage;
const opened: Storage[] = [];

/** A database and a home. */
class Installation {
  readonly env: NodeJS.ProcessEnv;
  readonly storage: Storage;
  readonly sealer: Sealer;

  constructor(
    readonly database: string,
    readonly home: string,
    eventStoreUrl?: string,
  ) {
    this.env = { HOLDFAST_HOME: home, HOLDFAST_DATABASE_URL: server.url.replace(/holdfast$/, database), HOLDFAST_EVENT_STORE_URL: eventStoreUrl };
    const configuration = readConfiguration(this.env, REPOSITORY_ROOT);
    this.storage = openStorage(configuration);
    this.sealer = new Sealer(this.storage, configuration);
    opened.push(this.storage);
  }

  /** The database as it was after some rounds, and by default a copy of the home as it was after all three. */
  static async after(rounds: number, home = copyOfHome()): Promise<Installation> {
    const database = `copy_${randomUUID().slice(0, 8)}`;
    await admin.pool.query(`create database ${database} template after_${rounds}`);
    return new Installation(database, home);
  }

  /** Appends a fact to each of the streams a, b and c, and waits until they can be read. */
  async append(): Promise<void> {
    let position = '';
    for (const stream of ['a', 'b', 'c']) ({ position } = await this.storage.store.append(stream, 'any', [fact('Noted', AWKWARD)]));
    await eventually('they can be read', WAIT_MS, async () => (await this.storage.store.head()) >= position || undefined);
  }

  async round(): Promise<void> {
    await this.append();
    await this.sealer.seal();
  }

  /** As a superuser, who can turn off the triggers that protect the facts. */
  async tamper(sql: string): Promise<void> {
    await this.storage.pool.query(`begin; set local session_replication_role = replica; ${sql}; commit`);
  }

  async verify(...args: string[]): Promise<Verification> {
    const { code, out } = await runCommandLine(this.env, 'audit', 'verify', '--json', ...args);
    const verification = JSON.parse(out) as Verification;
    expect({ code, out }).toMatchObject({ code: verification.verdict === 'intact' ? 0 : 1, out: expect.stringContaining('verdict') });
    return verification;
  }

  async findings(): Promise<string[]> {
    return (await this.verify()).findings.map(({ kind, where }) => `${kind}: ${where}`);
  }
}

const closeAll = (): Promise<unknown> => Promise.all(opened.splice(0).map((storage) => storage.close()));

const copyOfHome = (): string => {
  const home = join(folder, randomUUID());
  cpSync(join(folder, 'home'), home, { recursive: true });
  return home;
};

beforeAll(async () => {
  server = await startEventStoreServer();
  folder = mkdtempSync(join(tmpdir(), 'holdfast-audit-'));
  admin = openStorage({ eventStoreUrl: server.url, databaseUrl: server.url });
  for (const round of [1, 2, 3]) {
    await admin.pool.query(`create database after_${round} ${round === 1 ? '' : `template after_${round - 1}`}`);
    const installation = new Installation(`after_${round}`, join(folder, 'home'));
    await installation.storage.migrate();
    await installation.round();
    await closeAll();
  }
}, 120_000);
afterEach(closeAll);
afterAll(async () => {
  await admin.close();
  await server.stop();
  rmSync(folder, { recursive: true });
});

const B1 = "stream = 'b' and version = 1";
const edit = (set: string): string => `update event_store.events set ${set} where ${B1}`;

describe('tampering is found and located', () => {
  it.each([
    ['the data is edited', edit(`data = data || '{"z": 2}'`), ['fact-changed: version 1 of stream b']],
    ['the actor is edited', edit(`meta = meta || '{"actor": "somebody"}'`), ['fact-changed: version 1 of stream b']],
    ['the type is edited', edit("type = 'Other'"), ['fact-changed: version 1 of stream b']],
    ['the time is edited', edit("at = at - interval '1 ms'"), ['fact-changed: version 1 of stream b']],
    ['a fact is deleted', `delete from event_store.events where ${B1}`, ['fact-missing: version 1 of stream b']],
    ['the newest fact is deleted', "delete from event_store.events where stream = 'c' and version = 2", ['fact-missing: version 2 of stream c']],
    ['a stream is deleted', "delete from event_store.events where stream = 'a'", [0, 1, 2].map((version) => `fact-missing: version ${version} of stream a`)],
    [
      'a fact is inserted',
      `insert into event_store.events (tx, stream, version, event_id, type, schema_version, data, meta, at) select tx, 'd', 0, gen_random_uuid(), type, 1, data, meta, at from event_store.events where ${B1}`,
      ['fact-inserted: version 0 of stream d'],
    ],
    [
      'two facts are swapped',
      `update event_store.events one set tx = other.tx from event_store.events other where one.version = 1 and other.version = 1 and one.stream || other.stream in ('ab', 'ba')`,
      ['fact-moved: version 1 of stream a'],
    ],
    ['a fact is renumbered', edit('version = 7'), ['fact-changed: version 1 of stream b']],
    ['a checkpoint is dropped', 'delete from audit.checkpoints where number = 2', ['checkpoint-missing: checkpoint 3', 'rolled-back: checkpoint 2']],
    ['a checkpoint is edited', `update audit.checkpoints set checkpoint = checkpoint || '{"size": 8}' where number = 3`, ['checkpoint-forged: checkpoint 3']],
    ['a fact is deleted with its hash', `delete from event_store.events where ${B1}; delete from audit.links where ${B1}`, ['hashes-changed: checkpoint 2', 'chain-broken: version 1 of stream b']],
    ['all hashes and checkpoints are deleted', 'truncate audit.links, audit.checkpoints', ['rolled-back: checkpoint 1']],
  ])('when %s', async (_, sql, expected) => {
    const installation = await Installation.after(3);
    await installation.tamper(sql);
    expect(await installation.findings()).toEqual(expected);
  });

  it('when a fact is edited and its hash replaced', async () => {
    const installation = await Installation.after(3);
    await installation.tamper(edit("type = 'Other'"));
    const [first, edited] = await installation.storage.store.readStream('b');
    await installation.tamper(`update audit.links set hash = decode('${hashOfFact(edited!, hashOfFact(first!, null))}', 'hex') where ${B1}`);
    expect(await installation.findings()).toEqual(['hashes-changed: checkpoint 2', 'chain-broken: version 1 of stream b']);
  });

  it.each([
    ['another key', () => join(folder, randomUUID()), ['checkpoint-forged: checkpoint 1', 'rolled-back: checkpoint 1']],
    ['an unsuspecting worker', copyOfHome, ['rolled-back: checkpoint 1']],
  ])('when a fact is edited and everything is sealed again by %s', async (_, home, expected) => {
    const installation = await Installation.after(3);
    await installation.tamper(`${edit("type = 'Other'")}; truncate audit.links, audit.checkpoints`);
    await new Installation(installation.database, home()).sealer.seal();
    expect(await installation.findings()).toEqual(expected);
  });

  it('when the whole database is rolled back, also after new facts and a forged fact of a recovery', async () => {
    const installation = await Installation.after(1);
    expect(await installation.findings()).toEqual(['rolled-back: checkpoint 2']);
    await installation.storage.store.append('control-plane', 'any', [fact('ControlPlaneRecovered', { epoch: 1, backupAt: new Date().toISOString(), differences: [] })]);
    for (let round = 0; round < 3; round += 1) await installation.round();
    expect(await installation.findings()).toEqual(['rolled-back: checkpoint 2']);
  });

  it('when a fact is appended again with other data, and sealing goes on', async () => {
    const installation = await Installation.after(3);
    await installation.tamper("update event_store.events set type = 'Other', tx = pg_current_xact_id() where stream = 'c' and version = 2");
    await installation.round();
    expect(await installation.verify()).toMatchObject({ sealedFacts: 12, findings: [{ kind: 'fact-changed', where: 'version 2 of stream c' }] });
  });

  it('when a fact inside a stream is deleted before it is sealed', async () => {
    const installation = await Installation.after(3);
    await installation.append();
    await installation.append();
    await installation.tamper("delete from event_store.events where stream = 'b' and version = 3");
    await installation.sealer.seal();
    expect(await installation.findings()).toEqual(['fact-missing: version 3 of stream b']);
  });

  it('when only the list that people read is edited', async () => {
    const installation = await Installation.after(3);
    await advance(installation.storage.pool, installation.storage.store, PROJECTIONS.find(({ name }) => name === 'audit')!);
    expect(await installation.findings()).toEqual([]);
    const rowOf = (stream: string): string => `fact ->> 'stream' = '${stream}' and fact ->> 'version' = '1'`;
    await installation.tamper(`delete from read_models.audit where ${rowOf('a')}; update read_models.audit set fact = jsonb_set(fact, '{meta,actor}', '"somebody"') where ${rowOf('b')}`);
    const { code, out } = await runCommandLine(installation.env, 'audit', 'verify');
    expect([code, out]).toEqual([1, expect.stringMatching(/^list-differs: version 1 of stream a\..*\nlist-differs: version 1 of stream b\..*\n9 events are sealed.*\nThe audit log has changed/)]);
  });
});

describe('no tampering is found', () => {
  it('in sealed facts, in newer ones, or after a line of the file was cut short', async () => {
    const installation = await Installation.after(3);
    appendFileSync(installation.sealer.file, '\n{"at":"20');
    await installation.round();
    await installation.append();
    expect(await installation.verify()).toMatchObject({ verdict: 'intact', sealedFacts: 12, unsealedFacts: 3, checkpoints: 4, keptCheckpoints: 4 });
  });

  it('in the reservation of a DNS name that was listed before its cluster existed', async () => {
    const installation = await Installation.after(3);
    const { pool, store } = installation.storage;
    for (const [stream, type] of [['name-shop.test', 'DnsNameReserved'], ['cluster-cl-1', 'ClusterRequested']]) {
      await store.append(stream, 'any', [fact(type, { clusterId: 'cl-1', name: 'shop' })]);
      await installation.round();
      await advance(pool, store, PROJECTIONS.find(({ name }) => name === 'audit')!);
    }
    expect(await installation.findings()).toEqual([]);
  });

  it('in many facts of an earlier version, which several workers seal at once', async () => {
    const installation = await Installation.after(3);
    await installation.tamper(`insert into event_store.events (stream, version, event_id, type, schema_version, data, meta, at)
      select 'old-' || n % 7, n / 7, gen_random_uuid(), 'Old', 1, '{}', '{"actor": "a"}', now() - interval '1 year' from generate_series(0, 1199) n`);
    expect(await installation.verify())
      .toMatchObject({ verdict: 'incomplete', findings: [], gaps: [expect.stringMatching(/^Since .*, 1200 events are not sealed/)] });
    const sealers = [installation.sealer, new Installation(installation.database, installation.home).sealer];
    await Promise.all(sealers.map(async (sealer) => eventually('all is sealed', WAIT_MS, async () => !(await sealer.seal()) || undefined)));
    expect(await installation.verify()).toMatchObject({ verdict: 'intact', sealedFacts: 1209, checkpoints: 6 });
  });

  it('but it is said that a rollback cannot be excluded without kept checkpoints', async () => {
    const installation = await Installation.after(3);
    rmSync(installation.sealer.file);
    expect(await installation.verify()).toMatchObject({ verdict: 'incomplete', gaps: [expect.stringContaining('rollback')] });
    const copy = join(installation.home, 'copy.jsonl');
    writeFileSync(copy, `${JSON.stringify(await readLastCheckpoint(installation.storage.pool))}\n`);
    expect(await installation.verify('--against', copy)).toMatchObject({ verdict: 'intact' });
  });

  it('after a recovery, whose loss is named; a rollback behind the recovery is found', async () => {
    const installation = await Installation.after(1);
    const backupAt = new Date().toISOString();
    await installation.sealer.declareRecovery(backupAt);
    await installation.round();
    expect(await installation.verify()).toMatchObject({ verdict: 'intact', sealedFacts: 6, recoveries: [{ backupAt, lost: { facts: 6 } }] });
    expect((await runCommandLine(installation.env, 'audit', 'verify')).out).toContain('had sealed 6 more events than the backup');
    await installation.tamper('delete from event_store.events where version = 1; delete from audit.links where version = 1; delete from audit.checkpoints where number = 3');
    expect(await installation.findings()).toEqual(['rolled-back: checkpoint 3']);
  });

  it('after a move to KurrentDB, and after a recovery whose database is newer than its facts', async () => {
    const cluster = await KurrentDbCluster.start();
    try {
      const before = await Installation.after(3);
      await before.storage.copyTo(cluster.url, { switchOver: true });
      const moved = new Installation(before.database, before.home, cluster.url);
      await moved.round();
      expect(await moved.verify()).toMatchObject({ verdict: 'intact', sealedFacts: 12 });

      // As a backup does it: the facts first, then the database. As a recovery does it: the facts go into the database.
      const [backupAt, facts] = [new Date().toISOString(), join(moved.home, 'facts.jsonl')];
      await moved.storage.exportFacts(facts);
      await moved.round();
      await closeAll();
      const recovered = new Installation(before.database, before.home);
      await recovered.tamper('truncate event_store.events');
      await recovered.storage.importFacts(facts);
      await recovered.sealer.declareRecovery(backupAt);
      await recovered.round();
      expect(await recovered.verify()).toMatchObject({ verdict: 'intact', sealedFacts: 15, unsealedFacts: 0, recoveries: [{ lost: { facts: 3 } }] });
    } finally {
      await closeAll();
      await cluster.stop();
    }
  }, 120_000);
});

describe('a worker', () => {
  const { signal } = new AbortController();
  const DAY_MS = 86_400_000;
  const start = async (): Promise<{ installation: Installation; auditing: Auditing; alarms: () => Promise<unknown[]> }> => {
    const installation = await Installation.after(3);
    const auditing = new Auditing(installation.storage, readConfiguration(installation.env, REPOSITORY_ROOT), pino({ level: 'silent' }));
    await auditing.verify(signal, 0);
    expect(auditing.check()).toContain('checkpoint 3');
    return { installation, auditing, alarms: async () => (await installation.storage.store.readStream('audit-default')).map(({ data }) => data) };
  };

  it('verifies only new facts each minute and all each day, and records the same findings once', async () => {
    const { installation, auditing, alarms } = await start();
    await installation.tamper(edit("type = 'Other'"));
    for (const checkpoint of [4, 5]) {
      await installation.round();
      await auditing.verify(signal, 1);
      expect([auditing.check(), await alarms()]).toEqual([expect.stringContaining(`checkpoint ${checkpoint}`), []]);
    }
    for (const days of [1, 2]) await auditing.verify(signal, days * DAY_MS);
    expect(await alarms()).toEqual([{ findingCount: 1, kinds: ['fact-changed'] }]);
    expect(() => auditing.check()).toThrow('does not match its seals');
  });

  it.each([
    ['fact-changed', "update event_store.events set type = 'Other' where version = 3"],
    ['fact-missing', "delete from event_store.events where stream = 'b' and version = 3"],
    ['rolled-back', 'delete from audit.checkpoints where number > 2'],
  ])('finds %s in new facts at once', async (kind, sql) => {
    const { installation, auditing, alarms } = await start();
    await installation.round();
    await installation.tamper(sql);
    await auditing.verify(signal, 1);
    expect(await alarms()).toMatchObject([{ kinds: [kind] }]);
  });

  it('thins the file of checkpoints, which still shows a rollback', async () => {
    const installation = await Installation.after(3);
    for (let round = 0; round < 3; round += 1) await installation.round();
    const numbers = (): number[] => readFileSync(installation.sealer.file, 'utf8').trim().split('\n').map((line) => JSON.parse(line).number);
    await installation.sealer.thin();
    expect(new Set(numbers()).size).toBe(6);
    await installation.tamper('delete from audit.checkpoints where number > 4');
    await installation.sealer.thin(new Date(Date.now() + 2 * DAY_MS));
    // An hour may have begun during the test.
    expect([numbers()[0], numbers().slice(-2), numbers().length < 5]).toEqual([1, [5, 6], true]);
    expect(await installation.findings()).toEqual(['rolled-back: checkpoint 5']);
  });
});

it('the format is the one that docs/explanation/audit.md describes', async () => {
  const { storage, sealer, home } = await Installation.after(1);
  const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
  const { facts } = await storage.store.readAll({ after: '', limit: 10 });
  const root = facts.reduce((folded, { position: _, ...rest }) => sha256(folded + sha256(canonicalJson({ ...rest, previous: null }))), '');
  const { signature, ...signed } = JSON.parse(readFileSync(sealer.file, 'utf8').trim().split('\n')[0]!);
  expect(signed).toMatchObject({ number: 1, size: 3, root, previous: '' });
  const message = Buffer.from(`holdfast audit checkpoint 1\n${canonicalJson(signed)}`);
  expect(verifySignature(null, message, readFileSync(join(home, 'keys', 'audit-signing.pub')), Buffer.from(signature, 'base64'))).toBe(true);
});
