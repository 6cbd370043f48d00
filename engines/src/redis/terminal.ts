import type { TerminalStartup } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { greetingLine, pathLine, quoteForBash } from '../kit/terminal-startup.js';

/** With TLS the client accepts only servers of this cluster, so the password reaches no other. `-c` follows a key to its shard. */
export const redisTerminal =
  (software: string): TerminalStartup =>
  async (node, { user, password }) => {
    const { addresses, dataDirectory } = node.machine;
    // Redirects name the addresses for clients, which a node may be unable to reach.
    const following = addresses.clients === addresses.peers ? ['-c'] : [];
    const encryption = node.authority === undefined ? [] : ['--tls', '--cacert', `${dataDirectory}/${CERTIFICATE_FILES.authority}`];
    const options = ['-h', addresses.bind, '-p', String(node.port), '--user', user, ...following, ...encryption].map(quoteForBash).join(' ');
    const names = [...new Set([`${software}-cli`, 'valkey-cli', 'redis-cli'])];
    return [
      await pathLine(node, software),
      `holdfast_password=${quoteForBash(password)}`,
      // Not every build of the server comes with a client.
      `holdfast_client=$(type -P ${names.join(' ')} | head -n 1)`,
      'export REDISCLI_HISTFILE=/dev/null VALKEYCLI_HISTFILE=/dev/null',
      'if [ -n "$holdfast_client" ]; then',
      ...names.map((name) => `${name}() { REDISCLI_AUTH=$holdfast_password "$holdfast_client" ${options} "$@"; }`),
      greetingLine(`${software}-cli`),
      `else echo 'This node has no ${software}-cli. Connect from another host instead.'; fi`,
    ].join('\n');
  };
