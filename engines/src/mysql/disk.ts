// Keeps the binary log within its share of the disk. The server itself removes it only by age.
import { LOG_BYTES_MIN, LOG_SHARE_OF_ROOM, LOGINS, type DiskKeeper, type LogBounding } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { surveyOf } from '../kit/disk-survey.js';
import { purgeLogsTo } from './change-capture-readers.js';
import type { Dialect } from './dialect.js';
import { LAYOUT } from './layout.js';
import { withSession, type Session } from './session.js';

/** The archiver's file with the name of the oldest binary log that it has not stored. */
const FIRST_UNARCHIVED = 'binlog-archiver/pending';
/** The newest file may have been begun a moment ago, so replicas may still need the one before it. */
const FILES_KEPT_MIN = 2;

interface LogFile {
  readonly name: string;
  readonly bytes: number;
}

/** Oldest first. Members of a Galera group have none. */
const logFilesOf = async (session: Session): Promise<LogFile[]> => {
  const [own] = await session.query('SELECT @@global.log_bin + 0 AS is_on');
  const rows = Number(own?.['is_on']) === 1 ? await session.query('SHOW BINARY LOGS') : [];
  return rows.map((row) => ({ name: row['Log_name'] ?? '', bytes: Number(row['File_size']) }));
};

const bytesOf = (files: readonly LogFile[]): number => files.reduce((sum, { bytes }) => sum + bytes, 0);

/** Returns how many of the oldest files exceed the bound. A file stays if the later ones hold less than the least that is retained. */
export const filesOverBound = (files: readonly LogFile[], diskFreeBytes: number): number => {
  let leftBytes = bytesOf(files);
  const boundBytes = (diskFreeBytes + leftBytes) * LOG_SHARE_OF_ROOM;
  let count = 0;
  for (const { bytes } of files.slice(0, -FILES_KEPT_MIN)) {
    if (leftBytes <= boundBytes || leftBytes - bytes < LOG_BYTES_MIN) break;
    [leftBytes, count] = [leftBytes - bytes, count + 1];
  }
  return count;
};

const numberOf = (name: string): number => Number.parseInt(name.slice(name.lastIndexOf('.') + 1), 10);

/** The server keeps the files that a connected replica is reading. */
const boundLog = (dialect: Dialect, { server, superuser, machine, diskFreeBytes, absent }: LogBounding): Promise<readonly string[]> =>
  withSession(dialect, server, superuser, async (session) => {
    const files = await logFilesOf(session);
    const over = filesOverBound(files, diskFreeBytes);
    if (over === 0) return [];
    const unarchived = (await readIfThere(machine, FIRST_UNARCHIVED)) ?? '';
    await purgeLogsTo(session, files[over]?.name ?? '', { superuser, replication: LOGINS.replication });
    const oldest = (await logFilesOf(session))[0]?.name ?? '';
    if (oldest === files[0]?.name) return [];
    return [
      ...(numberOf(unarchived) < numberOf(oldest) ? ['Binary log was removed before it was archived.'] : []),
      ...absent.map((replica) => `Binary log was removed that ${replica} may not have received.`),
    ];
  });

export const mysqlDisk = (dialect: Dialect): DiskKeeper => ({
  survey: surveyOf(LAYOUT.data, 'binlog.[0-9]*', 'relay*.[0-9]*'),
  boundLog: (bounding) => boundLog(dialect, bounding),
});
