import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import { readMember, type MemberConfiguration } from './configuration.js';
import type { Answer, Ask } from './requests.js';
import { admitMembers, memberStatuses, moveLeader, strandedAt } from './status.js';

const members = [1, 2, 3].map((number) => ({ name: `member-${number}`, address: `127.0.0.${number}` }));
const configuration: MemberConfiguration = {
  name: 'member-2',
  members,
  installation: 'abcd1234',
  etcdState: 'new',
  createsStore: false,
  storePassword: 'a-password-of-the-store',
  watchdog: 'none',
  environment: {},
};

describe("a member's configuration", () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-member-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  const read = (text: string): unknown => {
    writeFileSync(join(folder, 'member.json'), text);
    return readMember({ HOLDFAST_MEMBER: join(folder, 'member.json') });
  };

  it('is read only on a member', () => {
    expect(read(JSON.stringify(configuration))).toEqual(configuration);
    expect(readMember({})).toBeUndefined();
  });

  it.each([
    ['three servers', { members: members.slice(1) }],
    ['the same name or address', { members: members.with(0, { name: 'member-1', address: '127.0.0.2' }) }],
    ['an IP address', { members: members.with(0, { name: 'member-1', address: 'localhost' }) }],
    ['that of a member', { name: 'member-4' }],
    ['watchdog', { watchdog: 'watchdog 1' }],
    ['storePassword', { storePassword: '' }],
  ])('is refused with the words "%s"', (words, change) => {
    expect(() => read(JSON.stringify({ ...configuration, ...change }))).toThrow(words);
  });

  it('is not quoted if it is garbled', () => {
    expect(() => read('{"storePassword": secret}')).toThrow(/^(?!.*secret).*is not JSON/);
  });
});

const json = (status: number, body: object): Answer => ({ status, text: JSON.stringify(body) });
const replica = (more: object): Answer => json(503, { state: 'running', role: 'replica', xlog: { replayed_location: 7 }, ...more });
const LEADER = json(200, { state: 'running', role: 'primary' });
const STANDBY = replica({ replication_state: 'streaming', quorum_standby: true });
const LOST = { status: 0, text: 'no answer' };

/** Members whose Patronis give these answers, and never change them. */
const answering =
  (...stores: Answer[]): Ask =>
  async ({ address, part, path }) => {
    const store = stores[members.findIndex((member) => member.address === address)] ?? LOST;
    if (path === '/switchover') return { status: 200, text: 'Switched over to "member-3" instead of "member-2"' };
    return part === 'patroni' || store === LOST ? store : json(200, {});
  };

it.each([
  ['leader', LEADER],
  ['standby', STANDBY],
  ['catching-up', replica({ replication_state: 'streaming' })],
  ['catching-up', replica({ replication_state: 'streaming', quorum_standby: true, watchdog_failed: true })],
  ['catching-up', json(200, { state: 'running', role: 'replica' })],
  ['catching-up', json(503, { state: 'running', role: 'primary' })],
  ['down', json(200, { state: 'crashed', role: 'primary' })],
  ['down', LOST],
])('a store is %s if Patroni answers %j', async (store, answer) => {
  const [status] = await memberStatuses(configuration, answering(answer));
  expect(status).toMatchObject({ store, isActive: store === 'leader' });
  expect(status?.problems.length === 0).toBe(store === 'leader' || store === 'standby');
});

it('a move succeeds only if the named member leads', async () => {
  await moveLeader(configuration, 'member-1', answering(LEADER));
  await expect(moveLeader(configuration, 'member-2', answering(LEADER, replica({})))).rejects.toThrow('not ready');
  await expect(moveLeader(configuration, 'member-2', answering(LOST, STANDBY))).rejects.toThrow('no leader');
  await expect(moveLeader(configuration, 'member-2', answering(LEADER, STANDBY))).rejects.toThrow('instead of');
  await expect(moveLeader(configuration, 'member-9', answering(LEADER))).rejects.toThrow('no member member-9');
});

it('a move leads to a newer Holdfast, but never to an older one', async () => {
  const of = (committedAt: string, answer: Answer): Answer => json(answer.status, { ...JSON.parse(answer.text), tags: { version: '1.0.0', committedAt } });
  const ask = answering(of('2030-01-02', LEADER), of('2030-01-01', STANDBY), of('2030-01-03', STANDBY));
  expect((await memberStatuses(configuration, ask)).map(({ problems }) => problems.length)).toEqual([0, 1, 0]);
  await expect(moveLeader(configuration, 'member-2', ask)).rejects.toThrow('older Holdfast');
});

it('a copy counts as stranded only while two others have every commit', async () => {
  expect(await strandedAt(configuration, answering(LEADER, replica({}), STANDBY))).toBe(7);
  expect(await strandedAt(configuration, answering(LEADER, replica({}), LOST))).toBeUndefined();
  expect(await strandedAt(configuration, answering(STANDBY, replica({}), STANDBY))).toBeUndefined();
  expect(await strandedAt(configuration, answering(LEADER, STANDBY, STANDBY))).toBeUndefined();
  expect(await strandedAt(configuration, answering(LEADER, replica({ state: 'creating replica' }), STANDBY))).toBeUndefined();
});

it("etcd's members are replaced one at a time, and once", async () => {
  const changesFrom = async (...names: (string | undefined)[]): Promise<unknown[]> => {
    const known = names.map((name, index) => ({ ID: String(index), name, peerURLs: [`https://127.0.0.${index + 1}:7416`] }));
    const bodies: unknown[] = [];
    await admitMembers(configuration, async ({ body }) => {
      bodies.push(body);
      return json(200, { members: known });
    });
    return bodies.slice(1);
  };
  expect(await changesFrom('member-1', 'member-2', 'former')).toEqual([{ ID: '2' }, { peerURLs: ['https://127.0.0.3:7416'] }]);
  expect(await changesFrom('member-1', 'member-2', undefined)).toEqual([]);
  await expect(changesFrom('other', 'member-2', 'former')).rejects.toThrow('one member at a time');
});
