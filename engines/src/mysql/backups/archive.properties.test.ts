import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import type { ServerBackup } from '@holdfast/domain';
import * as fc from 'fast-check';
import { obsolete, parseArchive, planReplay, restorableUntil, timelineAt } from './archive.js';
import { FIND_RANGE } from './sandbox.js';

const TEST_MS = 600_000;
const small = fc.nat(12);
const timeline = fc.constantFrom(0, 4, 8);
const nameOf = (...numbers: number[]): string => `log/binlog-${numbers.map((number, at) => String(number).padStart(at < 2 ? 13 : 1, '0')).join('-')}`;
const segment = fc.tuple(timeline, small, small, fc.nat(5)).map(([line, timeMs, from, count]) => nameOf(line, timeMs, from, from + count));
const promotion = fc.tuple(timeline, timeline, small).map((numbers) => `log/promotion-${numbers.join('-')}`);
const field = fc.oneof(small.map(String), fc.stringMatching(/^\d{12,14}$/), fc.constantFrom('', '9'.repeat(400), '1e3', ' 1', '1\n', '٣'), fc.string());
const odd = fc
  .tuple(fc.constantFrom('log/binlog', 'log/promotion', 'log/'), fc.array(field, { minLength: 3, maxLength: 5 }))
  .map((parts) => parts.flat().join('-'));
const names = fc.uniqueArray(fc.oneof({ arbitrary: segment, weight: 5 }, promotion, odd), { maxLength: 25, size: 'max' });
const backup = fc.tuple(timeline, small, small).map(([line, timeMs, at]): ServerBackup => ({
  objects: [],
  isIncremental: false,
  dataBytes: 0,
  consistentAt: new Date(timeMs).toISOString(),
  details: { timeline: String(line), from: String(at), to: String(at) },
}));

describe('the names of archived binary logs', () => {
  it(
    'are read back as the archiver writes them',
    async () => {
      const [time, position] = [fc.integer({ min: 0, max: 10 ** 13 - 1 }), fc.maxSafeNat()];
      await fc.assert(
        fc.property(time, time, position, position, (line, timeMs, from, to) => {
          const name = nameOf(line, timeMs, from, to);
          expect(parseArchive([name, `${name}.tmp`, `x/${name}`]).segments).toEqual([{ name, timeline: line, timeMs, from, to }]);
        }),
      );
    },
    TEST_MS,
  );

  it(
    'give a replay without a gap for each restorable time and for no other, whatever else the repository holds',
    async () => {
      await fc.assert(
        fc.property(backup, names, small, (one, all, atMs) => {
          const steps = planReplay(one, all, atMs);
          expect(steps !== undefined).toBe(atMs >= Date.parse(one.consistentAt) && atMs <= Date.parse(restorableUntil(one, all)));
          let position = Number(one.details['from']);
          for (const {
            segment: { from, to, name },
            until,
          } of steps ?? []) {
            expect([from <= position, until > position, until <= to]).toEqual([true, true, true]);
            expect(timelineAt(one, all, atMs).segments.map((it) => it.name)).toContain(name);
            position = until;
          }
        }),
      );
    },
    TEST_MS,
  );

  it(
    'are obsolete only if no replay of a kept backup reads them',
    async () => {
      await fc.assert(
        fc.property(fc.array(backup, { minLength: 1, maxLength: 3 }), names, small, (backups, all, atMs) => {
          const read = backups.flatMap((one) => planReplay(one, all, atMs) ?? []).map((step) => step.segment.name);
          expect(obsolete(backups, all).filter((name) => read.includes(name))).toEqual([]);
        }),
      );
    },
    TEST_MS,
  );
});

describe('the search for the transactions to replay', () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-range-'));
  afterAll(() => rmSync(folder, { recursive: true }));

  const event = (type: number, seconds: number, body: Uint8Array): Buffer => {
    const header = Buffer.alloc(19);
    header.writeUInt32LE(seconds);
    header.writeUInt8(type, 4);
    header.writeUInt32LE(19 + body.length, 9);
    return Buffer.concat([header, body]);
  };
  const search = (events: readonly Buffer[], reached: number, until: number, atMs: number): number[] => {
    const path = join(folder, 'segment');
    writeFileSync(path, Buffer.concat([Buffer.alloc(4), ...events]));
    const argv = ['-c', 'ulimit -v 300000; exec perl - "$@"', 'sh', path, ...[0, reached, until, atMs].map(String), 'ff'.repeat(6)];
    const { status, stdout, stderr } = spawnSync('sh', argv, { input: FIND_RANGE, encoding: 'utf8', timeout: 60_000 });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    return stdout.split(' ').map(Number);
  };

  it(
    'finds the bytes of those after a position, up to another position or a time',
    async () => {
      await fc.assert(
        fc.property(fc.array(fc.uint8Array()), small, small, fc.integer({ min: 1, max: 12 }), (bodies, reached, until, seconds) => {
          const transactions = bodies.map((body, at) =>
            Buffer.concat([event(162, at, new Uint8Array(new BigUint64Array([BigInt(at + 1)]).buffer)), event(23, at, body)]),
          );
          const offsetAfter = (count: number): number => 4 + Buffer.concat(transactions.slice(0, count)).length;
          const last = Math.min(bodies.length, until, seconds);
          const [start, stop, position] = search(transactions, reached, until, seconds * 1000);
          expect(last > reached ? [start, stop, position] : [start, position]).toEqual(
            last > reached ? [offsetAfter(reached), offsetAfter(last), last] : [0, reached],
          );
        }),
      );
    },
    TEST_MS,
  );

  it(
    'stays inside any file',
    async () => {
      const any = fc.oneof(
        fc.tuple(fc.constantFrom(2, 33, 42, 162), small, fc.uint8Array({ maxLength: 70, size: 'max' })).map((parts) => event(...parts)),
        fc.uint8Array().map((it) => Buffer.from(it)),
      );
      await fc.assert(
        fc.property(fc.array(any), small, (events, until) => {
          const [start = NaN, stop = NaN, position] = search(events, 0, until, 5_000);
          expect([start <= stop, stop <= 4 + Buffer.concat(events).length, Number(position) <= until]).toEqual([true, true, true]);
        }),
      );
    },
    TEST_MS,
  );
});
