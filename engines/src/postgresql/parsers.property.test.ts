// HOLDFAST_TEST_RUNS gives each property more examples, and HOLDFAST_TEST_SEED others.
import { describe, expect, it } from '@jest/globals';
import type { ServerBackup } from '@holdfast/domain';
import * as fc from 'fast-check';
import { newestArchivedMs, obsolete, planReplay, restorableUntil, SEGMENT_BYTES } from './archived-log.js';
import {
  compareLsn,
  formatLsn,
  lagBytes,
  NotAnLsn,
  parseControlData,
  parseLsn,
  parseTimelineHistory,
  segmentSuffix,
  UnreadableControlData,
} from './log-position.js';

const RUNS = { numRuns: Number(process.env['HOLDFAST_TEST_RUNS'] ?? 200) };
const SEGMENT = BigInt(SEGMENT_BYTES);

const hex = (value: number | bigint, digits = 8): string => value.toString(16).toUpperCase().padStart(digits, '0');
const offset = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });

/** Valid text with a piece replaced. */
const damaged = (valid: fc.Arbitrary<string>): fc.Arbitrary<string> =>
  fc
    .tuple(
      valid,
      fc.nat(),
      fc.nat(3),
      fc.string({ unit: fc.oneof(fc.constantFrom(...'09AFaf-/.: \n'), fc.string({ unit: 'binary', maxLength: 1 })), maxLength: 3 }),
    )
    .map(([text, at, length, piece]) => text.slice(0, at % (text.length + 1)) + piece + text.slice((at % (text.length + 1)) + length));

const outcomeOf = <T>(parse: () => T, refusal: new (text: string) => Error): T | undefined => {
  try {
    return parse();
  } catch (error) {
    if (error instanceof refusal) return undefined;
    throw error;
  }
};

describe('log positions', () => {
  it('are read as they were printed, in either case, and ordered as their offsets', async () => {
    await fc.assert(
      fc.property(offset, offset, (one, other) => {
        const [a, b] = [formatLsn(one), formatLsn(other).toLowerCase()];
        expect([parseLsn(a), parseLsn(b), compareLsn(a, b), lagBytes(a, b)]).toEqual([
          one,
          other,
          Math.sign(Number(one - other)),
          Math.max(Number(one - other), 0),
        ]);
      }),
      RUNS,
    );
  });

  it('are refused when damaged, unless the whole text is another position', async () => {
    await fc.assert(
      fc.property(damaged(offset.map(formatLsn)), (text) => {
        const read = outcomeOf(() => formatLsn(parseLsn(text)), NotAnLsn);
        expect([undefined, text.toUpperCase().replace(/(^|\/)0+(?=\w)/g, '$1')]).toContain(read);
      }),
      RUNS,
    );
  });

  it('are read from a timeline history, whatever reasons and comments it has', async () => {
    const line = fc.record({ timeline: fc.integer({ min: 1 }), switchedAt: offset.map(formatLsn), reason: fc.string() });
    await fc.assert(
      fc.property(fc.array(line), (lines) => {
        const text = lines.map(({ timeline, switchedAt, reason }) => `${timeline}\t${switchedAt}\t${reason}\n\n # ${reason}\n`).join('');
        expect(parseTimelineHistory(text)).toEqual(lines.map(({ timeline, switchedAt }) => ({ timeline, switchedAt })));
      }),
      RUNS,
    );
  });

  it('come from damaged output of pg_controldata only with numbers that are numbers', async () => {
    const output = `Database cluster state: shut down\nDatabase system identifier: 7\nLatest checkpoint location: 0/28\nLatest checkpoint's TimeLineID: 3
Minimum recovery ending location: 0/0\nMin recovery ending loc's timeline: 0\nBytes per WAL segment: 16777216\n`;
    await fc.assert(
      fc.property(damaged(fc.constant(output)), (text) => {
        const control = outcomeOf(() => parseControlData(text), UnreadableControlData);
        if (control) expect([control.timeline, control.minRecoveryTimeline, control.segmentBytes].every(Number.isSafeInteger)).toBe(true);
      }),
      RUNS,
    );
  });
});

