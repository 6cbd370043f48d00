import { randomBytes } from 'node:crypto';
import { CommandFailed, type RestoreJob } from '@holdfast/domain';
import { execIn } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { format } from 'mysql2';
import {
  BackupDamaged, BackupRefused, marked, requireWitness, runFor, runJobFor, sandboxLog, startSandbox, throwIfDamaged, unpack, WORKSPACE,
  WORKSPACE_DATA,
} from '../../kit/backup-workspace.js';
import { nextJob, once } from '../../kit/resumable.js';
import { renderAccounts } from '../accounts.js';
import { lines, type Server } from '../server.js';
import { installComponents } from '../components.js';
import type { Dialect, Row, Session, Setting } from '../dialect.js';
import { pathOn } from '../layout.js';
import { notedPosition } from '../mariadb-copy.js';
import { rowsIn } from '../session.js';
import { countHoles, countTransactions, isOfGroup, planReplay, type ReplayStep, restorableUntil, witnessesOf } from './archive.js';
import { restoreOtherEngines } from './other-engines.js';
import { listForReplay } from './replay-listing.js';

const CONFIG = `${WORKSPACE}/sandbox.cnf`;
const ACCOUNTS = `${WORKSPACE}/accounts.sql`;
/** The only folder in which statements may read and write files. */
const FILES = `${WORKSPACE}/files`;
/** Only files: a database may have such a name, too. */
export const REMOVE_NOTES = `cd ${WORKSPACE_DATA} && for file in xtrabackup_* mariadb_backup_* backup-my.cnf binlog.* relay* *master.info grastate.dat; do [ ! -f "$file" ] || rm "$file" || exit; done`;
/** Where mariadb-backup notes the position of a member of Galera. The name changed with MariaDB 11.1. */
const GALERA_NOTES = ['mariadb_backup', 'xtrabackup'].map((tool) => `${WORKSPACE_DATA}/${tool}_galera_info`);
const DAMAGE = /page corruption|corrupt(?:ed)? (?:database )?page|checksum mismatch in (?:data)?file/i;

const OWN_SETTINGS: Readonly<Record<Dialect['software'], readonly Setting[]>> = {
  mariadb: [['skip_slave_start', '1'], ['symbolic_links', '0']],
  mysql: [['skip_replica_start', '1'], ['mysqlx', '0'], ['partial_revokes', '1'], ['gtid_mode', 'ON'], ['enforce_gtid_consistency', 'ON']],
};

export const FIND_RANGE = readScript(import.meta.url, 'scripts/find-range.pl');
const UNMASK = readScript(import.meta.url, 'scripts/unmask.pl');
const SPLIT_STATEMENTS = readScript(import.meta.url, 'scripts/split-statements.pl');
const REPLAY = readScript(import.meta.url, 'scripts/replay.sh');
export const REPLAY_EXIT_CODES = { notFetched: 11, mismatch: 12 } as const;

/** A row with the table's name precedes each check. A MERGE table has no rows of its own, and fails its check while one of its parts is dropped. */
const LIST_CHECKS = `SELECT CONCAT('SELECT CONVERT(0x', HEX(CONCAT(TABLE_SCHEMA, '.', TABLE_NAME)), ' USING utf8mb4); ',
  'CHECK TABLE \`', REPLACE(TABLE_SCHEMA, '\`', '\`\`'), '\`.\`', REPLACE(TABLE_NAME, '\`', '\`\`'), '\`;') FROM information_schema.TABLES
WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_SCHEMA NOT IN ('mysql', 'sys', 'performance_schema')
  AND COALESCE(ENGINE, '') <> 'MRG_MyISAM' AND COALESCE(TABLE_COMMENT, '') NOT LIKE 'Unable to open underlying table%'`;
const STOPPED_AT = 'The check stopped at table';
const CHECK_TABLES = readScript(import.meta.url, 'scripts/check-tables.sh');

/** A server on the data of a backup, without network, binary log, replication and scheduled events. Each query has a connection of its own. */
export class Sandbox implements Session {
  readonly dialect: Dialect;
  readonly nodeName: string;
  readonly lockName = WORKSPACE;
  private readonly clientEnvironment: Record<string, string>;

  constructor(
    private readonly server: Server,
    private readonly job: RestoreJob,
  ) {
    this.dialect = server.dialect;
    this.nodeName = job.node.name;
    this.clientEnvironment = { MYSQL_PWD: job.credentials.superuser.password };
  }

  /** Unpacks the backup, starts the server and replays the log up to the job's time. Returns the number of replayed transactions. */
  async recover(bufferBytes: number): Promise<number> {
    const steps = await once('plan', () => this.plan());
    await once('unpack', () => this.unpack());
    await once('start', () => this.start(bufferBytes));
    if (steps.length === 0) return 0;
    const first = await once('position', () => this.position());
    if (!this.isOfGroup || this.dialect.software !== 'mysql') return (await this.rollForward(steps, first)) - first;
    const before = await once('count', async () => countTransactions(await this.gtids()));
    await this.rollForward(steps, first);
    return countTransactions(await this.gtids()) - before;
  }

