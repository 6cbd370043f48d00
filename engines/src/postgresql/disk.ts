// Keeps max_slot_wal_keep_size in step with the disk. The main configuration has the value that was right when it was written.
import { type DiskKeeper, type LogBounding, MIB } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { surveyOf } from '../kit/disk-survey.js';
import { SEGMENT_BYTES } from './archived-log.js';
import { quoteSetting, slotKeepBytes } from './configuration.js';
import { LAYOUT, slotNameOf } from './layout.js';
import { TOOL_TIMEOUT_MS } from './server.js';
import { oneRow, withSession, type Session } from './sql.js';
import { findStaleIndexes } from './stale-indexes.js';

/** Included at the end of the main configuration, until that is written anew. A user's value overrides both. */
const BOUND_CONFIG = 'log-bound.conf';
/** The archiver's file with the number of the first segment that it has not shipped. */
const FIRST_UNSHIPPED = 'archiving/next';
/** A smaller difference is not worth a reload. */
const TOLERANCE = 0.2;

interface Retention extends Record<string, unknown> {
  readonly isReplica: boolean;
  readonly isUsersValue: boolean;
  readonly boundBytes: number;
  readonly walBytes: number;
  /** What the slot that is furthest behind retains. */
  readonly retainedBytes: number;
}

const RETENTION = `
  select pg_is_in_recovery() as "isReplica", coalesce(sourcefile like '%/postgresql.auto.conf', false) as "isUsersValue",
         setting::float8 * ${MIB} as "boundBytes", (select coalesce(sum(size), 0) from pg_ls_waldir())::float8 as "walBytes",
         (select coalesce(max((case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end) - restart_lsn), 0)
          from pg_replication_slots)::float8 as "retainedBytes"
  from pg_settings where name = 'max_slot_wal_keep_size'`;

const boundLog = (bounding: LogBounding): Promise<readonly string[]> =>
  withSession(bounding.server, bounding.superuser, async (session) => {
    const { isReplica, isUsersValue, boundBytes, walBytes, retainedBytes } = await oneRow<Retention>(session, RETENTION);
    const wantedBytes = slotKeepBytes({ ...bounding, diskFreeBytes: bounding.diskFreeBytes + walBytes });
    if (!isUsersValue && Math.abs(wantedBytes - boundBytes) > TOLERANCE * wantedBytes) {
      await setBound(bounding, session, wantedBytes);
    } else if (bounding.isShort && boundBytes >= 0 && retainedBytes > boundBytes + SEGMENT_BYTES) {
      // Only a checkpoint enforces the bound, and the next may be minutes away.
      await session.query('checkpoint');
    }
    // The slots of a replica serve nobody until it is promoted.
    return isReplica ? [] : [...(await lossOfArchive(bounding, session)), ...(await lossOfReplicas(bounding, session))];
  });

/** Appends, since an operation may replace the main configuration meanwhile. */
const INCLUDE = `grep -qxF -- "$1" ${LAYOUT.config} || printf '%s\\n' "$1" | dd of=${LAYOUT.config} oflag=append conv=notrunc,fsync status=none`;

const setBound = async ({ machine }: LogBounding, session: Session, bytes: number): Promise<void> => {
  await machine.writeFile(BOUND_CONFIG, `max_slot_wal_keep_size = '${Math.floor(bytes / MIB)}MB'\n`, { mode: 0o600 });
  await machine.run({ argv: ['sh', '-c', INCLUDE, 'sh', `include_if_exists = ${quoteSetting(BOUND_CONFIG)}`], timeoutMs: TOOL_TIMEOUT_MS });
  await session.query('select pg_reload_conf()');
};

/** The archiver renews its lost slot at once, so the slot does not show the loss. */
const lossOfArchive = async ({ machine }: LogBounding, session: Session): Promise<string[]> => {
  // In this order: a segment that is shipped and removed between the two is no loss.
  const { oldest } = await oneRow<{ oldest: string }>(session, `select min(right(name, 16)) as oldest from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$'`);
  const unshipped = Number.parseInt((await readIfThere(machine, FIRST_UNSHIPPED)) ?? '', 10);
  const first = Number.parseInt(oldest.slice(0, 8), 16) * (2 ** 32 / SEGMENT_BYTES) + Number.parseInt(oldest.slice(8), 16);
  return unshipped < first ? ['WAL was removed before it was archived.'] : [];
};

const lossOfReplicas = async ({ absent }: LogBounding, session: Session): Promise<string[]> => {
  const lost = await session.query<{ name: string }>(`select slot_name as name from pg_replication_slots where wal_status = 'lost'`);
  return absent
    .filter((replica) => lost.some(({ name }) => name === slotNameOf(replica)))
    .map((replica) => `WAL was removed before ${replica} had received it.`);
};

export const POSTGRESQL_DISK: DiskKeeper = { survey: surveyOf(LAYOUT.data, 'pg_wal'), boundLog, checkData: findStaleIndexes };
