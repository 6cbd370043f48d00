import type { TerminalStartup } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { greetingLine, pathLine, quoteForBash } from '../kit/terminal-startup.js';
import { SOFTWARE } from './layout.js';
import { trusting } from './spec/client.js';

export const TERMINAL: TerminalStartup = async (node, { user, password }) => {
  const { addresses, dataDirectory } = node.machine;
  const options = ['-host', addresses.bind, '-port', String(node.port), '-username', user, ...(node.authority === undefined ? [] : ['-ssl'])];
  // Without a home, the client keeps no history.
  const variables = Object.entries({ HOME: '', ...trusting(`${dataDirectory}/${CERTIFICATE_FILES.authority}`) }).map(
    ([name, value]) => `${name}=${quoteForBash(value)}`,
  );
  return [
    await pathLine(node, SOFTWARE),
    `holdfast_password=${quoteForBash(password)}`,
    `influx() { ${variables.join(' ')} INFLUX_PASSWORD=$holdfast_password command influx ${options.map(quoteForBash).join(' ')} "$@"; }`,
    greetingLine('influx'),
  ].join('\n');
};
