import { LOGINS, type TerminalStartup } from '@holdfast/domain';
import { greetingLine, pathLine, quoteForBash } from '../kit/terminal-startup.js';
import type { Dialect } from './dialect.js';
import { LAYOUT } from './layout.js';

/** The client uses the local socket, so the password never leaves the machine. A socket's path is limited to 107 bytes, so it starts at an open folder. */
export const mysqlTerminal =
  ({ software: usual, clientProgram, socketOptions }: Dialect, software: string = usual): TerminalStartup =>
  async (node, { user, password }) => {
    const options = [
      ...['no-defaults', 'protocol=socket', `user=${user}`, `database=${LOGINS.application.database}`, ...socketOptions],
      // MariaDB's read_only does not stop the superuser, whose write would make the replica diverge.
      ...(node.isReplica ? ['init-command=SET SESSION TRANSACTION READ ONLY'] : []),
    ].map((option) => quoteForBash(`--${option}`));
    const client = `MYSQL_PWD=$holdfast_password command ${clientProgram} ${options.join(' ')} --socket=/proc/$$/fd/8/${LAYOUT.data}/server.sock "$@"`;
    return [
      await pathLine(node, software),
      `holdfast_password=${quoteForBash(password)}`,
      `exec 8<${quoteForBash(node.machine.dataDirectory)}`,
      'export MYSQL_HISTFILE=/dev/null',
      ...['mysql', 'mariadb'].map((name) => `${name}() { ${client}; }`),
      greetingLine(clientProgram),
    ].join('\n');
  };
