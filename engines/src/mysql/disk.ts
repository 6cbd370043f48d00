// Keeps the binary log within its share of the disk. The server itself removes it only by age.
import { LOG_BYTES_MIN, LOG_SHARE_OF_ROOM, LOGINS, type DiskKeeper, type LogBounding, type Machine } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { surveyWith } from '../kit/disk-survey.js';
import { purgeLogsTo } from './change-capture-readers.js';
import type { Dialect } from './dialect.js';
import { whyBlocked } from './lag.js';
import { LAYOUT } from './layout.js';
import { endClients } from './primary.js';
import { withSession } from './session.js';
import { readState } from './state.js';

/** The archiver's file with the name of the oldest binary log that it has not stored. */
const FIRST_UNARCHIVED = 'binlog-archiver/pending';
/** The newest file may have been begun a moment ago, so replicas may still need the one before it. */
const FILES_KEPT_MIN = 2;
/** A purge first writes down what it will remove. Without room for that it waits, and holds the lock of the log's index. */
const PURGE_BYTES = 1024 ** 2;
const LIST_TIMEOUT_MS = 60_000;

interface LogFile {
  readonly name: string;
  readonly bytes: number;
}

/** A Galera member of an earlier release has no index until it restarts. A file that expires meanwhile is left out. */
const LIST_FILES = `cd ${LAYOUT.data} && [ -e binlog.index ] || exit 0
xargs -r stat -c '%s %n' < binlog.index || [ $? = 123 ]`;

/** Oldest first. SHOW BINARY LOGS would hang while a commit waits for room, and each such session would keep one of the server's connections. */
const logFilesOn = async (machine: Machine): Promise<LogFile[]> => {
  const { stdout } = await machine.run({ argv: ['sh', '-c', LIST_FILES], timeoutMs: LIST_TIMEOUT_MS });
  return [...stdout.matchAll(/^(\d+) (?:.*\/)?(.+)$/gm)].map(([, bytes, name = '']) => ({ name, bytes: Number(bytes) }));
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

/** The server keeps the files that a connected replica is reading. A standby's node is disconnected instead. */
const boundLog = async (dialect: Dialect, bounding: LogBounding): Promise<readonly string[]> => {
  const { server, superuser, machine, diskFreeBytes, absent, standbyNodes } = bounding;
  const files = await logFilesOn(machine);
  const over = filesOverBound(files, diskFreeBytes);
  if (over === 0 || (await machine.metrics()).diskFreeBytes < PURGE_BYTES) return [];
  const unarchived = (await readIfThere(machine, FIRST_UNARCHIVED)) ?? '';
  const accounts = { superuser, replication: LOGINS.replication, standbyNodes };
  await withSession(dialect, server, superuser, (session) => purgeLogsTo(session, files[over]?.name ?? '', accounts));
  const oldest = (await logFilesOn(machine))[0]?.name ?? '';
  if (oldest === files[0]?.name) return [];
  return [
    ...(numberOf(unarchived) < numberOf(oldest) ? ['Binary log was removed before it was archived.'] : []),
    ...absent.map((replica) => `Binary log was removed that ${replica} may not have received.`),
  ];
};

/**
 * Ends the clients' sessions on a replica if a lock holds back more relay log than its share of the disk. The servers do not tell whose lock it is.
 * Limiting what a replica receives would stall synchronous commits instead.
 */
const boundRelayLog = (dialect: Dialect, { server, superuser, diskFreeBytes }: LogBounding): Promise<void> =>
  withSession(dialect, server, superuser, async (session) => {
    const { readOnly, upstream: { unappliedBytes = 0 } = {} } = await readState(session);
    if (!readOnly || unappliedBytes <= (diskFreeBytes + unappliedBytes) * LOG_SHARE_OF_ROOM || (await whyBlocked(session)) === undefined) return;
    await endClients(session, { superuser, replication: LOGINS.replication });
  });

export const mysqlDisk = (dialect: Dialect): DiskKeeper => ({
  survey: surveyWith(LAYOUT.data, { log: ['binlog.[0-9]*'], relay: 'relay*.[0-9]*' }),
  boundLog: async (bounding) => {
    // On a full disk, the replica's status waits for the thread that writes the relay log.
    if (bounding.diskFreeBytes >= PURGE_BYTES) await boundRelayLog(dialect, bounding);
    return boundLog(dialect, bounding);
  },
});
