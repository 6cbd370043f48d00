import type { TerminalStartup } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { greetingLine, pathLine, quoteForBash } from '../kit/terminal-startup.js';
import { pathOn } from './layout.js';
import { PORTS } from './spec/ports.js';

export const terminal: TerminalStartup = async (node, { user, password }) => {
  const options = ['--secure', '--host', node.machine.addresses.bind, '--port', String(PORTS.native), '--user', user, '--history_file', '/dev/null'];
  const environment = `SSL_CERT_FILE=${quoteForBash(pathOn(node, CERTIFICATE_FILES.authority))} CLICKHOUSE_PASSWORD=$holdfast_password`;
  return [
    await pathLine(node, 'clickhouse'),
    `holdfast_password=${quoteForBash(password)}`,
    `clickhouse-client() { ${environment} clickhouse client ${options.map(quoteForBash).join(' ')} "$@"; }`,
    greetingLine('clickhouse-client'),
  ].join('\n');
};
