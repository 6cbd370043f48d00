import type { TerminalNode, TerminalStartup } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { greetingLine, pathLine } from '../kit/terminal-startup.js';
import { LAYOUT, OPERATOR_TOKEN, SOFTWARE } from './layout.js';
import { trusting } from './spec/client.js';
import { bindAddressOf } from './toml.js';

const withShell: TerminalStartup = async (node, { user, password }) => {
  const { addresses, dataDirectory } = node.machine;
  const options = ['-host', addresses.bind, '-port', String(node.port), '-username', user, ...(node.authority === undefined ? [] : ['-ssl'])];
  // Without a home, the client keeps no history.
  const variables = Object.entries({ HOME: '', ...trusting(`${dataDirectory}/${CERTIFICATE_FILES.authority}`) }).map(
    ([name, value]) => `${name}=${quoteForShell([value])}`,
  );
  return [
    await pathLine(node, SOFTWARE),
    `holdfast_password=${quoteForShell([password])}`,
    `influx() { ${variables.join(' ')} INFLUX_PASSWORD=$holdfast_password command influx ${quoteForShell(options)} "$@"; }`,
    greetingLine('influx'),
  ].join('\n');
};

/** The server of version 2 comes without a client. */
const withCurl = (node: TerminalNode): string => {
  const file = (path: string): string => quoteForShell([`${node.machine.dataDirectory}/${path}`]);
  const url = quoteForShell([`${node.authority === undefined ? 'http' : 'https'}://${bindAddressOf(node)}/api/v2/`]);
  const header = `@<(printf 'Authorization: Token '; cat ${file(`${LAYOUT.data}/${OPERATOR_TOKEN}`)})`;
  return [
    `influx_api() { curl -gsS --noproxy '*' --cacert ${file(CERTIFICATE_FILES.authority)} -H ${header} ${url}"$@"; }`,
    `echo "Type influx_api ROUTE [curl's options], such as influx_api buckets, to call this node's API as the operator."`,
  ].join('\n');
};

export const TERMINAL: TerminalStartup = async (node, superuser) => (node.engineVersion === '1' ? withShell(node, superuser) : withCurl(node));
