// A temporary server on a new clone. It takes no clients, writes no binary log and confirms no commit.
import { randomInt } from 'node:crypto';
import { CommandFailed } from '@holdfast/domain';
import { format } from 'mysql2';
import { LOG_TAIL_LINES, ServerDidNotStart } from '../kit/node-errors.js';
import { STALL_MS, waitFor, whileWriting } from '@holdfast/infra/waiting';
import { COPY_SERVICE } from './data-directory.js';
import type { Copying, Session } from './dialect.js';
import { LAYOUT, pathOn } from './layout.js';
import { bufferPoolBytes } from './server.js';
import { rowsIn } from './session.js';

export type CloneServer = Pick<Session, 'query'>;

const POLL_MS = 100;
const SOCKET = 'clone.sock';
const ENDED = `${LAYOUT.scratch}/ended`;
const OPTIONS = [
  ...['skip_networking', 'skip_log_bin', 'skip_replica_start', 'mysqlx=0', 'event_scheduler=OFF', 'performance_schema=OFF', 'secure_file_priv=NULL'],
  ...['partial_revokes=1', 'gtid_mode=ON', 'enforce_gtid_consistency=ON', 'relay_log=relay', 'max_allowed_packet=1G', 'innodb_flush_log_at_trx_commit=2'],
  // The tables outside InnoDB are empty, so changes to their rows find none.
  'replica_exec_mode=IDEMPOTENT',
];
/** The server is not started again after a crash or a reboot. */
const START_ONCE = `[ -e ${LAYOUT.scratch}/started ] || { : > ${LAYOUT.scratch}/started; "$@"; }\n: > ${ENDED}\nexec sleep infinity`;

/** Starts the server as the copy's service, lets `work` use it, and shuts it down cleanly. The caller removes the service. */
export const withCloneServer = async (copying: Copying, work: (server: CloneServer) => Promise<void>): Promise<void> => {
  const { server, node, credentials, signal } = copying;
  const { machine } = node;
  const { user, password } = credentials.superuser;
  const socket = `${LAYOUT.data}/${SOCKET}`;
  const client = [
    await server.program(node, 'mysql'),
    '--no-defaults',
    `--socket=${socket}`,
    `--user=${user}`,
    '--batch',
    '--default-character-set=utf8mb4',
  ] as const;
  const query: CloneServer['query'] = async (sql, values = []) => {
    const stdin = format(sql, [...values] as string[]);
    return rowsIn((await machine.run({ argv: client, stdin, env: { MYSQL_PWD: password }, timeoutMs: STALL_MS, signal })).stdout);
  };
  const answers = async (): Promise<boolean> => {
    try {
      return (await machine.fileExists(socket)) && (await query('SELECT 1')).length > 0;
    } catch (error) {
      if (error instanceof CommandFailed && /ERROR 20(02|13)/.test(error.outputTail)) return false;
      throw error;
    }
  };
  const failure = async (): Promise<Error> =>
    new ServerDidNotStart(
      node.name,
      'the temporary server on its new copy did not start or stop in time.',
      await machine.serviceLog(COPY_SERVICE, LOG_TAIL_LINES),
    );
  const patience = { ...whileWriting(machine, LAYOUT.data), intervalMs: POLL_MS, signal, onTimeout: failure };
  const options = [
    ...[`datadir=${pathOn(node, LAYOUT.data)}`, `tmpdir=${pathOn(node, LAYOUT.scratch)}`, `socket=${SOCKET}`, 'pid_file=clone.pid'],
    ...[`server_id=${randomInt(1, 2 ** 32)}`, `innodb_buffer_pool_size=${bufferPoolBytes(node.memoryBytes)}`, ...OPTIONS],
  ].map((option) => `--${option}`);
  await machine.removeService(COPY_SERVICE);
  const argv = ['sh', '-c', START_ONCE, 'sh', await server.program(node, 'mysqld'), '--no-defaults', ...options] as const;
  await machine.ensureService({ name: COPY_SERVICE, argv, stopSignal: 'SIGTERM' });
  await waitFor(async () => {
    if (await machine.fileExists(ENDED)) throw await failure();
    return (await answers()) || undefined;
  }, patience);
  await work({ query });
  await query('SET GLOBAL innodb_flush_log_at_trx_commit = 1; FLUSH LOCAL ENGINE LOGS; SHUTDOWN');
  await waitFor(async () => (await machine.fileExists(ENDED)) || undefined, patience);
};