describe('names of archived logs', () => {
  const backupAt = (end: bigint): ServerBackup => ({
    ...{ objects: [], isIncremental: false, dataBytes: 0, consistentAt: new Date(10).toISOString() },
    details: { system: '7', timeline: '1', timelineStart: '0/0', startLsn: formatLsn(end), endLsn: formatLsn(end) },
  });
  type Branch = readonly [timeline: number, start: bigint];
  const FIRST: Branch = [1, 0n];
  const segmentName = ([timeline, start]: Branch, at: bigint, rest: string): string =>
    `log/7/${hex(timeline)}${segmentSuffix(at, SEGMENT)}-${hex(start, 16)}-${rest}`;
  const historyName = (child: Branch, parent: Branch, rest: string): string =>
    `log/7/${[child, parent].map(([timeline, start]) => `${hex(timeline)}-${hex(start, 16)}`).join('-')}-${rest}.history`;

  // Few different values, so that names meet.
  const branch = fc.oneof(
    fc.constant(FIRST),
    fc.tuple(
      fc.integer({ min: 1, max: 4 }),
      fc.nat(5).map((half) => (BigInt(half) * SEGMENT) / 2n),
    ),
  );
  const origin = fc.tuple(fc.constantFrom('a', 'b'), fc.nat(60)).map((parts) => parts.join('-'));
  const name = fc.oneof(
    {
      weight: 3,
      arbitrary: fc
        .tuple(branch, fc.nat(4), origin, fc.constantFrom('wal', 'mark'))
        .map(([on, at, by, kind]) => segmentName(on, BigInt(at) * SEGMENT, `${by}.${kind}`)),
    },
    { weight: 1, arbitrary: fc.tuple(branch, branch, origin).map((parts) => historyName(...parts)) },
  );
  const listing = fc.uniqueArray(fc.oneof({ weight: 5, arbitrary: name }, { weight: 1, arbitrary: damaged(name) }), { maxLength: 80, size: 'max' });

  it('lead as far as the first gap, at every position and in every order', async () => {
    const end = fc.bigInt({ min: 0n, max: 2n ** 63n });
    await fc.assert(
      fc.property(end, fc.shuffledSubarray([0, 1, 2, 3, 4, 5]), (from, present) => {
        const nameOf = (at: number): string => segmentName(FIRST, from + BigInt(at) * SEGMENT, `a-${20 + at}.wal`);
        const count = [0, 1, 2, 3, 4, 5, 6].findIndex((at) => !present.includes(at));
        const { segments, untilMs } = planReplay(backupAt(from), present.map(nameOf), Infinity);
        expect([segments.map((each) => each.name), untilMs]).toEqual([Array.from({ length: count }, (_, at) => nameOf(at)), count === 0 ? 10 : 19 + count]);
      }),
      RUNS,
    );
  });

  it('never give a replay with a gap, with an unlisted or obsolete file, or beyond their newest time', async () => {
    await fc.assert(
      fc.property(listing, fc.nat(2), fc.nat(70), (names, first, atMs) => {
        const backup = backupAt(BigInt(first) * SEGMENT + 40n);
        const { segments, histories, untilMs } = planReplay(backup, names, atMs);
        const removed = obsolete([backup], names);
        expect(segments.map(({ file }) => file.slice(8))).toEqual(segments.map((_, at) => segmentSuffix(BigInt(first + at) * SEGMENT, SEGMENT)));
        expect([...segments, ...histories].filter((each) => !names.includes(each.name) || removed.includes(each.name))).toEqual([]);
        expect(Math.max(untilMs, Date.parse(restorableUntil(backup, names)))).toBeLessThanOrEqual(Math.max(newestArchivedMs('7', names), 10));
      }),
      RUNS,
    );
  });

  it('do not take a file that PostgreSQL would never name for the next segment', () => {
    expect(planReplay(backupAt(256n * SEGMENT), [`log/7/000000010000000000000100-${hex(0, 16)}-a-20.wal`], 20).segments).toEqual([]);
  });

  it('are followed through 20,000 promotions, also if each names two parents', () => {
    const branchesOf = (timeline: number): Branch[] => (timeline === 1 ? [FIRST] : [0, 1].map((side) => [timeline, BigInt(100 + 2 * timeline + side)]));
    const names = Array.from({ length: 20_000 }, (_, at) => at + 2).flatMap((timeline) =>
      branchesOf(timeline).flatMap((child) => branchesOf(timeline - 1).map((parent) => historyName(child, parent, `a-${timeline}`))),
    );
    expect(planReplay(backupAt(40n), names, Infinity).histories).toHaveLength(20_000);
  });
});
