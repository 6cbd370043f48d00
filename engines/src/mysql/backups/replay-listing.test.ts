import { expect, it } from '@jest/globals';
import type { ListPage, ServerBackup } from '@holdfast/domain';
import { obsolete, planReplay } from './archive.js';
import { listUpTo } from './replay-listing.js';

const timeOf = (minute: number): number => 1_700_000_000_000 + minute * 60_000;
const PROMOTED = timeOf(5000);
/** A segment of ten transactions each minute. The failover loses five. */
const NAMES = [
  ...Array.from({ length: 10_000 }, (_, at) => {
    const from = at < 5000 ? at * 10 : at * 10 - 5;
    return `log/binlog-${String(at < 5000 ? 0 : PROMOTED).padStart(13, '0')}-${timeOf(at + 1)}-${from}-${from + 10}`;
  }),
  `log/promotion-${PROMOTED}-0-49995`,
];

const backupAt = (minute: number, from: number): ServerBackup => ({
  ...{ objects: [], isIncremental: false, dataBytes: 0, consistentAt: new Date(timeOf(minute)).toISOString() },
  details: { timeline: String(minute > 5000 ? PROMOTED : 0), from: String(from), to: String(from + 3) },
});

it.each([
  ['soon after a backup', backupAt(2000, 19_990), 2050, 400],
  ['across a failover', backupAt(4950, 49_490), 5050, 400],
  ['on the last timeline', backupAt(9000, 89_980), 9010, 400],
  ['from the backup of a replica that lagged for hours', backupAt(2000, 18_000), 2050, 1200],
])('lists little, and plans the same replay: %s', async (_, backup, minute, most) => {
  let listed = 0;
  const listPage: ListPage = (prefix, { after = '', skip, limit }) => {
    const page = NAMES.filter((name) => name.startsWith(prefix) && name > after && !skip.some(({ from, to }) => from <= name && name < to)).slice(0, limit);
    listed += page.length;
    return Promise.resolve(page);
  };
  const steps = planReplay(backup, await listUpTo(listPage, backup, timeOf(minute), 100), timeOf(minute));
  expect(steps?.length).toBeGreaterThan(0);
  expect(steps).toEqual(planReplay(backup, NAMES, timeOf(minute)));
  expect(listed).toBeLessThan(most);
});

it("keeps each timeline's furthest note of where an archiver resumes", () => {
  const notes = ['0-100', '0-99', '7-50'].map((note) => `log/reached/timeline-${note}`);
  expect(obsolete([backupAt(1, 0)], notes)).toEqual(['log/reached/timeline-0-99']);
});
