// A new major version converts only data that the old one has shut down cleanly.
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import type { JobCommand } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { LAYOUT, pathOn } from '../layout.js';
import { bufferPoolBytes, type Server } from '../server.js';

const OPTIONS = {
  both: ['skip_networking', 'skip_log_bin', 'event_scheduler=OFF', 'performance_schema=OFF', 'innodb_fast_shutdown=0', 'socket=once.sock', 'pid_file=once.pid'],
  mysql: ['skip_replica_start', 'mysqlx=0', 'secure_file_priv=NULL', 'partial_revokes=1', 'gtid_mode=ON', 'enforce_gtid_consistency=ON'],
  mariadb: ['skip_slave_start'],
} as const;

const RUN_ONCE = readScript(import.meta.url, 'run-once.sh');

interface Run {
  readonly folder: string;
  readonly tool?: string;
  readonly poolBytes?: number;
}

/** The command that lets the node's version recover a data directory without clients, and leaves it cleanly shut down. */
export const settlingCommand = async (server: Server, node: EngineNode, { superuser }: EngineCredentials, run: Run): Promise<JobCommand> => {
  const { software, serverProgram, clientProgram } = server.dialect;
  const { folder, tool = 'true', poolBytes = 64 * 1024 ** 2 } = run;
  const path = pathOn(node, folder);
  const options = [`datadir=${path}`, `tmpdir=${path}.tmp`, `innodb_buffer_pool_size=${poolBytes}`, 'relay_log=relay', ...OPTIONS.both, ...OPTIONS[software]];
  const command = [await server.program(node, serverProgram), '--no-defaults', ...options.map((option) => `--${option}`)];
  return {
    argv: ['sh', '-c', RUN_ONCE, 'sh', folder, superuser.user, await server.program(node, clientProgram), tool, ...command],
    env: { MYSQL_PWD: superuser.password },
  };
};

/** The command that converts the node's data to the node's version. MySQL does that when it starts. */
export const convertingCommand = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<JobCommand> =>
  settlingCommand(server, node, credentials, {
    folder: LAYOUT.data,
    poolBytes: bufferPoolBytes(node.memoryBytes),
    ...(server.dialect.software === 'mariadb' && { tool: await server.program(node, 'mariadb-upgrade') }),
  });

/** mariadb-upgrade succeeds although tables have failed its check. Returns a sentence for each. */
export const damagedTablesIn = (output: string, { name }: Pick<EngineNode, 'name'>): string[] =>
  [...output.matchAll(/^(\S+)\s*\n(?:(?:warning|note) +: .*\n)*error +: (.*)/gim)]
    .slice(0, 20)
    .map(([, table, problem]) => `mariadb-upgrade reported for ${table} on ${name}: ${problem}. Run CHECK TABLE on it.`);
