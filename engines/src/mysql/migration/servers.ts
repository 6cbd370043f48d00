import { posix } from 'node:path';
import { CommandFailed, type Machine, type MigrationJob, MigrationRefused, type Side } from '@holdfast/domain';
import { escapeId } from 'mysql2';
import { readIfThere } from '@holdfast/infra/machine-files';
import type { Dialect, Row, Session } from '../dialect.js';
import { LAYOUT, pathOn } from '../layout.js';
import type { Server } from '../server.js';
import { errorCode, rowsIn, withSession } from '../session.js';

export type Job = Omit<MigrationJob, 'method'>;

export interface Asking {
  readonly timeoutMs?: number;
  /** Numbers of errors after which a statement counts as one without rows. */
  readonly tolerated?: readonly number[];
}

/** The certificates that verify the source, on the target's machine. */
export const AUTHORITY_FILE = 'migration-authority.pem';
const SYSTEM_AUTHORITIES = '/etc/ssl/certs/ca-certificates.crt';
const CONNECT_SECONDS = 5;
const ASK_TIMEOUT_MS = 30_000;
const ANSWER_CHARACTERS_MAX = 64 * 1024 * 1024;
/** Heads the result that separates those of two statements. */
const SEPARATOR = 'holdfast: next result';
/** Both servers read literals and show values alike, whatever their defaults. No statement waits long in a queue of locks, in which clients would wait behind it. */
export const SESSION_SETTINGS = "SET sql_mode = '', time_zone = '+00:00', group_concat_max_len = 1048576, lock_wait_timeout = 2, autocommit = 1";
/** In binary mode a client runs no commands of its own, such as `system`. */
export const CLIENT_OPTIONS = ['--batch', '--binary-mode', '--local-infile=0', '--skip-reconnect', '--unbuffered', '--default-character-set=utf8mb4', '--max-allowed-packet=1G', `--connect-timeout=${CONNECT_SECONDS}`];

/** By machine and folder of programs, which do not move while this process lives. */
const pluginFolders = new Map<string, string[]>();

/** Programs that were unpacked into a folder do not find their plugins, which some ways of authentication need. */
export const pluginOptions = async (machine: Machine, program: string, isMariadb: boolean): Promise<string[]> => {
  const key = `${machine.id} ${posix.dirname(program)}`;
  const find = ['sh', '-c', 'ls -d "$1"/../usr/lib/*/libmariadb3/plugin "$1"/../usr/lib/mysql/plugin', 'sh', posix.dirname(program)] as const;
  const folders = pluginFolders.get(key) ?? (await machine.exec({ argv: find, timeoutMs: ASK_TIMEOUT_MS })).stdout.split('\n').filter((folder) => folder !== '');
  pluginFolders.set(key, folders);
  return folders.filter((folder) => folder.includes('libmariadb3') === isMariadb).map((folder) => `--plugin-dir=${folder}`);
};

/** The source could not be asked, or has rejected a statement. */
export class SourceFailed extends Error {
  override readonly name = 'SourceFailed';
  constructor({ source, target }: Job, readonly reason: string) {
    super(`A query from ${target.name} to the source ${source.host}:${source.port} failed: ${reason}`);
  }
}

export const otherSide = (side: Side): Side => (side === 'source' ? 'target' : 'source');

/** Quotes the parts of a name, and joins them with dots. */
export const quoted = (...parts: readonly string[]): string => parts.map((part) => escapeId(part, true)).join('.');

/** A column's value, or the empty string. */
export const cell = (row: Row | undefined, column: string): string => row?.[column] ?? '';

export const groupBy = <T>(items: readonly T[], keyOf: (item: T) => string): Map<string, T[]> => {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item]);
  }
  return groups;
};

/** The two servers of a migration. The source is reached only through client programs on the target's machine. */
export class Servers {
  readonly dialect: Dialect;
  readonly machine: Machine;
  readonly isMariadb: boolean;

  constructor(readonly server: Server, readonly job: Job) {
    this.dialect = server.dialect;
    this.machine = job.target.machine;
    this.isMariadb = this.dialect.software === 'mariadb';
  }

  /** Runs the statements in one session, and returns the rows of each. */
  ask(side: Side, statements: readonly string[], asking: Asking = {}): Promise<(readonly Row[])[]> {
    if (side === 'source') return this.askSource(statements, asking);
    return this.onTarget(async (session) => {
      const results: (readonly Row[])[] = [];
      await session.query(SESSION_SETTINGS);
      for (const statement of statements) {
        results.push(await session.query(statement, [], asking.timeoutMs ?? ASK_TIMEOUT_MS).catch((error: unknown) => {
          if (errorCode(error).startsWith('ER_') && asking.tolerated?.includes((error as { errno: number }).errno)) return [];
          throw error;
        }));
      }
      return results;
    });
  }

