import { CommandFailed, type EngineNode } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { EngineNodeError, LOG_TAIL_LINES, WrongNodeState } from '../kit/node-errors.js';
import { isInterruption } from '../kit/resumable.js';
import { backupLogin } from './accounts.js';
import { isCopying, orderOf } from './data-directory.js';
import type { Copying } from './dialect.js';
import { LAYOUT, pathOn } from './layout.js';
import { discardStream, endStream, startStream, waitForStream } from './node-stream.js';

const TOOL_TIMEOUT_MS = 60_000;
/** How long a copy waits for running statements before it briefly blocks new ones. */
const LOCK_WAIT_SECONDS = 60;
/** At its end a copy blocks commits until it has read the rest of the log, which by default it polls once a second. */
const LOG_INTERVAL_MS = 10;
/** mariadb-backup's default. */
const PREPARE_BYTES_MIN = 100 * 1024 ** 2;

/**
 * Streams mariadb-backup's output from the upstream to the node, which unpacks it on arrival, so neither side needs space for an archive.
 * Returns the copy's position. It survives a worker crash, and the next call waits for it. A failure or cancellation stops all of its processes.
 */
export const copyByBackup = async (copying: Copying): Promise<string> => {
  const { node, upstream, signal } = copying;
  try {
    if (!(await isCopying(node, upstream))) await begin(copying);
    await waitForStream(copying, orderOf(upstream));
    const position = await notedPosition(node, LAYOUT.data);
    await endStream(copying);
    return position;
  } catch (error) {
    if (!isInterruption(signal.aborted ? signal.reason : error)) await discardStream(copying);
    throw explainedRedo(error, upstream);
  }
};

/** Another attempt can succeed if the load or the pause of the copy has passed. */
class RedoLogOverwritten extends EngineNodeError {
  override readonly name = 'RedoLogOverwritten';
}

/** The wording differs between releases of mariadb-backup. */
const OVERWRITTEN = /Was only able to copy log|try increasing innodb_log_file_size|redo log .*overwritten/i;

/** Replaces the failure of a mariadb-backup that has fallen behind the server's redo log. Returns any other error as it is. */
const explainedRedo = (error: unknown, { name }: EngineNode): unknown => {
  const lines = error instanceof CommandFailed ? error.outputTail.split('\n').filter((line) => OVERWRITTEN.test(line)) : [];
  if (lines.length === 0) return error;
  const detail =
    'it overwrote its redo log before mariadb-backup had copied it. Try again when it writes less, or enlarge the log, which needs no restart: ' +
    './holdfast clusters configure CLUSTER --set innodb_log_file_size=SIZE. A minute of writes should fit.';
  return new RedoLogOverwritten(name, detail, lines.slice(-LOG_TAIL_LINES));
};

const begin = async (copying: Copying): Promise<void> => {
  const { server, node, upstream } = copying;
  const data = pathOn(node, LAYOUT.data);
  const memory = `--use-memory=${Math.floor(Math.max(PREPARE_BYTES_MIN, node.memoryBytes / 2))}`;
  await node.machine.run({ argv: ['mkdir', '-m', '700', data], timeoutMs: TOOL_TIMEOUT_MS });
  await startStream(copying, {
    key: orderOf(upstream),
    pack: (folder) => backupCommand(copying, folder),
    unpack: [await server.program(node, 'mbstream'), '-x', '-C', data],
    finish: [await server.program(node, 'mariadb-backup'), '--no-defaults', '--prepare', memory, `--target-dir=${data}`],
  });
};

/** Returns the position that mariadb-backup noted in a copy. The file's name changed with MariaDB 11.1. */
export const notedPosition = async ({ machine }: EngineNode, folder: string): Promise<string> =>
  positionIn((await readIfThere(machine, `${folder}/mariadb_backup_binlog_info`)) ?? (await machine.readFile(`${folder}/xtrabackup_binlog_info`)));

/** Prints a backup of `upstream`. The folder and `scratch` in it must exist. */
export const backupCommand = async ({ server, upstream, credentials }: Pick<Copying, 'server' | 'upstream' | 'credentials'>, folder: string): Promise<[string, ...string[]]> => {
  const { machine } = upstream;
  const { user, password } = backupLogin(credentials);
  const address = [`host=${machine.addresses.bind}`, `port=${upstream.port}`];
  const lines = ['[mariadb-backup]', `user=${user}`, `password=${password}`, ...address, `datadir=${pathOn(upstream, LAYOUT.data)}`];
  if (upstream.authority !== undefined) lines.push(`ssl-ca=${pathOn(upstream, CERTIFICATE_FILES.authority)}`, 'ssl-verify-server-cert');
  const options = pathOn(upstream, `${folder}/options.cnf`);
  const scratch = pathOn(upstream, `${folder}/scratch`);
  await machine.writeFile(options, `${lines.join('\n')}\n`, { mode: 0o600 });
  return [await server.program(upstream, 'mariadb-backup'), `--defaults-file=${options}`, '--backup', '--stream=xbstream', `--target-dir=${scratch}`, `--tmpdir=${scratch}`, `--ftwrl-wait-timeout=${LOCK_WAIT_SECONDS}`, `--log-copy-interval=${LOG_INTERVAL_MS}`];
};

/** Third column of `binlog.000001	1234	0-1-5`; absent while nothing was ever written. */
export const positionIn = (text: string): string => {
  const columns = text.trim().split('\t');
  if (columns.length < 2) throw new WrongNodeState('copy', `its binary log position is missing: ${text}`);
  return columns[2] ?? '';
};
