import { setImmediate as settle } from 'node:timers/promises';
import type { NodeReading } from '@holdfast/domain';
import { expect, it } from '@jest/globals';
import { GIB, machineFor } from '../../../../../domain/src/cloud/offer.test-support.js';
import { onCloud, SEPARATE_DISKS } from '../../../../../domain/src/resize/resize.test-support.js';
import { DiskGrowth, type GrowthParts } from './disk-growth.js';
import { DiskWatch, type DiskParts } from '../watcher/disk-watch.js';
import { Remedies, type RemedyParts } from './remedies.js';

/** Watches three disks of 100 GiB that may grow to 120 for a few checks. Returns the facts and the warnings. */
const watch = async (freeGib: number, monthlyLimit: number): Promise<[object[], string[]]> => {
  const cluster = onCloud(machineFor({ disk: '100' }, SEPARATE_DISKS), { diskLimitBytes: 120 * GIB });
  const [facts, warnings, costs]: [object[], string[], object] = [[], [], { limits: { EUR: monthlyLimit * 1e6 }, reservations: [] }];
  const store = {
    now: async () => new Date(),
    listStreams: async () => [],
    readOperationBounds: async () => [],
    readStream: async () => [],
    readState: async (stream: string) => ({ state: stream.startsWith('costs') ? costs : cluster, last: { version: 7 } }),
    append: async (_: string, __: number, appended: object[]) => facts.push(...appended),
  };
  const parts = {
    ...{ store, direct: {}, clock: { now: () => new Date() }, nowMs: () => 0, keeperOf: () => undefined, catalogue: { offer: async () => SEPARATE_DISKS } },
    providers: { aws: { get: async () => ({ metrics: async () => ({ diskTotalBytes: 97 * GIB, diskFreeBytes: freeGib * GIB }) }) } },
    logger: { warn: ({ err }: { err: Error }) => warnings.push(err.message) },
  };
  const [disks, remedies] = [new DiskWatch(parts as unknown as DiskParts), new Remedies(parts as unknown as RemedyParts)];
  for (let check = 0; check < 4; check += 1) {
    const readings = cluster.nodes.map(({ id }) => disks.attach<NodeReading>({ nodeId: id, condition: 'healthy', evidence: '', since: '' }, undefined));
    disks.update({ cluster, readings }, cluster.nodes);
    await remedies.beginIfNeeded(cluster.id, cluster, readings);
    await settle();
  }
  return [facts, warnings];
};

it.each([10, 0])('requests one resize up to the limit when %i GiB are free, and reserves its cost', async (freeGib) => {
  const plan = { kind: 'resize-cluster', machines: Array(3).fill({ diskBytes: 120 * GIB }), expectedWritePauseMs: 0 };
  expect(await watch(freeGib, 1_000)).toMatchObject([[{ type: 'CostReserved' }, { data: { plan }, meta: { actor: 'system:watcher' } }], []]);
});

it('requests none while there is room, or above the monthly limit', async () => {
  expect(await watch(20, 1_000)).toEqual([[], []]);
  expect(await watch(10, 350)).toEqual([[], [expect.stringContaining('exceeds its monthly limit')]]);
});

it('plans growth that restarts nodes only when the window opens', async () => {
  const window = { day: 'sunday', time: '03:00', timeZone: 'UTC', lengthMs: 3_600_000, autoUpdate: 'off', setAt: '' } as const;
  const cluster = onCloud(machineFor({}), { diskLimitBytes: 1000 * GIB, schedule: { window, operations: [] } });
  const disk = { outgrownBytes: machineFor({}).diskBytes };
  const readings = cluster.nodes.map(({ id }): NodeReading => ({ nodeId: id, condition: 'healthy', evidence: '', since: '', disk }));
  let plans = 0;
  const growth = new DiskGrowth({ store: { readState: async () => void (plans += 1) } } as unknown as GrowthParts, 'test', async () => undefined);
  await growth.beginIfDue(cluster, readings, new Date('2027-01-03T02:59Z'));
  expect(plans).toBe(0);
  await growth.beginIfDue(cluster, readings, new Date('2027-01-03T03:00Z'));
  expect(plans).toBe(1);
});
