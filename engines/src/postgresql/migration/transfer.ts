// The job that copies one database on the node: definitions without indexes, then rows, then indexes and constraints, all from one snapshot of the source.
import { type CommandResult, MIB, type MigrationJob, MigrationRefused } from '@holdfast/domain';
import type { JobCommand } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { CERTIFICATE_FILES, isOnLoopback } from '../../kit/connection-checks.js';
import { hexLine } from '../../kit/migration-copy.js';
import { quoteConninfo } from '../configuration.js';
import { LAYOUT, pathOn } from '../layout.js';
import type { Server } from '../server.js';
import { quoteIdentifier } from '../sql.js';
import { quotedName, type Table } from './catalog.js';
import { conninfo, databaseOn, FILES, nameOf, plpgsql, sourceConninfo, withoutPasswords } from './links.js';

/** A table of this size gets a stream of its own. The others share one pg_dump, which saves two connections for each. */
const OWN_STREAM_BYTES = 4 * MIB;
/** Each is an argument of pg_dump. */
const OWN_STREAMS_MAX = 500;
const PART_BYTES_MIN = 32 * MIB;
/**
 * Only a table that is loaded in one piece can be written frozen. Any other is written and logged a second time when its first index is built, which
 * costs more than two or three streams save.
 */
const PARTS_MIN = 4;
const JOBS_MAX = 8;

export interface Plan {
  readonly database: string;
  readonly snapshot: string;
  readonly tables: readonly Table[];
  readonly preparedSchemas: readonly number[];
  readonly isHoldfast: boolean;
  /** The client encoding of the programs on both sides. */
  readonly encoding: string;
  /** In an upgrade, the source's user is a superuser on both sides. It restores the last entries, which then include publications and user mappings. */
  readonly upgrade?: { readonly leftOutTables: readonly string[]; readonly beforePrivileges: string };
}

/** Entries of the dump that only a superuser could restore, or that would hold another server's password. The prechecks name them. */
const LEFT_OUT = '(COMMENT - )?EVENT TRIGGER|USER MAPPING|COMMENT - EXTENSION|ACL pg_catalog|ACL - FOREIGN DATA WRAPPER';
/**
 * Entries that come last, and whose failure loses no rows. The catalogue's oid tells them from a DEFAULT in the schema ACL and a MATERIALIZED VIEW in the
 * schema DATA, which no superuser may restore: parsing a definition can call users' functions.
 */
const LAST = '^[0-9]+; (0 [0-9]+ (ACL|COMMENT|MATERIALIZED VIEW DATA)|826 [0-9]+ DEFAULT ACL) ';

const TRANSFER = readScript(import.meta.url, 'transfer.pl');
const STEP = readScript(import.meta.url, 'transfer-step.sh');
type Step = 'definitions' | 'restore' | 'sqlAsSuperuser' | 'restoreAsSuperuser' | 'smallTables' | 'rows' | 'analyze';
export const WITHOUT_COLUMN_VERSIONS = readScript(import.meta.url, 'without-column-versions.pl');

/** The exit code when the copy has given way to a client of the source. */
const EXIT_BLOCKING = 75;
/** Not a connection option, because older versions reject the name. */
const NO_TIMEOUT = plpgsql(`begin perform set_config(name, '0', false) from pg_settings where name in ('transaction_timeout', 'idle_session_timeout'); end`);