  async rows(side: Side, statement: string, asking?: Asking): Promise<readonly Row[]> {
    return (await this.ask(side, [statement], asking))[0] ?? [];
  }

  onTarget<T>(work: (session: Session) => Promise<T>, node = this.job.target): Promise<T> {
    return withSession(this.dialect, node, this.job.credentials.superuser, work, { timeoutMs: ASK_TIMEOUT_MS });
  }

  /** A program that connects to the source, with its options. It takes the password from MYSQL_PWD. */
  async towardsSource(program: 'client' | 'dump' | 'binlog'): Promise<[string, ...string[]]> {
    const { source: { host, address = host, port, user = '', tls, authority }, target } = this.job;
    if (authority !== undefined && (await readIfThere(this.machine, AUTHORITY_FILE)) !== authority) await this.machine.writeFile(AUTHORITY_FILE, authority);
    const ca = `--ssl-ca=${authority === undefined ? SYSTEM_AUTHORITIES : pathOn(target, AUTHORITY_FILE)}`;
    const encryption = this.isMariadb
      ? { disable: ['--skip-ssl'], require: ['--ssl', '--skip-ssl-verify-server-cert'], 'verify-full': [ca, '--ssl-verify-server-cert'] }
      : { disable: ['--ssl-mode=DISABLED', '--get-server-public-key'], require: ['--ssl-mode=REQUIRED'], 'verify-full': [ca, '--ssl-mode=VERIFY_IDENTITY'] };
    const name = program === 'client' ? this.dialect.clientProgram : `${this.isMariadb ? 'mariadb-' : 'mysql'}${program}`;
    const path = await this.server.program(target, name);
    return [path, '--no-defaults', ...(await pluginOptions(this.machine, path, this.isMariadb)), '--protocol=tcp', `--host=${address}`, `--port=${port}`, `--user=${user}`, ...encryption[tls], ...(program === 'client' ? CLIENT_OPTIONS : [])];
  }

  /** A client of the target on its own machine. */
  async targetClient(user: string): Promise<string[]> {
    // The limits that users have set are not meant for a copy.
    const unlimited = `--init-command=SET ${this.isMariadb ? 'max_statement_time' : 'max_execution_time'} = 0, wait_timeout = 28800`;
    return [await this.server.program(this.job.target, this.dialect.clientProgram), '--no-defaults', '--protocol=socket', `--socket=${LAYOUT.data}/server.sock`, `--user=${user}`, ...CLIENT_OPTIONS, unlimited];
  }

  private async askSource(statements: readonly string[], { timeoutMs = ASK_TIMEOUT_MS, tolerated = [] }: Asking): Promise<Row[][]> {
    const { job } = this;
    const tooLong = new AbortController();
    let output = '';
    const { stderr } = await this.machine.exec({
      argv: [...(await this.towardsSource('client')), ...(tolerated.length > 0 ? ['--force'] : [])],
      env: { MYSQL_PWD: job.source.password },
      stdin: `${SESSION_SETTINGS};\n${statements.map((statement) => `${statement};\nSELECT 1 AS '${SEPARATOR}';\n`).join('')}`,
      timeoutMs,
      signal: AbortSignal.any([job.signal, tooLong.signal]),
      onOutput: ({ stream, text }) => {
        if (output.length > ANSWER_CHARACTERS_MAX) tooLong.abort();
        else if (stream === 'stdout') output += text;
      },
    }).catch((error: unknown) => {
      job.signal.throwIfAborted();
      if (tooLong.signal.aborted) throw new MigrationRefused(`The source sent more than ${ANSWER_CHARACTERS_MAX} characters in one response. Migrate fewer databases at a time.`);
      throw error instanceof CommandFailed ? new SourceFailed(job, `it did not respond in ${timeoutMs / 1000} s.`) : error;
    });
    const failure = stderr.split('\n').find((line) => line.startsWith('ERROR') && !tolerated.includes(Number(/\d+/.exec(line)?.[0])));
    const results = output.split(`${SEPARATOR}\n1\n`).slice(0, -1);
    if (failure !== undefined || results.length !== statements.length) {
      throw new SourceFailed(job, (failure ?? stderr).trim().slice(0, 1_000) || 'its response is incomplete.');
    }
    return results.map(rowsIn);
  }
}