  /** Replays the log after a position up to the job's time, and returns the position reached. */
  async rollForward(steps: readonly ReplayStep[], first: number): Promise<number> {
    const holes = await once('holes', async () => countHoles(await this.gtids()));
    const position = await this.replay(steps.filter(({ until }) => until > first), first);
    if (this.dialect.software !== 'mysql') return position;
    const gtids = await this.gtids();
    // A new hole is a transaction that was skipped because the backup has one that is not in the log. A group numbers in blocks, between which there are holes.
    const isWhole = this.isOfGroup ? countTransactions(gtids) >= position : countTransactions(gtids) === position && countHoles(gtids) <= holes;
    if (!isWhole) throw this.mismatch('the archived log');
    return position;
  }

  /** Reads every table and index, and returns the number of tables. */
  async checkTables(): Promise<number> {
    const argv = ['sh', '-c', CHECK_TABLES, 'sh', STOPPED_AT, ...(await this.client())] as const;
    const output = await runJobFor(this.job, 'check', argv, { env: this.clientEnvironment, stdin: LIST_CHECKS }).catch(async (error: unknown) => {
      // InnoDB may end the server when it reads a corrupt page.
      const evidence = (await sandboxLog(this.job.node)).split('\n').filter((line) => DAMAGE.test(line));
      const table = error instanceof CommandFailed ? error.outputTail.split('\n').filter((line) => line.startsWith(STOPPED_AT)) : [];
      if (evidence.length > 0) throw new BackupDamaged(this.nodeName, [...table, ...evidence]);
      return this.explain('the tables of the backup could not be read')(error);
    });
    const [count, ...damaged] = output.trim().split('\n');
    if (damaged.length > 0) throw new BackupDamaged(this.nodeName, [`CHECK TABLE failed for ${damaged.join(', ')}.`]);
    return Number(count);
  }

  async query(sql: string, values: readonly unknown[] = []): Promise<readonly Row[]> {
    const output = await runFor(this.job, await this.client(), { env: this.clientEnvironment, stdin: format(sql, [...values] as string[]) });
    return rowsIn(output);
  }

  /** In binary mode a client runs no commands of its own. */
  private async client(): Promise<[string, ...string[]]> {
    return [await this.server.program(this.job.node, this.dialect.clientProgram), `--defaults-file=${CONFIG}`, '--batch', '--binary-mode', '--comments'];
  }

  async plan(listed?: readonly string[]): Promise<readonly ReplayStep[]> {
    const { node, at, chain: [backup] } = this.job;
    if (at === undefined) return [];
    const names = listed ?? (await listForReplay(this.job));
    const steps = planReplay(backup, names, Date.parse(at));
    if (steps === undefined) throw new BackupRefused(node.name, `this backup cannot be restored to ${at}. Choose a time from ${backup.consistentAt} to ${restorableUntil(backup, names)}.`);
    if (Date.parse(at) > Date.parse(backup.consistentAt)) await requireWitness(this.job, pathOn(node, WORKSPACE), witnessesOf(backup, names, Date.parse(at)));
    // Before the backup is downloaded.
    if (steps.length > 0) await this.decoder();
    return steps;
  }

  async unpack(): Promise<void> {
    const { server, job } = this;
    const data = pathOn(job.node, WORKSPACE_DATA);
    if (this.dialect.software === 'mysql') return unpack(job, ['tar', '-xf', '-', '-C', data]);
    await unpack(job, [await server.program(job.node, 'mbstream'), '-x', '-C', data]);
    await runJobFor(job, 'prepare', [await server.program(job.node, 'mariadb-backup'), '--no-defaults', '--prepare', `--target-dir=${data}`]).catch((error: unknown) => {
      if (error instanceof CommandFailed) throwIfDamaged(job.node, error.outputTail, DAMAGE);
      throw error;
    });
  }

  async start(bufferBytes: number): Promise<void> {
    const { dialect, job, job: { node, credentials } } = this;
    const server = lines([
      ['datadir', pathOn(node, WORKSPACE_DATA)],
      ['tmpdir', pathOn(node, WORKSPACE)],
      ['init_file', pathOn(node, ACCOUNTS)],
      ['socket', 'sandbox.sock'],
      ['pid_file', 'sandbox.pid'],
      ['relay_log', 'relay'],
      ['skip_networking', '1'],
      ['secure_file_priv', pathOn(node, FILES)],
      ['local_infile', '0'],
      ['event_scheduler', 'OFF'],
      ['performance_schema', 'OFF'],
      ['character_set_server', 'utf8mb4'],
      ['max_allowed_packet', '1G'],
      ['innodb_buffer_pool_size', String(bufferBytes)],
      ['innodb_flush_log_at_trx_commit', '2'],
      ...OWN_SETTINGS[dialect.software],
    ]);
    const client = lines([['protocol', 'socket'], ['socket', `${WORKSPACE_DATA}/sandbox.sock`], ['user', credentials.superuser.user], ['max_allowed_packet', '1G'], ['default_character_set', 'utf8mb4']]);
    await node.machine.writeFile(CONFIG, `[${dialect.serverProgram}]\nskip_log_bin\n${server}[client]\n${client}`, { mode: 0o600 });
    await node.machine.writeFile(ACCOUNTS, renderAccounts(dialect, credentials), { mode: 0o600 });
    await runFor(job, ['mkdir', '-p', '-m', '700', FILES]);
    await startSandbox(job, [await this.server.program(node, dialect.serverProgram), `--defaults-file=${pathOn(node, CONFIG)}`], DAMAGE, () => this.answers());
    await restoreOtherEngines(this, job);
    // The log after the backup may define a view that needs them.
    await installComponents(this);
  }

