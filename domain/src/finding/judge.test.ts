import { expect, it } from '@jest/globals';
import { DAY_MS, HOUR_MS, MIB, MINUTE_MS } from '../grammar/quantities.js';
import type { LockWait, Observation, SeenSession } from '../ports/checker.js';
import { durationText, FINDING_LIMITS, sizeText, withVisibleNames, type TroubleFinding } from './finding.js';
import { gaugesOf, judgeObservation } from './judge.js';

const remedy = { advice: 'Fix it.', statement: 'FIX' };
const judged = (seen: object): TroubleFinding[] => judgeObservation({ remedy, ...seen } as Observation, FINDING_LIMITS);
const session = (id: string, more: Partial<SeenSession> = {}): SeenSession => ({ id, user: 'app', transactionMs: 0, remedy, ...more });
const key = (first: bigint, value: bigint, last: bigint): object => ({ type: 'key', name: 'k', first, value, last, limitedBy: 'its type' });

it.each<[string, object, string, number, number]>([
  ['wraparound', { type: 'wraparound', counter: 'ids', most: 1000, database: 'app' }, 'used', 299, 300],
  ['cleanup-held', { type: 'horizon', holder: 'A slot' }, 'transactions', 9_999_999, 10_000_000],
  ['cleanup-held', { type: 'horizon', holder: 'A prepared transaction' }, 'forMs', 299_999, 300_000],
  ['cleanup-held', { type: 'purge' }, 'transactions', 999_999, 1_000_000],
  ['cleanup-held', { type: 'unfrozen', name: 't' }, 'transactions', 199_999_999, 200_000_000],
  ['connections', { type: 'connections', most: 100 }, 'used', 79, 80],
  ['bloat', { type: 'space', name: 't', bytes: 100 * MIB }, 'wastedBytes', 63 * MIB, 64 * MIB],
  ['bloat', { type: 'space', name: 't', bytes: 1000 * MIB }, 'wastedBytes', 499 * MIB, 500 * MIB],
  ['evictions', { type: 'evictions', withinMs: 1000, policy: 'lru', limitBytes: MIB }, 'keys', 0, 1],
  ['big-key', { type: 'key-size', key: 'k', keyType: 'hash' }, 'bytes', 10 * MIB - 1, 10 * MIB],
  ['slow-command', { type: 'slow-command', name: 'KEYS', count: 1, text: 'KEYS *' }, 'longestMs', 49, 50],
])('finds %s only from its limit on: %j', (kind, seen, field, below, at) => {
  expect([judged({ ...seen, [field]: below }), judged({ ...seen, [field]: at })]).toMatchObject([[], [{ kind, advice: 'Fix it.' }]]);
});

it('is critical from where an alert fires by default', () => {
  const connections = { type: 'connections', most: 100, idle: 3, topUser: 'app' };
  const all = [key(0n, 74n, 100n), key(0n, 75n, 100n), { ...connections, used: 89 }, { ...connections, used: 90 }].flatMap(judged);
  expect(all.map(({ severity }) => severity)).toEqual(['warning', 'critical', 'warning', 'critical']);
  expect(judged({ type: 'invalid-index', name: 'i', table: 't' })).toMatchObject([{ kind: 'invalid-index', severity: 'warning' }]);
});

it('measures keys in both directions, and gives their values exactly', () => {
  const keys = [key(-1n, -61n, -101n), key(-100n, 0n, 100n), key(5n, 5n, 5n), key(0n, 2n ** 63n - 2n, 2n ** 64n - 1n)];
  const gauges = [...keys, { type: 'purge' }].flatMap((seen) => gaugesOf(seen as Observation));
  expect(gauges.map(({ percent }) => percent)).toEqual([60, 50, 100, 50]);
  expect(gauges[3]?.evidence).toMatch(/9,223,372,036,854,775,806 .* 18,446,744,073,709,551,615/);
});

it('keeps users’ data apart from the rest, and passwords out of it', () => {
  const [big] = judged({ type: 'key-size', key: 'private', keyType: 'hash', bytes: 10 * MIB });
  expect(big).toMatchObject({ statement: undefined, data: { text: 'private', statement: 'FIX' } });
  const [long] = judged({ type: 'transaction', session: session('1', { transactionMs: HOUR_MS, text: "alter role a password 'b'" }) });
  expect(long?.data).toEqual({ text: 'alter role a password [hidden]' });
});

it('blames a session for the purge only if its transaction is old', () => {
  const advice = (transactionMs: number): unknown =>
    judged({ type: 'purge', transactions: 1_000_000, oldest: session('1', { transactionMs, remedy: { advice: 'End it.' } }) })[0]?.advice;
  expect([advice(MINUTE_MS - 1), advice(MINUTE_MS)]).toEqual(['Fix it.', 'End it.']);
});

it('tells an idle transaction from a long one', () => {
  const kinds = (transactionMs: number, idleMs?: number): string[] =>
    judged({ type: 'transaction', session: session('1', { transactionMs, idleMs }) }).map(({ kind }) => kind);
  expect([kinds(MINUTE_MS), kinds(MINUTE_MS, MINUTE_MS), kinds(5 * MINUTE_MS, 10)]).toEqual([[], ['idle-transaction'], ['long-transaction']]);
});

it('names the heads of lock queues, and counts each waiting session once', () => {
  const titles = (waitMs: number, blockers: Record<string, string[]>): string[] => {
    const waits = Object.entries(blockers).map(([sessionId, blockerIds]): LockWait => ({ sessionId, waitMs, blockerIds }));
    return judged({ type: 'locks', waits, sessions: ['a', 'b', 'c', 'd'].map((id) => session(id)), unknown: remedy }).map(({ title }) => title);
  };
  expect(titles(9_999, { b: ['a'] })).toEqual([]);
  expect(titles(10_000, { b: ['a'], c: ['a', 'b'], d: ['c'] })).toEqual(['Session a blocks 3 sessions']);
  expect(titles(10_000, { b: [], c: ['gone'], d: ['a'] })).toEqual(['A lock blocks 2 sessions', 'Session a blocks 1 session']);
  expect(titles(10_000, { a: ['b'], b: ['a'] })).toEqual([]);
});

it('escapes invisible characters in names, and gives no statement that has any', () => {
  const [finding] = judged({ type: 'invalid-index', name: 'a\u202e\n', table: 't' }) as [TroubleFinding];
  expect(withVisibleNames(finding)).toMatchObject({ title: 'The index a\\u{202e}\\u{a} is invalid', statement: 'FIX' });
  expect(withVisibleNames({ ...finding, statement: 'FIX "a\n"' })).toMatchObject({ statement: undefined, advice: expect.stringContaining('invisible') });
});

it('words times and sizes briefly', () => {
  expect([0, 80.5, 61_500, HOUR_MS + 61_000, DAY_MS + 61 * MINUTE_MS].map(durationText)).toEqual(['0s', '80ms', '1m1s', '1h1m', '1d1h']);
  expect([8192, MIB].map(sizeText)).toEqual(['8 KiB', '1 MiB']);
});
