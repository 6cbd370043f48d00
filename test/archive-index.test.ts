// The keeper's index of the archived log, and a restore's listing, against the drivers' answers for the whole listing.
import { describe, expect, it } from '@jest/globals';
import type { Backup, ListPage } from '@holdfast/domain';
import * as fc from 'fast-check';
import { ArchiveIndex, type ArchiveLimits, type CheckedArchive } from '../activities/src/lib/backups/archive-index.js';
import { ArchivedLog, inEra } from '../activities/src/lib/backups/archived-log.js';
import { planReplay } from '../engines/src/postgresql/archived-log.js';
import { findReplayTo } from '../engines/src/postgresql/replay-listing.js';
import { type GeneratedEngine, MYSQL, pageOf, POSTGRESQL, scheduled, steadyArchive } from './support/generated-archive.js';

const TEST_MS = 300_000;
const SMALL: ArchiveLimits = { firstPage: 5, page: 40, charactersMax: 2 ** 20 };

class Scene {
  names: string[] = [];
  backups: Backup[] = [];
  listed = 0;
  readonly index: ArchiveIndex;

  constructor(
    private readonly engine: GeneratedEngine,
    limits?: ArchiveLimits,
  ) {
    this.index = new ArchiveIndex(engine.driver(limits && 16), limits);
  }

  readonly listPage: ListPage = async (prefix, request) => {
    const page = pageOf(this.names, prefix, request);
    this.listed += page.length;
    return page;
  };

  add(names: readonly string[]): void {
    this.names = [...this.names, ...names].sort();
  }

  /** Also removes what is obsolete. */
  async check(): Promise<CheckedArchive> {
    this.listed = 0;
    const checked = await this.index.check({ listPage: this.listPage, kept: async () => this.backups, inTurn: (work) => work() });
    const removed = new Set(checked.obsolete);
    this.names = this.names.filter((name) => !removed.has(name));
    return checked;
  }

  whole(): ArchivedLog {
    return new ArchivedLog(this.engine.driver(), this.names);
  }

  timesIn(log: ArchivedLog): string[] {
    return this.backups.map((backup) => log.restorableUntil(backup, {}));
  }
}

const event = fc.oneof(
  { weight: 4, arbitrary: fc.record({ does: fc.constant('write'), count: fc.integer({ min: 1, max: 90 }) }) },
  { weight: 4, arbitrary: fc.record({ does: fc.constant('check'), count: fc.constant(0) }) },
  { weight: 6, arbitrary: fc.record({ does: fc.constantFrom('idle', 'fail over', 'back up', 'expire', 'hold back', 'deliver'), count: fc.nat(30) }) },
);
const history = fc.array(event, { maxLength: 40, size: 'max' });

const live = async (scene: Scene, engine: GeneratedEngine, events: readonly { does: string; count: number }[], era: number, check: () => Promise<void>) => {
  const archiver = engine.archiver();
  const add = (names: string[]): void => scene.add(names.map((name) => inEra(name, era)));
  const late: string[] = [];
  scene.backups.push(scheduled(archiver.backUp(), era));
  add(archiver.write());
  for (const { does, count } of events) {
    if (does === 'write' || does === 'idle') add(Array.from({ length: count }, () => archiver[does]()).flat());
    if (does === 'fail over') add(archiver.failOver(count));
    if (does === 'back up') scene.backups.push(scheduled(archiver.backUp(), era));
    if (does === 'expire') scene.backups = scene.backups.slice(-1 - (count % 3));
    if (does === 'hold back') late.push(...archiver.write());
    if (does === 'deliver') add(late.splice(0));
    if (does === 'check') await check();
  }
};

