import { ArchivedLog, ArchiveIndex } from '@holdfast/activities';
import type { ListPage } from '@holdfast/domain';
import { type GeneratedEngine, MYSQL, pageOf, POSTGRESQL, steadyArchive } from '../support/generated-archive.js';
import type { Benchmark } from './benchmark.js';
import type { Figure } from './figures.js';

/** A month of one segment every 50 s, and ten times as much. */
const [FEW, MANY] = [52_000, 520_000];
const BACKUPS = 30;
const CHECKS = 20;

export const archiveCheck: Benchmark = {
  name: 'archive-check',
  measures: `processor time of checking generated archives of ${FEW} and ${MANY} segments, against evaluating all their names.`,
  run: async () => {
    const figures: Figure[] = [];
    for (const engine of [POSTGRESQL, MYSQL]) for (const segments of [FEW, MANY]) figures.push(...(await measure(engine, segments)));
    return figures;
  },
};

const processorMs = async (work: () => unknown): Promise<number> => {
  globalThis.gc?.();
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
};

const measure = async (engine: GeneratedEngine, segments: number): Promise<Figure[]> => {
  const { archiver, names, backups } = steadyArchive(engine, segments, BACKUPS);
  const index = new ArchiveIndex(engine.driver());
  let listed = 0;
  const listPage: ListPage = async (prefix, request) => {
    const page = pageOf(names, prefix, request);
    listed += page.length;
    return page;
  };
  const evaluate = (log: ArchivedLog): string[] => backups.map((backup) => log.restorableUntil(backup, {}));
  const check = async (): Promise<string[]> => evaluate((await index.check({ listPage, kept: async () => backups, inTurn: (work) => work() })).log);
  const wholeMs = await processorMs(() => {
    const log = new ArchivedLog(engine.driver(), names);
    return [evaluate(log), log.obsolete(backups)];
  });
  const firstMs = await processorMs(check);
  listed = 0;
  const laterMs = await processorMs(async () => {
    for (let round = 0; round < CHECKS; round++) {
      names.push(...archiver.write());
      await check();
    }
  });
  const [common, what] = [{ bench: 'archive-check', runs: 1 }, `${engine.name}, ${names.length} names`];
  const compared = (ours: number): Pick<Figure, 'unit' | 'ours' | 'raw' | 'ratio'> => ({ unit: 'ms', ours, raw: wholeMs, ratio: ours / wholeMs });
  return [
    { ...common, what: `${what}: first check; raw: all names at once`, ...compared(firstMs) },
    { ...common, what: `${what}: each later check`, ...compared(laterMs / CHECKS), runs: CHECKS },
    { ...common, what: `${what}: names listed by a later check`, unit: 'rows', ours: listed / CHECKS, runs: CHECKS },
  ];
};