/** Failures that another attempt may not have. */
export const TRANSIENT =
  /connection to server|closed the connection|no connection|terminating|due to \w+ timeout|SSL |could not (?:connect|receive|send|start WAL|obtain lock)|snapshot (?:identifier|")|deadlock detected/;
/** Both sides must read and print values alike, and a row that row security hides must be an error. */
const VALUE_SETTINGS = [
  'datestyle=ISO',
  'intervalstyle=postgres',
  'extra_float_digits=3',
  'lc_monetary=C',
  'xmloption=content',
  'row_security=off',
  'lock_timeout=0',
];

const line = (kind: 'before' | 'stream' | 'after' | 'optional', step: Step, ...values: readonly string[]): string =>
  hexLine([kind, 'bash', '-c', STEP, 'bash', step, ...values]);

/** Returns the job's command, and the tables of each of its streams. */
export const planTransfer = async (server: Server, job: MigrationJob, plan: Plan): Promise<{ command: JobCommand; streams: (readonly Table[])[] }> => {
  const { snapshot, tables, preparedSchemas, isHoldfast, upgrade } = plan;
  const jobs = Math.min(Math.max((await job.target.machine.metrics()).cpuCount, 2), JOBS_MAX);
  const dump = [
    '--lock-wait-timeout=5s',
    upgrade ? `--exclude-schema=${nameOf(job)}` : '--no-publications',
    '--no-subscriptions',
    '--no-security-labels',
    ...(isHoldfast ? ['--exclude-schema=holdfast'] : []),
  ];
  const entries = (kinds: string): string => `^[0-9]+; [0-9]+ [0-9]+ (${kinds}) `;
  const copied = tables.filter(({ isExcluded }) => !isExcluded);
  const large = copied.filter(({ bytes, columns }) => bytes >= OWN_STREAM_BYTES && columns.length > 0).slice(0, OWN_STREAMS_MAX);
  const small = copied.filter((table) => !large.includes(table));
  const leftOut = [...tables.filter(({ isExcluded }) => isExcluded), ...large].map(quotedName).concat('_timescaledb_*.*', upgrade?.leftOutTables ?? []);
  const partBytes = Math.max(copied.reduce((sum, { bytes }) => sum + bytes, 0) / jobs, PART_BYTES_MIN);
  const streams = [
    { tables: small, line: line('stream', 'smallTables', ...dump, ...leftOut.map((name) => `--exclude-table-data=${name}`)) },
    ...large.flatMap((table) => partsOf(table, Math.ceil(table.bytes / partBytes)).map((part) => ({ tables: [table], line: line('stream', 'rows', ...part) }))),
  ];
  const skipped = upgrade ? `EVENT TRIGGER|COMMENT - EXTENSION|PUBLICATION.* ${nameOf(job)}` : LEFT_OUT;
  const last = upgrade ? `${LAST}|${entries('PUBLICATION|USER MAPPING')}` : LAST;
  const stdin = [
    line('before', 'definitions', `${entries(skipped)}|^[0-9]+; 2615 (${[0, ...preparedSchemas].join('|')}) SCHEMA `, last, ...dump),
    line('before', 'restore', '--exit-on-error', '--section=pre-data', '-L', 'first.list'),
    ...streams.map((stream) => stream.line),
    line('after', 'restore', '--exit-on-error', '--section=post-data', `--jobs=${jobs}`, '-L', 'first.list'),
    ...(upgrade
      ? [line('after', 'sqlAsSuperuser', upgrade.beforePrivileges), line('optional', 'restoreAsSuperuser')]
      : [line('optional', 'restore', '-L', 'last.list')]),
    line('after', 'analyze'),
  ].join('');
  const [env, cwd] = [await environmentOf(server, job, plan, jobs), pathOn(job.target, LAYOUT.migration)];
  const argv = ['perl', '-e', TRANSFER, String(jobs), snapshot, String(EXIT_BLOCKING)] as const;
  return { command: { argv, env, cwd, stdin }, streams: streams.map((stream) => stream.tables) };
};

/** The arguments of the step `rows` for each range of pages. */
const partsOf = (table: Table, count: number): string[][] => {
  const [name, columns, format] = [quotedName(table), table.columns.map(quoteIdentifier).join(','), table.isBinary ? 'binary' : 'text'];
  const load = `copy ${name} (${columns}) from stdin (format ${format}`;
  if (count < PARTS_MIN) return [[`copy ${name} (${columns}) to stdout (format ${format})`, `truncate only ${name}`, `${load}, freeze)`]];
  const page = (part: number): string => `'(${Math.floor((table.pages * part) / count)},0)'`;
  return Array.from({ length: count }, (_, part) => {
    const range = `ctid >= ${page(part)}${part === count - 1 ? '' : ` and ctid < ${page(part + 1)}`}`;
    return [`copy (select ${columns} from only ${name} where ${range}) to stdout (format ${format})`, '', `${load})`];
  });
};

const environmentOf = async (server: Server, job: MigrationJob, { database, encoding, upgrade }: Plan, jobs: number): Promise<Record<string, string>> => {
  const { target } = job;
  const isPlain = isOnLoopback(target) || target.authority === undefined;
  const encryption: Record<string, string> = isPlain
    ? { sslmode: 'disable' }
    : { sslmode: 'verify-full', sslrootcert: pathOn(target, CERTIFICATE_FILES.authority) };
  const login = { host: target.machine.addresses.bind, port: target.port, user: nameOf(job), dbname: databaseOn(job, 'target', database) };
  const sortMemory = `maintenance_work_mem=${Math.floor(Math.min(Math.max(target.memoryBytes / 4 / jobs / MIB, 64), 1024))}MB`;
  // With two cores, an index is built faster without parallel workers.
  const settings = [...VALUE_SETTINGS, 'synchronous_commit=off', sortMemory, ...(jobs > 2 ? [] : ['max_parallel_maintenance_workers=0'])];
  return {
    BIN: (await server.program(target, '')).slice(0, -1),
    SOURCE: sourceConninfo(job, database, {}, VALUE_SETTINGS),
    TARGET: conninfo({ ...login, passfile: pathOn(target, FILES.targetPassword), ...encryption }, settings),
    ...(upgrade && { SUPERUSER: `user=${job.source.user} passfile=${quoteConninfo(pathOn(target, FILES.sourcePassword))}` }),
    ...{ NO_TIMEOUT, WITHOUT_COLUMN_VERSIONS, PGCLIENTENCODING: encoding, LC_ALL: 'C' },
  };
};

/** Logs the job's messages. Returns its failure, if it has one. */
export const failureOfTransfer = (job: MigrationJob, database: string, { exitCode, stderr }: CommandResult): Error | undefined => {
  const texts = withoutPasswords(job, stderr)
    .split('\f')
    .map((text) => text.trim().slice(0, 8_000));
  const log = (level: 'warning' | 'error', text: string): void => {
    if (text !== '') job.log({ side: /^pg_dump/.test(text) ? 'source' : 'target', level, text });
  };
  const text = exitCode === 0 ? '' : (texts.pop() ?? '');
  for (const warning of texts) log('warning', warning);
  if (exitCode === 0) return undefined;
  if (exitCode === EXIT_BLOCKING)
    return new Error(`The copy of ${database} is restarting because it blocked session ${text} on the source. Postpone schema changes.`);
  log('error', text);
  const isFinal = /No space left/.test(text) || (/ERROR: /.test(text) && !TRANSIENT.test(text.replaceAll(/^Command was:[^]*/gm, '')));
  const message = `The copy of ${database} to ${job.target.name} failed: ${text.slice(0, 2_000) || `a program exited with ${exitCode}.`}`;
  return isFinal ? new MigrationRefused(`${message}\nFix the cause and start the migration again.`) : new Error(message);
};
