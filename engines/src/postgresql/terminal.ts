import { LOGINS, type TerminalStartup } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import { greetingLine, pathLine } from '../kit/terminal-startup.js';
import { quotePassfile } from './configuration.js';

/**
 * Unlike PGPASSWORD, a passfile is offered only to this server and for this user. It is unlinked before it is written, so it ends with the shell.
 * It is in memory where possible, since the disk may be full.
 */
export const postgresqlTerminal =
  (software: string): TerminalStartup =>
  async (node, { user, password }) => {
    const [host, port] = [node.machine.addresses.bind, String(node.port)];
    const entry = [host, port, '*', user, password].map(quotePassfile).join(':');
    return [
      await pathLine(node, software),
      `export ${quoteForShell([`PGHOST=${host}`, `PGPORT=${port}`, `PGUSER=${user}`, `PGDATABASE=${LOGINS.application.database}`])}`,
      'export PSQL_HISTORY=/dev/null PGPASSFILE=/proc/$$/fd/8',
      `passfile=$(mktemp -p /dev/shm 2>/dev/null || mktemp) && exec 8>"$passfile" && rm "$passfile" && printf '%s\\n' ${quoteForShell([entry])} >&8`,
      'unset passfile',
      greetingLine('psql'),
    ].join('\n');
  };
