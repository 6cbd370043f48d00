// The messages in Kafka's backups. One server is the source and, once its topics are deleted, the target.
import { randomBytes, randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import { DAY_MS, HOUR_MS, MIB, type ServerBackup } from '@holdfast/domain';
import * as kafka from '@holdfast/engines/kafka';
import { CLOSED } from '../../../../engines/src/kafka/closing.js';
import { aclsOn } from '../../../../engines/src/kafka/rights.js';
import { ALL_BROKERS, BROKER } from '../../../../engines/src/kafka/settings.js';
import { diskOf } from '../../../../engines/src/kafka/view.js';
import { COMMIT_OFFSETS, CREATE_ACLS, DELETE_RECORDS, SET_SHARE_OFFSETS } from '../../../../engines/src/kafka/wire/requests.js';
import { inOrder, STEP_MS } from '../../../peers/in-order.js';
import { SUBJECT } from '../../../peers/kafka/client.js';
import { beforeTransfers, Topics, type Message } from '../../../peers/kafka/messages.js';
import { admitClients } from '../../../peers/last-backup.js';
import { PeersScene } from '../../../peers/peers.scene.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { folderRepository, type TestRepository } from '../../../support/repositories.js';

const COMPACTED = { 'cleanup.policy': 'compact', 'segment.ms': '1', 'min.cleanable.dirty.ratio': '0', 'delete.retention.ms': '0' };
const SETTINGS = {
  plain: { 'retention.ms': '-1' },
  large: { 'max.message.bytes': String(10 * MIB) },
  packed: {},
  stamped: { 'message.timestamp.type': 'LogAppendTime' },
  payments: {},
  state: COMPACTED,
  registry: { 'cleanup.policy': 'compact' },
  trimmed: {},
  reborn: {},
  aging: { 'retention.ms': String(3 * DAY_MS) },
};
const NAMES = Object.keys(SETTINGS);
const ODD: readonly Partial<Message>[] = [
  { key: null, value: '', time: 0 },
  { key: '', value: null, time: 1_000_000_000_000 },
  {
    key: 'ключ',
    value: 'wert',
    headers: [
      ['twice', 'a'],
      ['twice', ''],
      ['', null],
    ],
  },
];

const scene = new PeersScene(SUBJECT, 'single');
const topics = new Topics(scene);
const backups = kafka.backupsWithin({ objectBytesMax: 2 * MIB, transactionWaitMs: 0, sampleBytes: MIB });
const { check, change } = inOrder(() => scene.logs(15));
let store: TestRepository;
let chain: [ServerBackup, ...ServerBackup[]];
let source: { contents: Record<string, Message[]>; definitions: Awaited<ReturnType<Topics['definitions']>> };

beforeAll(async () => void (store = await folderRepository()));
afterAll(() => scene.close().finally(() => store.destroy()), STEP_MS);

const numbered = (prefix: string, length: number): string[] => Array.from({ length }, (_, at) => `${prefix}${at}`);
const inFirst = <T extends object>(name: string, fields: T) => [{ name, partitions: [{ index: 0, ...fields }] }];
const trim = (offset: number) => topics.asHoldfast((session) => session.ask(DELETE_RECORDS, { topics: inFirst('trimmed', { offset }), timeoutMs: 20_000 }));
const commit = (group: string, topic: string, offset: number) =>
  topics.asHoldfast((session) =>
    session.ask(COMMIT_OFFSETS, { group, generation: -1, member: '', instance: null, topics: inFirst(topic, { offset, epoch: -1, note: `of ${group}` }) }),
  );
/** Only segments that have a successor are compacted. */
const compactUntil = (isDone: (messages: Message[]) => boolean) =>
  holdsSoon(async () => {
    await topics.send('state', ['filler']);
    expect(isDone(await topics.read('state'))).toBe(true);
  });

describe('a backup of kafka', () => {
  change('is full at first', async () => {
    await scene.deploy(1);
    await topics.asHoldfast((session) => kafka.alterSettings(session, BROKER, [[ALL_BROKERS, { 'log.cleaner.backoff.ms': '100' }]]));
    for (const [name, settings] of Object.entries({ ...SETTINGS, doomed: {} })) await topics.create(name, settings);
    await topics.send('plain', ODD);
    await topics.send('large', [{ key: 'large', value: randomBytes(2 * MIB).toString('hex') }, 'small']);
    const alike = numbered('p', 300).map((key) => ({ key, value: 'x'.repeat(1000) }));
    await topics.send('packed', alike, { settings: { 'compression.type': 'zstd' } });
    await topics.send('registry', alike);
    for (const name of ['stamped', 'state', 'trimmed', 'reborn']) await topics.send(name, ['deleted', 'moved', 'kept']);
    await topics.send('aging', [{ key: 'old', time: Date.now() - 2.5 * DAY_MS }]);
    await topics.send('payments', ['aborted'], { name: 'a' });
    await topics.ask('abort', { name: 'a' });
    await topics.send('payments', ['late'], { name: 'b' });
    await topics.send('payments', ['behind']);
    chain = [await backups.take({ ...(await scene.backupJob(store)), prefix: 'base/a/' })];
    expect(chain[0]).toMatchObject({ isIncremental: false, objects: { length: 3 }, details: { messages: 'saved' } });
  });

  check('has a limited number of objects', async () => {
    const small = kafka.backupsWithin({ objectBytesMax: 1, objectsMax: 1 });
    await expect(small.take({ ...(await scene.backupJob(store)), prefix: 'base/z/' })).rejects.toThrow('do not fit a backup');
  });

  change('stores only what has changed, also while it runs', async () => {
    await topics.ask('commit', { name: 'b' });
    const [unread = NaN] = await topics.send('payments', ['unread']);
    await topics.send('payments', ['open'], { name: 'c' });
    await topics.ask('widen', { topic: 'plain', count: 3 });
    await topics.send('plain', ['second', { partition: 2, key: 'third' }]);
    await topics.send('state', [{ key: 'deleted', value: null }]);
    await compactUntil((messages) => messages.every(({ key }) => key !== 'deleted'));
    await topics.send('registry', [{ key: 'p1', value: null }]);
    await topics.send('trimmed', ['later']);
    await trim(1);
    await topics.drop('reborn');
    await topics.create('reborn');
    await topics.send('reborn', numbered('new', 5));
    await topics.send('doomed', ['gone']);
    await Promise.all([commit('billing', 'payments', unread), commit('slow', 'trimmed', 0), commit('done', 'trimmed', 4)]);
    await topics.asHoldfast((session) => session.ask(SET_SHARE_OFFSETS, { group: 'workers', topics: inFirst('payments', { offset: unread }) }));
    const tighter = { 'max.message.bytes': '1000', 'message.timestamp.before.max.ms': '1000', 'segment.bytes': String(MIB) };
    await topics.asHoldfast((session) => kafka.alterSettings(session, kafka.TOPIC, [['large', tighter]]));
    const meanwhile = async (): Promise<void> => {
      // The key's only message is now far beyond where the log ended when the backup began.
      await topics.send('state', [...numbered('other', 600), { key: 'moved', value: 'again' }]);
      await compactUntil((messages) => messages.every(({ value }) => value !== 'moved'));
      await topics.drop('doomed');
    };
    const job = beforeTransfers(await scene.backupJob(store), meanwhile);
    const second = await backups.take({ ...job, prefix: 'base/b/', parent: chain[0] });
    chain.push(second);
    source = { contents: await topics.contents(NAMES), definitions: await topics.definitions() };
    expect(second.isIncremental).toBe(true);
    expect(second.objects.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(100_000);
  });

  check('is verified in a sample, and says that a transaction stayed open', async () => {
    const proof = await backups.verify({ ...(await scene.backupJob(store)), chain });
    expect(proof).toMatch(/10 topics, .* 4 consumer groups, \d+ messages\. All 12\d\d messages were read .* stayed open, in 1 partition of payments\.$/);
  });

  change('is restored after a failed attempt, while clients are refused', async () => {
    await topics.ask('abort', { name: 'c' });
    await topics.drop(...NAMES);
    const [first, second] = chain as [ServerBackup, ServerBackup];
    const aged = { ...second, consistentAt: new Date(Date.now() - 47.5 * HOUR_MS).toISOString() };
    const job = { ...(await scene.backupJob(store)), chain: [first, aged] as const, withoutJobs: true as const };
    await expect(backups.restore({ ...job, chain: [aged] })).rejects.toThrow(/builds on base\/a\/messages-\d, which is in none of its parents/);
    await expect(backups.restore(beforeTransfers(job, (number) => (number === 2 ? Promise.reject(new Error('lost')) : undefined)))).rejects.toThrow('lost');
    await expect(topics.send('plain', ['intruder'])).rejects.toThrow(/TopicAuthorization/);
    await backups.restore(job);
    await backups.restore(beforeTransfers(job, () => Promise.reject(new Error('restored twice'))));
  });

  check('gives every committed message once, with its key, headers and time', async () => {
    const restored = await topics.contents(NAMES);
    const settled = (all: typeof restored) => ({ ...all, state: all['state']?.filter(({ key }) => key !== 'filler') });
    expect(settled(restored)).toEqual(settled(source.contents));
    expect(restored).toMatchObject({
      plain: [...ODD, { key: 'second' }, { partition: 2, key: 'third' }],
      payments: [{ key: 'late' }, { key: 'behind' }, { key: 'unread' }],
      trimmed: [{ key: 'moved' }, { key: 'kept' }, { key: 'later' }],
      reborn: { length: 5 },
      state: expect.arrayContaining([expect.objectContaining({ key: 'moved', value: 'again' })]),
    });
  });

  check('gives groups the first message that they had not read', async () => {
    const offsetOf = async (topic: string, key: string) => Number((await topics.read(topic)).find((message) => message.key === key)?.offset);
    const unread = await offsetOf('payments', 'unread');
    expect(await topics.ask('position', { topic: 'payments', name: 'billing' })).toEqual([unread, 'of billing']);
    expect(await topics.ask('share-position', { topic: 'payments', name: 'workers' })).toBe(unread);
    expect(await topics.ask('position', { topic: 'trimmed', name: 'slow' })).toEqual([await offsetOf('trimmed', 'moved'), 'of slow']);
    expect(await topics.ask('position', { topic: 'trimmed', name: 'done' })).toEqual([(await offsetOf('trimmed', 'later')) + 1, 'of done']);
  });

  check('keeps settings and compression, and raises only a retention that is about to delete', async () => {
    const { topics: found, acls } = await topics.definitions();
    const byName = (all: typeof found) => Object.fromEntries(all.map((topic) => [topic.name, topic]));
    const before = byName(source.definitions.topics);
    expect(byName(found)).toEqual({ ...before, aging: { ...before['aging'], settings: { 'retention.ms': String(5 * DAY_MS) } } });
    expect(new Set(acls)).toEqual(new Set(source.definitions.acls));
    expect(await backups.howToResumeJobs?.(scene.member())).toContain('raised by 48 hours for aging.');
    const { partitions } = await topics.asHoldfast(diskOf);
    expect(partitions.find(({ topic }) => topic === 'packed')?.bytes).toBeLessThan(30_000);
  });

  check('of an earlier release gives empty topics, and is no parent', async () => {
    await topics.drop(...NAMES);
    const job = await scene.backupJob(store);
    const groups = [{ name: 'readers', offsets: [{ topic: 'early', index: 0, offset: 17 }] }];
    const saved = { ...source.definitions, topics: [{ name: 'early', partitions: 1, copies: 1, settings: {} }], groups };
    const object = await job.repository.put('base/c/definitions.json', { argv: ['echo', JSON.stringify(saved)] }, job);
    const early = { objects: [object], isIncremental: false, consistentAt: chain[0].consistentAt, dataBytes: object.bytes, details: { engine: 'kafka 4' } };
    await backups.restore({ ...job, chain: [early] });
    expect([await topics.keys('early'), await topics.ask('position', { topic: 'early', name: 'readers' })]).toEqual([[], [0, '']]);
    expect(await backups.take({ ...job, prefix: 'base/d/', parent: early })).toMatchObject({ isIncremental: false });
  });

  check('before a deletion shuts clients out, and has what an open transaction has hidden', async () => {
    await topics.send('early', ['open'], { name: 'd' });
    await topics.send('early', ['behind']);
    await topics.asHoldfast((session) => session.ask(CREATE_ACLS, { acls: CLOSED.slice(1, 2) }));
    const { acls } = await topics.definitions();
    await scene.twice(() => admitClients(scene, false));
    await expect(topics.send('early', ['late'])).rejects.toThrow(/TopicAuthorization/);
    await expect(topics.ask('commit', { name: 'd' })).rejects.toThrow(/TransactionalIdAuthorization/);
    const job = await scene.backupJob(store);
    const last = await kafka.backupsWithin().take({ ...job, prefix: 'base/e/' });
    // As a repair does.
    await scene.start(...scene.members);
    expect(new Set(await topics.asHoldfast(aclsOn))).toEqual(new Set(acls));
    await topics.drop('early');
    await backups.restore({ ...job, chain: [last] });
    expect([await topics.keys('early'), new Set((await topics.definitions()).acls)]).toEqual([['behind'], new Set(acls)]);
  });

  check('of an idle cluster builds on all its parents, also in a second repository', async () => {
    const job = await scene.backupJob(store);
    const full = await backups.take({ ...job, prefix: 'base/f/' });
    const idle = await backups.take({ ...job, prefix: 'base/g/', parent: full });
    await topics.send('early', ['newest']);
    const links = [full, idle, await backups.take({ ...job, prefix: 'base/h/', parent: idle })] as const;
    expect(links).toMatchObject([{ isIncremental: false }, { isIncremental: true, objects: [{ bytes: 0 }, {}] }, { isIncremental: true }]);
    const second = store.repositories.open({ ...store.access, clusterId: randomUUID() });
    await second.check();
    const [from, to] = [await store.repository.attach(job.node.machine), await second.attach(job.node.machine)];
    for (const object of links.flatMap(({ objects }) => objects)) await to.copyFrom(from, object, job);
    rmSync(store.folder, { recursive: true });
    await topics.drop('early');
    await backups.restore({ ...(await scene.backupJob({ repository: second })), chain: links });
    expect(await topics.keys('early')).toEqual(['behind', 'newest']);
  });
});
