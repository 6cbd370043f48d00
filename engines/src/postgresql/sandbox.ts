import { type EngineNode, type JobPlace, MIB, type RestoreJob, WorkerStopping } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { EXEC_AS_SANDBOX, throwIfDamaged } from '../kit/backup-workspace.js';
import { COPY_TIMEOUT_MS } from '../kit/kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { EngineNodeError, LOG_TAIL_LINES } from '../kit/node-errors.js';
import { type AnyJob, IDENTITY, nextJob, once, removeJobsOf, resumably, runLong } from '../kit/resumable.js';
import { execIn, type JobCommand, waitForJob } from '@holdfast/infra/node-jobs';
import { waitFor } from '@holdfast/infra/waiting';
import { renderSharedConfig } from './configuration.js';
import { OVERLAY } from './extensions/overlay-script.js';
import { withExtensions } from './extensions/overlay.js';
import { preloadedFor } from './extensions/settings.js';
import { pathOn } from './layout.js';
import { type Server, TOOL_TIMEOUT_MS } from './server.js';
import { memoryOfPlan } from './spec/tuning.js';
import { ownOptions, type Row, type Session, type Value, withValues } from './sql.js';

const START_POLL_MS = 100;
/** The data directory, for the server and for a client that runs there. Its real path may be too long for a socket. */
const SOCKET_DIRECTORY = '/proc/self/cwd';

const ISOLATED = {
  listen_addresses: '',
  unix_socket_directories: SOCKET_DIRECTORY,
  // No subscriptions, and no jobs of extensions.
  max_worker_processes: '0',
  max_logical_replication_workers: '0',
  autovacuum: 'off',
  // A hot standby would need max_connections and others as high as the source ever had them.
  hot_standby: 'off',
  max_connections: '10',
  shared_buffers: '64MB',
  dynamic_shared_memory_type: 'mmap',
  max_wal_size: '256MB',
  checkpoint_completion_target: '0',
  wal_level: 'logical',
  restart_after_crash: 'off',
  lc_messages: 'C',
  timezone: 'UTC',
  log_timezone: 'UTC',
  log_checkpoints: 'off',
  log_min_error_statement: 'panic',
};

const WAL_BYTES_MIN = 256 * MIB;

/**
 * A restore has its node to itself. With few buffers, replay would read most pages from the disk, and with little WAL it would flush them all the time.
 *
 * @param spareBytes disk space that the data will leave free
 */
export const sizedForRestore = ({ memoryBytes }: EngineNode, spareBytes: number): Record<string, string> => ({
  ...memoryOfPlan(memoryBytes),
  max_wal_size: `${Math.floor(Math.max(WAL_BYTES_MIN, Math.min(spareBytes / 4, Math.max(memoryBytes, 4 * WAL_BYTES_MIN))) / MIB)}MB`,
});

/** How the server reports corrupt data files. Corrupt WAL is not among them: it may be the archive's. */
export const DAMAGE = /(?:ERROR|FATAL|PANIC): +(?:(?:\d+ )?invalid pages? (?:in|among) block|(?:missing|unexpected) chunk|compressed \w+ data is corrupt|could not read block.*read only)/;

/** Retrying with the same backup and time does not help, unless the repository was unreachable. */
class BackupNotRestored extends EngineNodeError {
  override readonly name = 'BackupNotRestored';
}

const REMOVE_FOLDER = readScript(import.meta.url, 'scripts/remove-work-folder.sh');

/** Ends the processes that work in a folder, and removes it. */
export const removeWorkFolder = async (node: EngineNode, folder: string): Promise<void> => {
  await node.machine.run({ argv: ['sh', '-c', REMOVE_FOLDER, 'sh', pathOn(node, folder), IDENTITY], timeoutMs: COPY_TIMEOUT_MS });
  await removeJobsOf(node, folder);
};

/** As `inWorkFolder`, for work that a later attempt continues. */
export const inResumedFolder = <Job extends AnyJob, T>(job: Job, name: string, work: (job: Job, path: string) => Promise<T>): Promise<T> =>
  resumably(job, { name, clear: (node) => removeWorkFolder(node, name) }, (resumed) => work(resumed, pathOn(job.node, name)));

/** Lets `work` use an empty folder that only the machine's user can enter, given by its absolute path. */
export const inWorkFolder = async <T>(node: EngineNode, folder: string, work: (path: string) => Promise<T>): Promise<T> => {
  await removeWorkFolder(node, folder);
  await node.machine.run({ argv: ['mkdir', '-m', '700', pathOn(node, folder)], timeoutMs: TOOL_TIMEOUT_MS });
  try {
    return await work(pathOn(node, folder));
  } finally {
    await removeWorkFolder(node, folder);
  }
};

/**
 * A server on restored data in a work folder. It is reached only by a socket there, and asks for no password.
 * Within `inResumedFolder` each call is a step, which a later attempt does not repeat.
 */
export class Sandbox {
  readonly data: string;
  /** Waits for the end of the server that was started last. */
  private exited = (): Promise<unknown> => Promise.resolve();

  constructor(
    private readonly server: Server,
    private readonly job: Pick<RestoreJob, 'node' | 'credentials' | 'signal'>,
    readonly folder: string,
    private readonly settings: Readonly<Record<string, string>>,
  ) {
    this.data = `${folder}/data`;
  }

  /** Each statement has a connection of its own. */
  readonly session: Session = {
    fingerprint: undefined,
    query: async <R extends Row>(sql: string, values?: readonly Value[]): Promise<R[]> => {
      const statement = values ? withValues(sql, values) : sql;
      if (/^\s*select/.test(statement)) return JSON.parse(await this.psql(`select coalesce(json_agg(result), '[]') from (${statement}) as result`)) as R[];
      await this.psql(statement);
      return [];
    },
  };

