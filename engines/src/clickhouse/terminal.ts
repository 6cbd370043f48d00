import type { TerminalStartup } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { greetingLine, pathLine } from '../kit/terminal-startup.js';
import { pathOn } from './layout.js';
import { PORTS } from './spec/ports.js';

export const terminal: TerminalStartup = async (node, { user, password }) => {
  const options = ['--secure', '--host', node.machine.addresses.bind, '--port', String(PORTS.native), '--user', user, '--history_file', '/dev/null'];
  const environment = `SSL_CERT_FILE=${quoteForShell([pathOn(node, CERTIFICATE_FILES.authority)])} CLICKHOUSE_PASSWORD=$holdfast_password`;
  return [
    await pathLine(node, 'clickhouse'),
    `holdfast_password=${quoteForShell([password])}`,
    `clickhouse-client() { ${environment} clickhouse client ${quoteForShell(options)} "$@"; }`,
    greetingLine('clickhouse-client'),
  ].join('\n');
};
