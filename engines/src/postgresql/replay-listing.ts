// Lists only the part of the archive that a replay can need: from its backup to a little after its time.
import type { ListPage, NameRange, ServerBackup } from '@holdfast/domain';
import { detailsOf, hex, planReplay, type Replay, segmentFile, segmentOf } from './archived-log.js';
import { parseLsn } from './log-position.js';

const PAGE = 5000;
/** A timeline is listed until this share of a page lies after the time. An inspection searches those segments, too. */
const OVERSHOOT = 0.1;
/** Segments before the backup's end that are listed for their marks. */
const MARKED_BEFORE = 64;
/** How far the clocks of a primary and its successor may differ. */
const SKEW_MS = 3_600_000;

export const findReplayTo = async (listPage: ListPage, backup: ServerBackup, atMs: number, limit = PAGE): Promise<Replay> => {
  const { system, timeline, endLsn } = detailsOf(backup);
  const folder = `log/${system}/`;
  const end = segmentOf(parseLsn(endLsn));
  const nameOf = (segment: number): string => folder + segmentFile(Number(timeline), segment);
  const earlierTimelines = { from: folder, to: folder + hex(Number(timeline)) };

  const listUntil = async (untilMs: number, skip: readonly NameRange[], isWanted: (name: string) => boolean): Promise<string[]> => {
    const names: string[] = [];
    for (let after: string | undefined; ;) {
      const page = await listPage(folder, { after, skip, limit });
      for (const name of page) if (isWanted(name)) names.push(name);
      const last = page.at(-1);
      if (last === undefined || page.length < limit) return names;
      const ofTimeline = last.slice(0, folder.length + 8);
      const isPast = last > nameOf(end) && page.slice(-Math.ceil(limit * OVERSHOOT)).every((name) => name.startsWith(ofTimeline) && timeOf(name) > untilMs);
      after = isPast ? `${ofTimeline}~` : last;
    }
  };

  const earlierSegments = { from: nameOf(0), to: nameOf(Math.max(0, end - MARKED_BEFORE)) };
  const replay = planReplay(backup, await listUntil(atMs, [earlierTimelines, earlierSegments], () => true), atMs);
  if (replay.untilMs >= atMs) return replay;
  // While no transaction ends, new marks name an old segment.
  const isWanted = (name: string): boolean => name < earlierSegments.from || name >= earlierSegments.to || timeOf(name) > Date.parse(backup.consistentAt);
  return planReplay(backup, await listUntil(atMs + SKEW_MS, [earlierTimelines], isWanted), atMs);
};

/** Zero for a history file. */
const timeOf = (name: string): number => Number(/-(\d{1,13})\.(?:wal|mark)$/.exec(name)?.[1] ?? 0);
