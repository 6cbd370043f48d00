import { setImmediate as settle } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import { MachineUnreachable, type DiskKeeper, type LogBounding, type NodeCondition, type NodeReading } from '@holdfast/domain';
import { existing, servingCluster } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { DiskWatch, type DiskParts } from './disk-watch.js';

const GIB = 1024 ** 3;
const CONTENTS = { dataBytes: GIB, logBytes: 0, keptBytes: 0, workBytes: 0, otherBytes: 0 };

/** A primary and two replicas with disks of 100 GiB. */
class Scene {
  cluster = existing(...servingCluster());
  freeGib: (number | 'lost' | 'hangs')[] = [50, 50, 50];
  conditions: NodeCondition[] = ['healthy', 'healthy', 'healthy'];
  readings: NodeReading[] = [];
  readonly asked: number[] = [];
  readonly bounded: LogBounding[] = [];
  losses: string[] = [];
  watch = this.newWatch();
  private nowMs = 0;
  readonly keeper: DiskKeeper = { survey: async () => CONTENTS, boundLog: async (bounding) => (this.bounded.push(bounding), this.losses) };

  newWatch(): DiskWatch {
    const get = async (id: string): Promise<object> => ({ metrics: () => this.metrics(this.cluster.nodes.findIndex((node) => node.id === id)) });
    const warn = ({ err }: { err: Error }): never => {
      throw err;
    };
    const parts = { providers: { [this.cluster.provider]: { get } }, logger: { warn }, reach: async () => [], nowMs: () => this.nowMs };
    return new DiskWatch({ ...parts, keeperOf: () => this.keeper } as unknown as DiskParts);
  }

  /** Checks once a second, and returns the primary's reading. */
  async pass(seconds: number): Promise<NodeReading | undefined> {
    for (let second = 0; second < seconds; second += 1) {
      const { cluster, watch } = this;
      const found = cluster.nodes.map(({ id }, at) => ({ nodeId: id, condition: this.conditions[at] ?? 'unknown', evidence: '', since: String(this.nowMs) }));
      this.readings = found.map((reading, at) => watch.attach(reading, this.readings[at]));
      watch.update({ cluster, readings: this.readings }, cluster.nodes);
      await settle();
      this.nowMs += 1_000;
    }
    return this.readings[0];
  }

  private async metrics(at: number): Promise<object> {
    this.asked.push(at);
    const free = this.freeGib[at];
    if (free === 'lost') throw new MachineUnreachable('It is off.');
    return free === 'hangs' ? new Promise(() => undefined) : { diskTotalBytes: 100 * GIB, diskFreeBytes: Number(free) * GIB };
  }
}

const stoppedByDisk = async (): Promise<Scene> => {
  const scene = new Scene();
  await scene.pass(10);
  [scene.freeGib, scene.conditions[0]] = [[0, 0.1, 50], 'unreachable'];
  await scene.pass(3);
  return scene;
};

it('names the nodes of standbys, for which no log is kept beyond the bound', async () => {
  const scene = new Scene();
  scene.cluster = { ...scene.cluster, standbys: [{ id: 'cl-west', name: 'west', nodeNames: ['west-1', 'west-2'], addresses: [] }] };
  scene.freeGib[0] = 4;
  await scene.pass(60);
  expect(scene.bounded[0]?.standbyNodes).toEqual(['west-1', 'west-2']);
});

it('an ordinary failure costs one reading of the failed node, which nobody waits for', async () => {
  const scene = new Scene();
  await scene.pass(10);
  [scene.freeGib[0], scene.conditions[0]] = ['hangs', 'unreachable'];
  expect([(await scene.pass(10))?.disk, scene.asked]).toEqual([undefined, [0, 1, 2, 0]]);
});

it('a server that has stopped with a full disk has all disks read at once', async () => {
  const { readings } = await stoppedByDisk();
  expect(readings.map(({ disk }) => disk?.fullness)).toEqual(['full', 'full', undefined]);
  expect(readings[0]?.disk?.contents).toEqual(CONTENTS);
});

it('also if its disk was known to be full before: the others may have filled since', async () => {
  const scene = new Scene();
  scene.freeGib[0] = 0;
  await scene.pass(10);
  [scene.freeGib[1], scene.conditions[0]] = [0, 'unreachable'];
  await scene.pass(2);
  expect(scene.readings[1]?.disk?.fullness).toBe('full');
});

it('its starts and crashes are one fault, and it gets time to start once there is room', async () => {
  const scene = await stoppedByDisk();
  const since = scene.readings[0]?.since;
  scene.conditions[0] = 'not-serving';
  expect((await scene.pass(2))?.since).toBe(since);
  [scene.freeGib[0], scene.conditions[0]] = [50, 'unreachable'];
  expect([(await scene.pass(20))?.disk?.fullness, (await scene.pass(20))?.disk?.fullness]).toEqual(['freed', undefined]);
});

it('what was known of a disk passes to the next watcher, and ends with the machine', async () => {
  const scene = await stoppedByDisk();
  scene.watch = scene.newWatch();
  scene.watch.resume(scene.readings);
  scene.freeGib[0] = 'lost';
  expect([(await scene.pass(1))?.disk?.fullness, (await scene.pass(1))?.disk?.fullness]).toEqual(['full', undefined]);
});

it('log is bounded when the free space moves, but during an operation only on a disk that is nearly full', async () => {
  const scene = new Scene();
  await scene.pass(120);
  expect(scene.bounded).toEqual([]);
  const idle = scene.cluster;
  [scene.cluster, scene.freeGib[0], scene.conditions[1], scene.losses] = [
    { ...idle, busyWith: { operationId: 'op', kind: 'add-node' } },
    40,
    'unreachable',
    ['Gone.'],
  ];
  await scene.pass(60);
  expect(scene.bounded).toEqual([]);
  scene.freeGib[0] = 4;
  expect((await scene.pass(60))?.disk?.dropped).toBe('Gone.');
  expect(scene.bounded[0]).toMatchObject({ isShort: true, diskFreeBytes: 4 * GIB, absent: [idle.nodes[1]?.name] });
  [scene.cluster, scene.freeGib[0], scene.losses] = [idle, 40, []];
  expect((await scene.pass(16 * 60))?.disk?.dropped).toBeUndefined();
  expect(scene.bounded).toContainEqual(expect.objectContaining({ isShort: false, diskFreeBytes: 40 * GIB }));
});

it('adds the faults that a peer’s files show to its warnings, while they last', async () => {
  const scene = new Scene();
  const warnings = async () => scene.watch.attach({ ...(await scene.pass(61)), peer: { warnings: ['Own.'] } }, undefined).peer.warnings;
  scene.keeper.findFaults = async () => ['Damaged.'];
  expect(await warnings()).toEqual(['Own.', 'Damaged.']);
  scene.keeper.findFaults = async () => [];
  expect(await warnings()).toEqual(['Own.']);
});

it('reports data that a server would misread, also after a change of the watcher, until it is repaired', async () => {
  const scene = new Scene();
  scene.keeper.checkData = async () => ['Stale.'];
  expect((await scene.pass(3 * 60))?.disk).toEqual({ misread: 'Stale.' });
  scene.watch = scene.newWatch();
  scene.watch.resume(scene.readings);
  expect((await scene.pass(1))?.disk).toEqual({ misread: 'Stale.' });
  scene.keeper.checkData = async () => [];
  expect((await scene.pass(11 * 60))?.disk).toBeUndefined();
});
