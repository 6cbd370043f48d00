import { LOGINS, type TerminalStartup } from '@holdfast/domain';
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { greetingLine, pathLine } from '../kit/terminal-startup.js';
import type { Dialect } from './dialect.js';
import { LAYOUT } from './layout.js';

const STARTUP = readScript(import.meta.url, 'scripts/terminal.sh');

export const mysqlTerminal =
  ({ software: usual, clientProgram, socketOptions }: Dialect, software: string = usual): TerminalStartup =>
  async (node, { user, password }) => {
    const options = [
      ...['no-defaults', 'protocol=socket', `user=${user}`, `database=${LOGINS.application.database}`, ...socketOptions],
      // MariaDB's read_only does not stop the superuser, whose write would make the replica diverge.
      ...(node.isReplica ? ['init-command=SET SESSION TRANSACTION READ ONLY'] : []),
    ].map((option) => `--${option}`);
    const startup = withArguments(STARTUP, [password, node.machine.dataDirectory, `${LAYOUT.data}/server.sock`, clientProgram, ...options]);
    return [await pathLine(node, software), startup, greetingLine(clientProgram)].join('\n');
  };
