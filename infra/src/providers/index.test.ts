import { describe, expect, it } from '@jest/globals';
import type { MachineListing, MachineStanding, Provider } from '@holdfast/domain';
import { reap, type ReaperOptions } from './index.js';

const NOW = Date.parse('2026-11-21T12:00:00Z');
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const before = (ms: number): string => new Date(NOW - ms).toISOString();

const machine = (machineId: string, age: number, quarantinedFor?: number): MachineListing => ({
  machineId,
  clusterId: 'c',
  name: machineId,
  address: '127.1.0.1',
  createdAt: before(age),
  ...(quarantinedFor === undefined ? { state: 'present' } : { state: 'quarantined', quarantinedAt: before(quarantinedFor) }),
});

/** Only what the reaper may call; anything else fails the test. */
const look = async (machines: readonly MachineListing[], others: Readonly<Record<string, MachineStanding>>, options: Partial<ReaperOptions> = {}, failing: readonly string[] = []) => {
  const calls: string[] = [];
  const act = (what: string) => async (machineId: string) => {
    if (failing.includes(machineId)) throw new Error(`${machineId} resists`);
    calls.push(`${what} ${machineId}`);
  };
  const provider = { list: async () => [...machines], quarantine: act('quarantine'), destroy: act('destroy') } as unknown as Provider;
  const readStandings: ReaperOptions['readStandings'] = async (listed) => new Map(listed.map(({ machineId }) => [machineId, others[machineId] ?? 'released']));
  const report = await reap(provider, { readStandings, clock: { now: () => new Date(NOW) }, ...options });
  const ids = (listings: readonly MachineListing[]): string[] => listings.map(({ machineId }) => machineId);
  const { failed, quarantined, removed, waiting, wanted, unknown } = report;
  return { calls, quarantined: ids(quarantined), removed: ids(removed), waiting: ids(waiting), wanted: ids(wanted), unknown: ids(unknown), failed: failed.map((failure) => failure.machine.machineId) };
};

const nothing = { calls: [], quarantined: [], removed: [], waiting: [], wanted: [], unknown: [], failed: [] };

describe('the reaper', () => {
  it('lets machines that are in use or kept be, however old', async () => {
    expect(await look([machine('a', 1000 * HOUR), machine('b', 1000 * HOUR)], { a: 'in-use', b: 'kept' })).toEqual(nothing);
  });
  it('sets a released machine aside, and only sets it aside', async () => {
    expect(await look([machine('a', 1000 * HOUR), machine('b', HOUR)], { b: 'in-use' })).toEqual({ ...nothing, calls: ['quarantine a'], quarantined: ['a'] });
  });
  it('reports what no fact names, and never touches it, running or in quarantine', async () => {
    expect(await look([machine('a', 1000 * HOUR), machine('b', 1000 * HOUR, 1000 * HOUR)], { a: 'unknown', b: 'unknown' })).toEqual({ ...nothing, unknown: ['a', 'b'] });
  });
  it('lets a young one be: it may be in creation', async () => {
    expect(await look([machine('a', 30 * MINUTE - 1)], {})).toEqual(nothing);
    expect((await look([machine('a', 30 * MINUTE)], {})).quarantined).toEqual(['a']);
    expect((await look([machine('a', 2 * MINUTE)], {}, { ageMinMs: MINUTE })).quarantined).toEqual(['a']);
  });
  it('removes it after the grace time in quarantine, not after its age', async () => {
    expect(await look([machine('a', 1000 * HOUR, 72 * HOUR - 1)], {})).toEqual({ ...nothing, waiting: ['a'] });
    expect(await look([machine('a', 1000 * HOUR, 72 * HOUR)], {})).toEqual({ ...nothing, calls: ['destroy a'], removed: ['a'] });
    expect((await look([machine('a', 5 * HOUR, 2 * HOUR)], {}, { graceMs: HOUR })).removed).toEqual(['a']);
  });
  it('removes nothing whose time in quarantine is not known', async () => {
    const { quarantinedAt: _, ...unmarked } = machine('a', 1000 * HOUR, 100 * HOUR);
    expect(await look([unmarked], {})).toEqual({ ...nothing, waiting: ['a'] });
  });
  it('never removes what is in use or kept, and reports it when it is in quarantine', async () => {
    expect(await look([machine('a', 1000 * HOUR, 1000 * HOUR), machine('b', 1000 * HOUR, 1000 * HOUR)], { a: 'in-use', b: 'kept' })).toEqual({ ...nothing, wanted: ['a', 'b'] });
  });
  it('goes on with the others when one resists', async () => {
    const found = await look([machine('a', HOUR), machine('b', HOUR), machine('c', HOUR, 80 * HOUR), machine('d', HOUR, 80 * HOUR)], {}, {}, ['a', 'c']);
    expect(found).toEqual({ ...nothing, calls: ['quarantine b', 'destroy d'], quarantined: ['b'], removed: ['d'], failed: ['a', 'c'] });
  });
  it('touches nothing when facts cannot be read', async () => {
    const calls: string[] = [];
    const provider = { list: async () => [machine('a', HOUR)], quarantine: async () => void calls.push('quarantine') } as unknown as Provider;
    const readStandings = (): Promise<never> => Promise.reject(new Error('down'));
    await expect(reap(provider, { readStandings, clock: { now: () => new Date(NOW) } })).rejects.toThrow('down');
    expect(calls).toEqual([]);
  });
});