  /** Runs a script in the folder, and returns its output. One that is interrupted is repeated. */
  shell(script: string, ...values: string[]): Promise<string> {
    return once(script, () => this.briefly({ argv: ['sh', '-ec', script, 'sh', ...values], cwd: this.folder }));
  }

  /** Runs one of PostgreSQL's programs in the folder. It may take hours. */
  async run(program: string, ...values: string[]): Promise<void> {
    await runLong(this.job, program, { argv: [await this.server.program(this.job.node, program), ...values], cwd: this.folder });
  }

  psql(script: string, database = 'postgres', user = this.job.credentials.superuser.user): Promise<string> {
    // Literals may hold random salts.
    const label = `${database} ${script.replaceAll(/'[^']*'/g, '')}`;
    return once(label, async () => this.briefly(await this.psqlCommand(script, { PGUSER: user, PGDATABASE: database, PGCLIENTENCODING: 'UTF8' })));
  }

  /** For a script that must run only once, or may take long. */
  async psqlAsJob(script: string, database = 'postgres', user = this.job.credentials.superuser.user): Promise<string> {
    return (await runLong(this.job, 'script', await this.psqlCommand(script, { PGUSER: user, PGDATABASE: database, PGCLIENTENCODING: 'UTF8' }))).stdout;
  }

  /** For a script in ASCII, which may take hours. It works in every encoding, and on text that is not valid in its database's. */
  async psqlWithoutConversion(script: string, database: string): Promise<string> {
    const env = { PGUSER: this.job.credentials.superuser.user, PGDATABASE: database, PGCLIENTENCODING: 'SQL_ASCII' };
    return (await runLong(this.job, `psql ${database}`, await this.psqlCommand(script, env))).stdout;
  }

  private async briefly(command: JobCommand): Promise<string> {
    return (await this.job.node.machine.run({ ...command, timeoutMs: COPY_TIMEOUT_MS, signal: this.job.signal })).stdout;
  }

  private async psqlCommand(script: string, env: Readonly<Record<string, string>>): Promise<JobCommand> {
    return {
      argv: [await this.server.program(this.job.node, 'psql'), '-XAtw', '-v', 'ON_ERROR_STOP=1', '-v', 'VERBOSITY=terse'],
      env: { PGHOST: SOCKET_DIRECTORY, PGOPTIONS: ownOptions({}), ...env },
      ...{ stdin: script, cwd: this.data },
    };
  }

  /** Starts archive recovery. Returns true when the server accepts writes, and false if it exits instead. */
  recover(recovery: Readonly<Record<string, string>>): Promise<boolean> {
    const { node, signal } = this.job;
    const place = nextJob('server');
    if (place) this.exited = () => waitForJob(node.machine, place, { signal });
    return once('recover', async () => {
      const { preloaded, settings } = this.server.flavour;
      const overlay = node.isOtherVersion === true ? '/dev/null' : pathOn(node, OVERLAY.config);
      const libraries = { shared_preload_libraries: [...preloaded, ...preloadedFor(node)].join(','), include_if_exists: overlay };
      const files = { hba_file: `${this.folder}/hba.conf`, ident_file: '/dev/null', ...libraries };
      const postgres = await withExtensions(node, await this.server.program(node, 'postgres'));
      await node.machine.writeFile(`${this.folder}/server.conf`, renderSharedConfig({ ...settings, ...ISOLATED, ...files, ...this.settings, ...recovery }));
      await this.shell('echo local all all trust > hba.conf; cd data; rm -f standby.signal postmaster.pid backup_manifest; : > postgresql.auto.conf; : > recovery.signal');
      const argv = ['sh', '-c', `${EXEC_AS_SANDBOX} > server.log 2>&1`, 'sh', ...postgres, '-D', this.data, '-c', `config_file=${this.folder}/server.conf`] as const;
      return this.startServer(place, { argv, cwd: this.folder });
    });
  }

  private async startServer(place: JobPlace | undefined, server: JobCommand): Promise<boolean> {
    const { node: { machine }, signal } = this.job;
    const unwatched = new AbortController();
    const command = execIn(machine, place, server, { signal: AbortSignal.any([signal, unwatched.signal]) });
    let hasEnded = false;
    const settled = Promise.allSettled([command]).then(() => (hasEnded = true));
    if (!place) this.exited = () => settled;
    const look = async (): Promise<boolean | undefined> => {
      if (hasEnded) return command.then(() => false);
      return /^ready/m.test((await readIfThere(machine, `${this.data}/postmaster.pid`)) ?? '') ? true : undefined;
    };
    try {
      return await waitFor(look, { timeoutMs: COPY_TIMEOUT_MS, intervalMs: START_POLL_MS, signal, onTimeout: () => this.failure('its recovery did not finish.') });
    } finally {
      // The job runs on without being watched.
      if (place) unwatched.abort(new WorkerStopping());
      if (place) await settled;
    }
  }

  stop(): Promise<void> {
    return once('stop', async () => {
      // The server may have exited after an interrupted call.
      await this.shell('[ ! -e data/postmaster.pid ] || "$1" stop -D data -m fast --no-wait', await this.server.program(this.job.node, 'pg_ctl'));
      await this.exited();
      if (!(await this.log()).includes('database system is shut down')) throw await this.failure('its server did not stop cleanly.');
    });
  }

  /** The end of what the server has printed since its last start. */
  log(): Promise<string> {
    return this.shell('tail -n 100 server.log');
  }

  async failure(why: string): Promise<Error> {
    const log = await this.log();
    throwIfDamaged(this.job.node, log, DAMAGE);
    return new BackupNotRestored(this.job.node.name, `the backup cannot be restored: ${why}`, log.trim().split('\n').slice(-LOG_TAIL_LINES));
  }
}