  private async answers(): Promise<boolean> {
    try {
      return (await this.job.node.machine.fileExists(`${WORKSPACE_DATA}/sandbox.sock`)) && (await this.query('SELECT 1')).length > 0;
    } catch (error) {
      if (error instanceof CommandFailed && /ERROR 20(02|13)/.test(error.outputTail)) return false;
      throw error;
    }
  }

  async decoder(): Promise<string> {
    const [{ node }, name] = [this.job, this.dialect.software === 'mysql' ? 'mysqlbinlog' : 'mariadb-binlog'];
    const program = await this.server.program(node, name);
    if (await node.machine.fileExists(program)) return program;
    throw new BackupRefused(node.name, `it lacks ${name}, so it cannot replay the archived log. Install it beside the server, and restart Holdfast.`);
  }

  private async gtids(): Promise<string> {
    const [row] = await this.query(`SELECT ${this.dialect.position} AS position`);
    return row?.['position'] ?? '';
  }

  private get isOfGroup(): boolean {
    return this.job.chain[0].details['engine']?.startsWith('multi-primary') === true;
  }

  /** The last arguments of find-range.pl. */
  private async groupArguments(): Promise<string[]> {
    const { node } = this.job;
    if (!this.isOfGroup) return [];
    if (this.dialect.software === 'mysql') return ['mysql'];
    const noted = (await notedPosition(node, WORKSPACE_DATA)).split(',').filter((gtid) => gtid.startsWith('0-'));
    const [newer = '', older = ''] = GALERA_NOTES;
    return ['mariadb', String(countTransactions(noted.join())), (await node.machine.fileExists(newer)) ? newer : older];
  }

  /** MariaDB's data holds only what it has replicated; mariadb-backup notes the rest in a file. A group's replay begins earlier, and skips what the data has. */
  async position(): Promise<number> {
    if (this.isOfGroup) return Number(this.job.chain[0].details['from']);
    const noted = this.dialect.software === 'mariadb' ? await notedPosition(this.job.node, WORKSPACE_DATA) : '';
    return Math.max(countTransactions(await this.gtids()), countTransactions(noted));
  }

  /** Returns the position reached, which is before the last step's end only if the job's time is. */
  private async replay(steps: readonly ReplayStep[], position: number): Promise<number> {
    const { job, job: { node, signal, repository } } = this;
    if (steps.length === 0) return position;
    const atMs = Date.parse(job.at ?? '');
    // As long as the delimiter, and without ASCII, of which the decoder's own output consists.
    const mask = Buffer.from(randomBytes(6).map((byte) => byte | 0x80)).toString('hex');
    const values = [String(position), repository.program, await this.decoder(), mask, randomBytes(4).toString('hex')];
    const { argv, env } = marked(node, ['bash', '-c', REPLAY, 'bash', ...values, ...(await this.client())]);
    const stdin = steps.map(({ segment, until }) => `${segment.name} ${segment.from} ${until} ${segment.timeMs > atMs || isOfGroup(segment.timeline) ? atMs : 0}\n`).join('');
    const programs = { find_range: FIND_RANGE, unmask: UNMASK, split: SPLIT_STATEMENTS };
    const command = { argv, stdin, env: { ...env, ...this.clientEnvironment, ...programs, group: (await this.groupArguments()).join(' ') } };
    const { exitCode, stdout, stderr } = await execIn(node.machine, nextJob('replay'), command, { signal });
    const last = stdout.trim().split('\n').at(-1) ?? '';
    if (exitCode === 0) return Number(last);
    if (exitCode === REPLAY_EXIT_CODES.mismatch) throw this.mismatch(last);
    const what = exitCode === REPLAY_EXIT_CODES.notFetched ? [repository.program, 'pull'] : ['replay'];
    return this.explain(`${last} could not be replayed`)(new CommandFailed(node.machine.id, [...what, last], exitCode, stderr.trim()));
  }

  /** Replaces a script's text in an error by what has failed. */
  private explain(what: string): (error: unknown) => never {
    return (error) => {
      throw error instanceof CommandFailed && error.exitCode === 1 ? new BackupRefused(this.nodeName, `${what}. Use another backup, and take a new one.`, [error.outputTail]) : error;
    };
  }

  private mismatch(what: string): Error {
    const cause = this.isOfGroup && this.dialect.software === 'mariadb' ? ' See "Members disagree on GTIDs" in docs/reference/engines/mysql.md.' : '';
    return new BackupRefused(this.nodeName, `${what} does not continue this backup. Restore another backup, or this one without a time.${cause}`);
  }
}
