// Lists only the part of the archive that a replay can need: from a little before its backup to a little after its time.
import type { ListPage, RestoreJob, ServerBackup } from '@holdfast/domain';
import { isOfGroup, parseArchive, planReplay } from './archive.js';

const PAGE = 5000;
/** A timeline is listed until this share of a page lies after the time. An inspection searches those segments, too. */
const OVERSHOOT = 0.1;
/** A backup begins before its time: it takes a while, and its replica may lag. The listing goes further back until it has that position. */
const [FIRST_MARGIN_MS, MARGIN_FACTOR] = [3_600_000, 8];

const padded = (number: number): string => String(number).padStart(13, '0');
const prefixOf = (timeline: number): string => `log/binlog-${padded(timeline)}-`;

export const listForReplay = async ({ repository, chain: [backup], at }: RestoreJob): Promise<string[]> =>
  listUpTo(repository.listPage, backup, Date.parse(at ?? backup.consistentAt));

export const listUpTo = async (listPage: ListPage, backup: ServerBackup, atMs: number, limit = PAGE): Promise<string[]> => {
  const [timeline, from] = [Number(backup.details['timeline']), Number(backup.details['from'])];
  const promotions: string[] = [];
  for (let isFull = true; isFull;) {
    const page = await listPage('log/promotion-', { after: promotions.at(-1), skip: [], limit });
    promotions.push(...page);
    isFull = page.length === limit;
  }
  const timelines = new Set([timeline, ...[...parseArchive(promotions).promotions].flatMap(([child, { parent }]) => [child, parent])]);

  const listSince = async (sinceMs: number): Promise<string[]> => {
    const skip = [...timelines].map((each) => ({ from: prefixOf(each), to: prefixOf(each) + padded(sinceMs) }));
    const names: string[] = [];
    for (let after: string | undefined; ;) {
      const page = await listPage('log/binlog-', { after, skip, limit });
      names.push(...page);
      const last = page.at(-1);
      if (last === undefined || page.length < limit) return names;
      const prefix = last.slice(0, prefixOf(0).length);
      const isPast = page.slice(-Math.ceil(limit * OVERSHOOT)).every((name) => name.startsWith(prefix) && Number(name.split('-')[2]) > atMs);
      after = isPast ? `${prefix}~` : last;
    }
  };

  for (let marginMs = FIRST_MARGIN_MS; ; marginMs *= MARGIN_FACTOR) {
    const sinceMs = Math.max(0, Date.parse(backup.consistentAt) - marginMs);
    const names = [...(await listSince(sinceMs)), ...promotions];
    const hasStart = parseArchive(names).segments.some((segment) => segment.timeline <= timeline && segment.from <= from);
    // A group names the files of a backlog by the time at which that began.
    if (sinceMs === 0 || (hasStart && (!isOfGroup(timeline) || planReplay(backup, names, atMs) !== undefined))) return names;
  }
};
