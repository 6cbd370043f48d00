// Generated names, and no repository. HOLDFAST_TEST_ENGINES is postgresql or mysql.
import { expect, it } from '@jest/globals';
import type { Backup } from '@holdfast/domain';
import { ArchiveIndex, type ArchiveCheck } from '../../../activities/src/lib/backups/archive-index.js';
import { ArchivedLog } from '../../../activities/src/lib/backups/archived-log.js';
import { MYSQL, pageOf, POSTGRESQL, scheduled, steadyArchive } from '../../support/generated-archive.js';

const engine = process.env['HOLDFAST_TEST_ENGINES'] === 'mysql' ? MYSQL : POSTGRESQL;

it('an archive of more than a million segments stays restorable to its end, and expires', async () => {
  const { archiver, names, backups } = steadyArchive(engine, 1_010_000, 12);
  const [driver, last] = [engine.driver(), scheduled(archiver.backUp())];
  const newest = archiver.write();
  names.push(...newest);
  const kept = backups.slice(1);
  const check: ArchiveCheck = { listPage: async (prefix, request) => pageOf(names, prefix, request), kept: async () => kept, inTurn: (work) => work() };
  const { log, obsolete } = await new ArchiveIndex(driver).check(check);
  const end = new ArchivedLog(driver, newest).restorableUntil(last, {});
  expect(log.restorableUntil(kept[0] as Backup, {})).toBe(end);
  expect(obsolete).toContain(names[0]);
}, 600_000);
