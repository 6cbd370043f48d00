// HOLDFAST_BENCH_MINUTES: how long (default 2; a day is 1440). HOLDFAST_BENCH_BUSY: busy processes on each machine (default 20).
import { readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { LEASE_QUIET_MS } from '@holdfast/domain';
import { LEASE_TIMES } from '../../infra/src/providers/debian/debian-leases.js';
import { request } from '../contracts/machines/machine.harness.js';
import { dockerHarness, type DockerHarness } from '../machines/machine.docker-harness.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, quantile, type Figure } from './figures.js';

const MINUTES = Number(process.env['HOLDFAST_BENCH_MINUTES'] ?? 2);
const BUSY = Number(process.env['HOLDFAST_BENCH_BUSY'] ?? 20);
const PORT = 5432;

export const leases: Benchmark = {
  name: 'leases',
  measures: `how old a primary's lease is when the next one takes effect, for ${MINUTES} minutes, with ${BUSY} busy processes on each of two containers. Needs Docker, or root to start one.`,
  run: async (context) => {
    if (!Number.isInteger(MINUTES) || MINUTES < 1 || !Number.isInteger(BUSY)) throw new Error('HOLDFAST_BENCH_MINUTES must be a whole number from 1, and HOLDFAST_BENCH_BUSY a whole number.');
    return using(dockerHarness, (harness) => harness.destroy(), (harness) => measure(harness, context));
  },
};

const measure = async ({ provider, docker, installation }: DockerHarness, { say }: BenchContext): Promise<Figure[]> => {
  const [primary, endpoint] = [await provider.create(request([PORT])), await provider.create(request())];
  if (primary.leases === undefined || endpoint.leases === undefined) throw new Error('These machines have no leases.');
  await primary.leases.install();
  await primary.leases.require(await endpoint.leases.grant(primary.id), endpoint.address, [PORT]);
  for (const machine of BUSY > 0 ? [primary, endpoint] : []) {
    await machine.ensureService({ name: 'busy', argv: ['perl', '-e', `for (2 .. ${BUSY}) { fork or last } 1 while 1`], stopSignal: 'SIGTERM' });
  }
  const { State } = await docker.getContainer(`holdfast.${installation}.${primary.id}`).inspect();
  const loads: number[] = [];
  let agesMs: number[] = [];
  while (loads.length < MINUTES) {
    await delay(60_000);
    const countBefore = agesMs.length;
    agesMs = readAges(State.Pid);
    if (agesMs.length <= countBefore) throw new Error('The lease holder was restarted, or has got no lease for a minute.');
    loads.push(Math.round(loadavg()[0] ?? NaN));
    say(`minute ${loads.length}: load ${loads.at(-1)}, ${agesMs.length} leases, the oldest ${quantile(agesMs, 1)} ms`);
  }
  const figure = (what: string, rank: number): Figure => ({ bench: 'leases', what, unit: 'ms', ours: quantile(agesMs, rank), runs: agesMs.length });
  const oldest = figure(`the oldest in ${MINUTES} minutes at a median load of ${median(loads)}; ${agesMs.filter((age) => age >= LEASE_TIMES.leaseMs).length} expired`, 1);
  return [figure('age of a lease at its renewal, median', 0.5), figure('99th percentile', 0.99), { ...oldest, goal: `< ${LEASE_QUIET_MS}`, met: oldest.ours < LEASE_QUIET_MS }];
};

/** The holder counts them itself: an observer would be delayed by the load, too. */
const readAges = (initPid: number): number[] =>
  readFileSync(`/proc/${initPid}/root/run/holdfast-lease/ages`, 'utf8').trim().split('\n').flatMap((line) => {
    const [ageMs = NaN, count = NaN] = line.split(' ').map(Number);
    return Array<number>(count).fill(ageMs);
  });
