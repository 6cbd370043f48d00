import { EventEmitter } from 'node:events';
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import type { Pool } from 'pg';
import { Announcer, POLL_MS, WakeUp } from './announcements.js';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

/** Passes notifications from the announcer to the subscriber. The store's contract tests use a real server. */
const connected = () => {
  const client = Object.assign(new EventEmitter(), { query: async () => undefined });
  const query = async ({ values }: { values: string[] }) => client.emit('notification', { payload: values[0] });
  const pool = { connect: async () => client, query } as unknown as Pool;
  const wakeUp = new WakeUp(pool, { streamPrefix: 'cluster-', types: ['Wanted'] }, new AbortController().signal);
  /** Returns how long a subscriber at the position sleeps, on the fake clock. */
  const sleepsFor = async (position: string, meanwhile = () => undefined as void) => {
    const began = Date.now();
    let ms: number | undefined;
    void wakeUp.wait(position).then(() => (ms = Date.now() - began));
    await jest.advanceTimersByTimeAsync(0);
    meanwhile();
    await jest.advanceTimersByTimeAsync(POLL_MS);
    return ms;
  };
  return { announcer: new Announcer(pool), sleepsFor };
};

const wanted = { stream: 'cluster-1', types: ['Other', 'Wanted'], position: '2' };

it.each([
  ['a wanted fact', wanted, 0],
  ['an unknown append', undefined, 0],
  ['an append that is too large to describe', { ...wanted, types: Array.from({ length: 2000 }, () => 'Other') }, 0],
  ['another stream', { ...wanted, stream: 'operation-1' }, POLL_MS],
  ['another type', { ...wanted, types: ['Other'] }, POLL_MS],
  ['a fact that was read already', { ...wanted, position: '1' }, POLL_MS],
])('lets a subscriber sleep only if it has nothing to read: %s', async (_, appended, ms) => {
  const { announcer, sleepsFor } = connected();
  expect(await sleepsFor('1', () => announcer.announce(appended))).toBe(ms);
});

it('asks again soon, and ever less often, while an open transaction hides an announced fact', async () => {
  const { announcer, sleepsFor } = connected();
  await sleepsFor('1', () => announcer.announce(wanted));
  expect([await sleepsFor('1'), await sleepsFor('1'), await sleepsFor('1'), await sleepsFor('2')]).toEqual([5, 10, 20, POLL_MS]);
});

it('wakes once more after an unknown append, which the next one may have hidden', async () => {
  const { announcer, sleepsFor } = connected();
  const announceOther = () => announcer.announce({ ...wanted, types: ['Other'] });
  await sleepsFor('1', () => announcer.announce());
  expect([await sleepsFor('1', announceOther), await sleepsFor('1', announceOther)]).toEqual([0, POLL_MS]);
});