describe.each([POSTGRESQL, MYSQL])('the index of $name', (engine) => {
  it(
    'gives the times and the expiry of the whole listing, through failovers, gaps and late segments',
    async () => {
      const property = fc.property(history, fc.nat(1), async (events, era) => {
        const scene = new Scene(engine, SMALL);
        const check = async (): Promise<void> => {
          const times = scene.timesIn(scene.whole());
          expect(scene.timesIn((await scene.check()).log)).toEqual(times);
          expect(scene.timesIn(scene.whole())).toEqual(times);
          expect(scene.index.ranges().filter(({ from }, at, all) => from < (all[at - 1]?.to ?? ''))).toEqual([]);
        };
        await live(scene, engine, events, era, check);
        await check();
        scene.backups = scene.backups.slice(-1);
        for (let left = 3; left > 0;) {
          const count = scene.names.length;
          await scene.check();
          left = scene.names.length < count ? 3 : left - 1;
        }
        await check();
        // Marks and empty segments that newer ones have replaced may stay until their run expires.
        const isEmpty = (name: string): boolean => /\.mark$|-(\d+)-\1$/.test(name);
        expect(
          scene
            .whole()
            .obsolete(scene.backups)
            .filter((name) => !isEmpty(name)),
        ).toEqual([]);
      });
      await fc.assert(property, { numRuns: 40 });
    },
    TEST_MS,
  );

  it(
    'lists only what is new or expiring in a month of log',
    async () => {
      const { archiver, names, backups } = steadyArchive(engine, 52_000, 30);
      const scene = Object.assign(new Scene(engine), { names, backups });
      await scene.check();
      scene.add(archiver.write());
      const { log } = await scene.check();
      expect(scene.listed).toBeLessThan(110);
      expect(log.namesOf().length).toBeLessThan(150);
      expect(new Set(scene.timesIn(log))).toEqual(new Set([scene.whole().restorableUntil(backups[29] as Backup, {})]));

      scene.backups = backups.slice(1);
      const expired = scene.whole().obsolete(scene.backups);
      await scene.check();
      expect((await scene.check()).obsolete.toSorted()).toEqual(expired.toSorted());
      expect(scene.listed).toBeLessThan(10_000);
      await scene.check();
      expect(scene.listed).toBeLessThan(110);
    },
    TEST_MS,
  );

  it('notices a deleted segment at once in a small archive, and in a large one when it lists everything', async () => {
    for (const segments of [400, 2000]) {
      const scene = Object.assign(new Scene(engine), steadyArchive(engine, segments, 1));
      const before = scene.timesIn((await scene.check()).log);
      scene.names.splice(100, 2);
      if (segments > 400) scene.index.forget();
      const after = scene.timesIn((await scene.check()).log);
      expect([after, after[0] === before[0]]).toEqual([scene.timesIn(scene.whole()), false]);
    }
  });

  it('parses a page in small batches', async () => {
    const { names, backups } = steadyArchive(engine, 30_000, 3);
    const driver = engine.driver();
    let most = 0;
    const condense: typeof driver.condense = (runs, batch) => {
      most = Math.max(most, batch.length);
      return driver.condense(runs, batch);
    };
    const scene = Object.assign(new Scene({ ...engine, driver: () => ({ ...driver, condense }) }), { names, backups });
    expect(scene.timesIn((await scene.check()).log)).toEqual(scene.timesIn(scene.whole()));
    expect(most).toBeLessThanOrEqual(4000);
  });

  it('refuses a listing that repeats its page', async () => {
    let pages = 0;
    const listPage: ListPage = async (_, { limit }) => (++pages > 100 ? [] : Array.from({ length: limit }, (_, at) => `log/\ufffd${100 + at}`));
    const checking = new ArchiveIndex(engine.driver(), SMALL).check({ listPage, kept: async () => [], inTurn: (work) => work() });
    await expect(checking).rejects.toThrow('does not advance');
  });

  it('refuses a listing without end', async () => {
    let count = 0;
    const listPage: ListPage = async (_, { limit }) => Array.from({ length: limit }, () => `log/${String(count++).padStart(190, '0')}`);
    const checking = new ArchiveIndex(engine.driver(), SMALL).check({ listPage, kept: async () => [], inTurn: (work) => work() });
    await expect(checking).rejects.toThrow('too many objects');
  });
});

