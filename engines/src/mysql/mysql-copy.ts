import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { bytesInWords } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { escape } from 'mysql2';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { peerOf } from '../kit/members.js';
import { ReplicaNotReady } from '../kit/node-errors.js';
import { isInterruption } from '../kit/resumable.js';
import { removeJob, requireSuccess, startJob, waitForJob } from '@holdfast/infra/node-jobs';
import { backupLogin } from './accounts.js';
import { completeClone, hasOtherTables } from './complete-clone.js';
import { COPY_SERVICE, dataBytes, isCopying, orderOf } from './data-directory.js';
import type { Copying, Dialect } from './dialect.js';
import { LAYOUT, pathOn } from './layout.js';
import { withSession } from './session.js';

const TOOL_TIMEOUT_MS = 120_000;
/** A copy fails only when it stalls. */
const STALL_TIMEOUT_MS = 10 * 60_000;
/** Options of the temporary receiving server, which holds no data itself. */
const OPTIONS = ['skip_networking', 'skip_log_bin', 'mysqlx=0', 'performance_schema=OFF', 'secure_file_priv=NULL', 'innodb_buffer_pool_size=16M', 'plugin_load_add=mysql_clone.so'];
const FILES = { waiting: `${LAYOUT.scratch}/waiting`, options: `${LAYOUT.scratch}/receiver.cnf`, statements: `${LAYOUT.scratch}/statements.sql` } as const;
/** Exists if the clone must be completed. */
const INCOMPLETE = `${LAYOUT.scratch}/incomplete`;

const RECEIVE = readScript(import.meta.url, 'scripts/receive-clone.sh');

/**
 * Copies with the CLONE plugin (https://dev.mysql.com/doc/refman/9.7/en/clone-plugin-remote.html). A temporary server without networking clones
 * the upstream into the node's data directory, so the node's own server needs no restart. The copy includes its GTID state.
 * It runs as a job on the machine: it survives a worker crash, and the next call waits for it.
 *
 * @param engines `all` if the upstream may have rows outside InnoDB, which are then copied too
 */
export const copyByClone = async (copying: Copying, dialect: Dialect, engines: 'all' | 'innodb'): Promise<string> => {
  const { node, upstream, signal } = copying;
  let seed = '';
  try {
    if (!(await isCopying(node, upstream))) await begin(copying, dialect, engines === 'all' && (await hasOtherTables(dialect, copying)));
    await waitForEnd(copying);
    if (await node.machine.fileExists(INCOMPLETE)) {
      // From here on the clone changes, so the call after an interruption makes a new one.
      await removeJob(node.machine, COPY_SERVICE);
      seed = await completeClone(dialect, copying);
    }
  } catch (error) {
    if (!isInterruption(signal.aborted ? signal.reason : error)) await discard(node);
    throw error;
  }
  await discard(node);
  return seed;
};

const discard = async ({ machine }: EngineNode): Promise<void> => {
  await removeJob(machine, COPY_SERVICE);
  await machine.removePath(LAYOUT.scratch);
};

/** CLONE refuses a receiver with another character set or collation than the upstream's, which users can change. A collation sets both. */
const adoptCollation = async (dialect: Dialect, upstream: EngineNode, { superuser }: EngineCredentials): Promise<string> => {
  const [row] = await withSession(dialect, upstream, superuser, (session) => session.query('SELECT @@global.collation_server AS name'));
  return `SET GLOBAL collation_server = ${escape(row?.['name'])};\n`;
};

const begin = async ({ server, node, upstream, credentials, signal }: Copying, dialect: Dialect, isIncomplete: boolean): Promise<void> => {
  const { machine } = node;
  await discard(node);
  const scratch = pathOn(node, LAYOUT.scratch);
  await machine.run({ argv: ['mkdir', '-m', '700', scratch], timeoutMs: TOOL_TIMEOUT_MS });
  const receiver = `${scratch}/data`;
  const mysqld = await server.program(node, 'mysqld');
  await machine.run({ argv: [mysqld, '--no-defaults', '--initialize-insecure', `--datadir=${receiver}`, `--tmpdir=${scratch}`], timeoutMs: TOOL_TIMEOUT_MS, signal });
  // Socket paths are limited to 107 bytes, so they are relative to the machine's data directory, where commands run.
  const options = ['[mysqld]', `datadir=${receiver}`, `tmpdir=${scratch}`, 'socket=s', 'pid_file=pid', ...OPTIONS];
  options.push('[client]', `socket=${LAYOUT.scratch}/data/s`, 'user=root', '');
  const data = pathOn(node, LAYOUT.data);
  await machine.writeFile(FILES.options, options.join('\n'), { mode: 0o600 });
  const authority = upstream.authority === undefined ? undefined : pathOn(node, CERTIFICATE_FILES.authority);
  const clone = statements(peerOf(upstream), backupLogin(credentials), data, authority);
  await machine.writeFile(FILES.statements, (await adoptCollation(dialect, upstream, credentials)) + clone, { mode: 0o600 });
  if (isIncomplete) await machine.writeFile(INCOMPLETE, '');
  signal.throwIfAborted();
  const argv = ['sh', '-c', RECEIVE, 'sh', mysqld, await server.program(node, 'mysql'), pathOn(node, FILES.options), FILES.statements, data, FILES.waiting] as const;
  await startJob(machine, { name: COPY_SERVICE, key: orderOf(upstream), begin: () => ({ argv }) });
};

const waitForEnd = async ({ node, upstream, signal, onProgress }: Copying): Promise<void> => {
  const { machine } = node;
  let [doneBytes, movedAt] = [0, performance.now()];
  const stalled = (): Error => new ReplicaNotReady(node.name, `its copy of ${upstream.name} made no progress for ${STALL_TIMEOUT_MS / 1000} s, at ${bytesInWords(doneBytes)}.`);
  const look = async (): Promise<void> => {
    const bytes = await dataBytes(machine);
    // A copy that is waiting for another clone has not stalled.
    const hasTurn = bytes > 0 || !(await machine.fileExists(FILES.waiting));
    if (hasTurn && bytes === doneBytes) return;
    [doneBytes, movedAt] = [bytes, performance.now()];
    onProgress?.({ doneBytes });
  };
  const onLook = async (): Promise<void> => {
    await look();
    if (performance.now() - movedAt > STALL_TIMEOUT_MS) throw stalled();
  };
  const result = await waitForJob(machine, { name: COPY_SERVICE, key: orderOf(upstream) }, { signal, onLook });
  requireSuccess(machine, ['CLONE INSTANCE', `from ${upstream.name}`], result);
  // A copy can end before its progress was first looked at.
  await look();
};

/** @param authority CA file that verifies the upstream; undefined if it has no certificate */
const statements = ({ host, port }: { host: string; port: number }, { user, password }: { user: string; password: string }, data: string, authority: string | undefined): string =>
  [
    ...(authority === undefined ? [] : [`SET GLOBAL clone_ssl_ca = ${escape(authority)};`]),
    `SET GLOBAL clone_valid_donor_list = ${escape(`${host}:${port}`)};`,
    `CLONE INSTANCE FROM ${escape(user)}@${escape(host)}:${port} IDENTIFIED BY ${escape(password)} DATA DIRECTORY = ${escape(data)}${authority === undefined ? '' : ' REQUIRE SSL'};`,
    '',
  ].join('\n');
