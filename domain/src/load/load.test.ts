import { describe, expect, it } from '@jest/globals';
import type { StatementCounter } from '../ports/load-reader.js';
import { loadLines } from './load-series.js';
import { acrossNodes, acrossTime, countedBetween, COUNTERS_MAX, keptCounters, OTHER, storableSubject, topOf, type LoadStep } from './load-steps.js';

const counter = (key: string, totalMs: number, calls: number, since = ''): StatementCounter => ({ key, since, totalMs, calls, rows: calls });
const reading = (seconds: number, counters: StatementCounter[], run = 'first') => ({ atMs: seconds * 1000, run, counters });
const step = (seconds: number, amounts: Record<string, number[]>, ...notes: string[]): LoadStep => ({
  seconds,
  entries: Object.entries(amounts).map(([id, each]) => ({ id, amounts: each })),
  notes,
});

describe('the difference of two readings', () => {
  const before = keptCounters(reading(0, [counter('a', 9000, 900)]));
  const amountsAt = (now: StatementCounter[], earlier = before) => countedBetween(earlier, reading(60, now))?.entries.map(({ amounts }) => amounts);

  it('has what ran between them, and all of a new statement', () => {
    expect(countedBetween(before, reading(60, [counter('a', 9010, 901), counter('b', 5, 2)]))).toEqual({
      seconds: 60,
      entries: step(0, { a: [10, 1, 1], b: [5, 2, 2] }).entries,
    });
    expect(amountsAt([counter('a', 9000, 900)])).toEqual([]);
  });
  it('starts from zero after a reset or an eviction', () => {
    expect(amountsAt([counter('a', 30, 3)])).toEqual([[30, 3, 3]]);
    expect(amountsAt([counter('a', 9900, 990, 'later')])).toEqual([[9900, 990, 990]]);
  });
  it('leaves out a timer that has wrapped, and what is no number', () => {
    expect(amountsAt([counter('a', 7, 901), counter('b', NaN, 1), counter('c', Infinity, 1)])).toEqual([]);
  });
  it('leaves out a statement that the earlier reading may have cut off', () => {
    const full = Array.from({ length: COUNTERS_MAX }, (_, at) => counter(String(at), 1, 1));
    expect(amountsAt([counter('b', 1e9, 1e6)], keptCounters(reading(0, full)))).toEqual([]);
  });
  it('keeps 40 bytes of a statement, and tells similar ones apart', () => {
    const all = Array.from({ length: COUNTERS_MAX }, (_, at) => counter(`16384-10-${at}`, at, at, `1700000000.${at}`));
    const kept = keptCounters(reading(0, all));
    expect([kept.numbers.byteLength, amountsAt(all.toReversed(), kept)]).toEqual([40 * COUNTERS_MAX, []]);
  });
  it('is unknown at first, after a restart, after a long gap and when the clock went back', () => {
    expect(countedBetween(undefined, reading(60, []))).toBeUndefined();
    for (const now of [reading(60, [], 'second'), reading(301, []), reading(0, [])]) expect(countedBetween(before, now)).toBeUndefined();
  });
});

describe('a step', () => {
  it('keeps the top by time and by calls, and the sum of the rest', () => {
    const entries = Array.from({ length: 100 }, (_, at) => ({ id: `s${at}`, amounts: [at, 100 - at, 1] }));
    const top = topOf('statements', [...entries, { id: OTHER, amounts: [0, 0, 5] }]);
    expect(top).toHaveLength(31);
    expect(top.map(({ id }) => id)).toEqual(expect.arrayContaining(['s0', 's9', 's80', 's99']));
    expect(top.find(({ id }) => id === OTHER)?.amounts[2]).toBe(75);
  });
  it('adds up nodes without adding their time', () => {
    expect(acrossNodes('waits', [step(60, { a: [6] }, 'x'), step(30, { a: [3] }, 'x'), step(0, {}, 'y')])).toEqual(step(60, { a: [9] }, 'x', 'y'));
  });
  it('has the sum of counts, and the last size that is known', () => {
    const steps = [step(60, { a: [1] }, 'old'), step(60, { a: [2] }), step(0, {}, 'new')];
    expect(acrossTime('waits', steps)).toEqual(step(120, { a: [3] }, 'new'));
    expect(acrossTime('tables', steps)).toEqual(step(60, { a: [2] }, 'new'));
  });
});

it('a subject is cut, holds no password and can be stored', () => {
  expect(storableSubject('statements', { name: 'x'.repeat(10_000_000) }).name).toHaveLength(2000);
  expect(storableSubject('statements', { name: "alter role a password 'secret'", user: 'a\0' })).toEqual({
    name: 'alter role a password [hidden]',
    user: 'a\uFFFD',
  });
  expect(storableSubject('tables', { name: `${'x'.repeat(199)}😀`, database: '😀' })).toEqual({ name: `${'x'.repeat(199)}\uFFFD`, database: '😀' });
});

describe('the lines of a chart', () => {
  const statements = [[step(60, { a: [6000, 6, 0], b: [600, 60, 1], gone: [60_000, 1, 0] })], [], [step(30, { b: [300, 30, 1] }), step(0, {})]];
  const isNamed = (id: string): boolean => id !== 'gone';

  it('are rates over the time that was measured, with gaps', () => {
    expect(loadLines('time', statements, 1, isNamed)).toMatchObject([
      { id: 'a', totalMs: 6000, calls: 6, meanMs: 1000, series: [0.1, null, 0] },
      { id: OTHER, totalMs: 60_900, calls: 91, rows: 2, series: [1.01, null, 0.01] },
    ]);
    expect(loadLines('calls', statements, 1, isNamed)[0]).toMatchObject({ id: 'b', series: [1, null, 1] });
    expect(loadLines('latency', statements, 1, isNamed)[0]).toMatchObject({ id: 'a', series: [1000, null, null] });
    expect(loadLines('waits', [[step(60, { a: [120] })], [step(60, {})]], 5, isNamed)).toEqual([{ id: 'a', meanSessions: 1, series: [2, 0] }]);
  });
  it('show the same growth however few the points are', () => {
    expect(loadLines('tables', [[step(1, { a: [10] }), step(1, { a: [30] })]], 5, isNamed)).toEqual([{ id: 'a', bytes: 30, growthBytes: 20, series: [30] }]);
  });
  it.each(['tables', 'databases'] as const)('show the growth of %s, and no size for one that is gone', (metric) => {
    expect(loadLines(metric, [[step(1, { a: [10], b: [50] })], [step(1, { a: [30] })]], 5, isNamed)).toEqual([
      { id: 'b', series: [50, null] },
      { id: 'a', bytes: 30, growthBytes: 20, series: [10, 30] },
    ]);
  });
});
