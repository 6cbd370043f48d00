import { sameAddresses, type AddressProblem, type Machine, type MachineLeases, type MovingAddress } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { checkAddressOnHost } from '../../infra/src/providers/debian/debian-address.js';
import { request } from '../contracts/machines/machine.harness.js';
import { startRegistry } from '../support/host-registry.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';

export type Node = Machine & { readonly leases: MachineLeases; readonly movingAddress: MovingAddress };

/** Three machines over SSH in one layer-2 network, without a control plane. */
export interface Scene {
  readonly provider: SshProvider;
  readonly containers: SshContainers;
  readonly nodes: readonly [Node, Node, Node];
  /** A free address of their network. */
  readonly spare: string;
  /** Runs a shell script as root. */
  sh(machine: Machine, script: string, ...words: readonly string[]): Promise<string>;
  /** The handle of a later operation. */
  newer(machine: Machine): Promise<Node>;
  /** The first line that a server sends to a client of this account; empty if none comes within two seconds. */
  greeting(client: Machine, address: string, port: number, account?: string): Promise<string>;
  /** Checks an address on the machine's host, as a plan does. */
  checkOnHost(machine: Machine, address: string): Promise<AddressProblem | undefined>;
  stop(): Promise<void>;
}

/** Greets with NAME and the client's address and port, and stays until the client leaves. Arguments: NAME ADDRESS PORT. */
export const GREETER: string = String.raw`use IO::Socket::INET; $SIG{CHLD} = 'IGNORE';
my $listening = IO::Socket::INET->new(LocalAddr => $ARGV[1], LocalPort => $ARGV[2], Listen => 9, ReuseAddr => 1) or die "$!";
while (my $client = $listening->accept) { next if fork; print $client "$ARGV[0] ", $client->peerhost, ':', $client->peerport, "\n"; <$client>; exit }`;

/** Sends a packet that PgBouncer refuses, and prints the first line of any answer. */
const CLIENT = String.raw`use IO::Socket::INET; alarm(2);
my $server = IO::Socket::INET->new("$ARGV[0]:$ARGV[1]") or exit;
print $server pack('N n n (Z*)*', 24, 3, 0, user => 'pgbouncer', '') if $ARGV[1] == 6432;
sysread($server, my $text, 200); print $text =~ tr/ -~/ /cr`;

/** The machine as the drivers of an endpoint get it. */
export const at = (machine: Machine, address: string): Machine => Object.create(machine, { addresses: { value: sameAddresses(address) } }) as Machine;

export const startScene = async (): Promise<Scene> => {
  const [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
  for (const { address, user } of await Promise.all([0, 1, 2].map(() => containers.start({ preinstalled: 'postgresql' }))))
    await registry.add(address, 22, user, containers.privateKey);
  const provider = new SshProvider({ recipes: PACKAGE_RECIPES, registry: registry.registry });
  const create = async (): Promise<Node> => (await provider.create(request())) as Node;
  const nodes = [await create(), await create(), await create()] as const;
  const sh: Scene['sh'] = ({ address }, script, ...words) => containers.inside(address, 'sh', '-c', script, 'sh', ...words);
  let fencingToken = 0;
  return {
    ...{ provider, containers, nodes, sh },
    spare: nodes[0].address.replace(/\d+$/, '200'),
    newer: async ({ id }) => (await provider.get(id, { fencingToken: ++fencingToken })) as Node,
    greeting: (client, address, port, account = 'nobody') =>
      sh(client, 'setpriv --reuid="$1" --clear-groups perl -e "$2" "$3" "$4" 2> /dev/null || :', account, CLIENT, address, String(port)),
    checkOnHost: async (machine, address) => {
      const [hosts, host] = [new SshHosts(registry.registry), (await registry.registry.list()).find((each) => each.address === machine.address)];
      if (host === undefined) throw new Error(`No host has the address ${machine.address}.`);
      return checkAddressOnHost(hosts.to(host), host.id, address).finally(() => hosts.close());
    },
    stop: async () => {
      await provider.close();
      await containers.stop();
      await registry.stop();
    },
  };
};
