import type { TerminalStartup } from '@holdfast/domain';
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';

const STARTUP = readScript(import.meta.url, 'scripts/terminal.sh');

/** With TLS the client accepts only servers of this cluster, so the password reaches no other. `-c` follows a key to its shard. */
export const redisTerminal =
  (software: string): TerminalStartup =>
  async (node, { user, password }) => {
    const { addresses, dataDirectory } = node.machine;
    // Redirects name the addresses for clients, which a node may be unable to reach.
    const following = addresses.clients === addresses.peers ? ['-c'] : [];
    const encryption = node.authority === undefined ? [] : ['--tls', '--cacert', `${dataDirectory}/${CERTIFICATE_FILES.authority}`];
    const options = ['-h', addresses.bind, '-p', String(node.port), '--user', user, ...following, ...encryption];
    const { binDirectory } = await node.machine.ensureSoftware(software, node.engineVersion);
    return withArguments(STARTUP, [binDirectory, `${software}-cli`, password, ...options]);
  };