describe('WAL', () => {
  it('has no runs that overlap after a first listing with a failover', async () => {
    for (let after = 20; after < 60; after++) {
      const { archiver, names, backups } = steadyArchive(POSTGRESQL, 70, 1);
      const scene = Object.assign(new Scene(POSTGRESQL, SMALL), { names, backups });
      scene.add([archiver.failOver(25), ...Array.from({ length: after }, () => archiver.write())].flat());
      expect(scene.timesIn((await scene.check()).log)).toEqual(scene.timesIn(scene.whole()));
      expect(scene.index.ranges().filter(({ from }, at, all) => from < (all[at - 1]?.to ?? ''))).toEqual([]);
    }
  });

  it('is not condensed among more timelines than a cluster can have', () => {
    const { names } = steadyArchive(POSTGRESQL, 10, 1);
    const forged = Array.from({ length: 5000 }, (_, at) => String(names[0]).replace('/7/', `/${10 + at}/`));
    expect(POSTGRESQL.driver().condense([], [...names, ...forged])).toEqual([]);
  });

  it.each([0, 1])('is condensed on the later of two timelines with one number, which begins %d segments earlier', async (behind) => {
    const scene = new Scene(POSTGRESQL, SMALL);
    const [former, later] = [POSTGRESQL.archiver(), POSTGRESQL.archiver()];
    scene.backups.push(scheduled(former.backUp()));
    later.backUp();
    for (let at = 0; at < 50; at++) scene.add([...new Set([...former.write(), ...later.write()])]);
    scene.add([former.failOver(0), ...Array.from({ length: 40 }, () => former.write())].flat());
    await scene.check();
    for (let at = 0; at < 100; at++) later.idle();
    for (const names of [later.failOver(behind), ...Array.from({ length: 150 }, () => later.write())]) {
      scene.add(names.map((name) => name.replace('-n1-', '-n2-')));
      const times = scene.timesIn(scene.whole());
      expect(scene.timesIn((await scene.check()).log)).toEqual(times);
    }
    expect(scene.listed).toBeLessThan(200);
  });

  it(
    'is replayed from a partial listing as from the whole',
    async () => {
      const property = fc.property(history, fc.nat(), fc.nat(300), async (events, chosen, steps) => {
        const scene = new Scene(POSTGRESQL);
        await live(scene, POSTGRESQL, events, 0, async () => undefined);
        const backup = (scene.backups[chosen % scene.backups.length] as Backup).parts[0];
        const atMs = Date.parse(backup.consistentAt) + steps * 20_000 + 1;
        const [whole, partial] = [planReplay(backup, scene.names, atMs), await findReplayTo(scene.listPage, backup, atMs, 20)];
        expect(partial.untilMs >= atMs).toBe(whole.untilMs >= atMs);
        if (whole.untilMs < atMs) return;
        expect(partial.segments).toEqual(whole.segments.slice(0, partial.segments.length));
        expect(partial.segments.length).toBeGreaterThan(whole.segments.findLastIndex(({ timeMs }) => timeMs < atMs));
      });
      await fc.assert(property, { numRuns: 150 });
    },
    TEST_MS,
  );

  it('is listed from the backup to the time, not from its beginning to its end', async () => {
    const scene = Object.assign(new Scene(POSTGRESQL), steadyArchive(POSTGRESQL, 52_000, 30));
    const backup = (scene.backups[10] as Backup).parts[0];
    const atMs = Date.parse(backup.consistentAt) + 20 * 3_600_000;
    expect((await findReplayTo(scene.listPage, backup, atMs)).untilMs).toBeGreaterThan(atMs);
    expect(scene.listed).toBe(5000);
  });
});
