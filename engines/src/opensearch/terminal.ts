import type { TerminalStartup } from '@holdfast/domain';
import { quoteForShell } from '@holdfast/infra/scripts';
import { hostAndPort } from '../kit/spec/values.js';
import { LAYOUT } from './layout.js';

/** Defines `opensearch PATH [curl's options]`. The password reaches curl through a pipe. */
export const OPENSEARCH_TERMINAL: TerminalStartup = ({ machine, port }, { user, password }) => {
  const options = ['-sS', '--noproxy', '*', '--cacert', `${machine.dataDirectory}/${LAYOUT.authority}`, '-H', 'Content-Type: application/json'];
  const url = quoteForShell([`https://${hostAndPort(machine.addresses.bind, port)}/`]);
  return Promise.resolve(
    [
      `holdfast_login=${quoteForShell([`user = ${JSON.stringify(`${user}:${password}`)}`])}`,
      `opensearch() { curl ${quoteForShell(options)} -K <(printf '%s\\n' "$holdfast_login") ${url}"\${1#/}" "\${@:2}"; }`,
      `echo "Type opensearch _cat/nodes, or another path and options of curl, to call this node's API as the superuser."`,
    ].join('\n'),
  );
};
