import { endpointMachineId, MachineUnreachable, portsOfNode, traitsOf, type ExistingCluster, type Machine, type MachineAddresses } from '@holdfast/domain';
import type { MachineActivities, StepContext } from '@holdfast/workflows/contracts';
import type { ClusterAccess, OpenCluster } from './lib/cluster-access.js';
import { forAll } from './lib/poll.js';
import { withPool } from './pool.activities.js';

/** Who may connect to a cluster's machines, and to its two addresses. */
export class AccessActivities implements Pick<MachineActivities, 'enforceAllowlist'> {
  constructor(private readonly clusters: ClusterAccess) {}

  async enforceAllowlist(context: StepContext, allowlist?: readonly string[]): Promise<{ readonly notice?: string }> {
    const open = await this.clusters.open(context);
    const clients = allowlist ?? open.cluster.allowlist ?? [];
    const { found, silent } = await lookFor(open);
    const peers = [...new Set([...found, ...silent].flatMap(({ addresses, sources = [] }) => [addresses.peers, addresses.clients, ...sources]))];
    await forAll(found, async ({ machine, ports, isEndpoint }) => {
      const hasPool = isEndpoint && open.cluster.pool !== undefined;
      if (isEndpoint) await this.clusters.drivers.endpoint.admit(machine, hasPool ? withPool(machine, clients) : clients);
      if (hasPool) await this.clusters.drivers.pool.admit(machine, clients);
      // The cluster's own machines are no clients of its endpoint.
      await (clients.length === 0 ? machine.firewall?.open() : machine.firewall?.restrict(ports, isEndpoint ? clients : [...clients, ...peers]));
    });
    await this.clusters.ledger.record(context, [{ type: 'AllowlistEnforced', data: { clusterId: context.clusterId, missing: silent.map(({ id }) => id) } }]);
    if (silent.length === 0) return {};
    return { notice: `${silent.map(({ name }) => name).join(', ')} did not answer, and has former rules about who may connect. Once it answers, a repair begins by itself.` };
  }
}

/** A machine of the cluster, and what connects to it. */
interface Place {
  readonly id: string;
  readonly name: string;
  readonly addresses: Pick<MachineAddresses, 'peers' | 'clients'>;
  readonly ports: readonly number[];
  readonly isEndpoint: boolean;
  /** From where it connects to the others, where it was asked. */
  readonly sources?: readonly string[];
}

const placesOf = ({ id, name, engine, mode, nodes, endpoint, pool }: ExistingCluster): Place[] => {
  const addressesOf = ({ address, addresses }: { address: string; addresses?: MachineAddresses }): Place['addresses'] => addresses ?? { peers: address, clients: address };
  const { inspectionPort } = traitsOf(engine);
  const portsOf = (hasKept: boolean): number[] => [...portsOfNode(engine, mode), ...(hasKept && inspectionPort !== undefined ? [inspectionPort] : [])];
  const ofNodes = nodes.flatMap(({ address, addresses, ...node }) =>
    address === undefined ? [] : [{ id: node.id, name: node.name, addresses: addressesOf({ address, ...(addresses === undefined ? {} : { addresses }) }), ports: portsOf(node.kept !== undefined), isEndpoint: false }],
  );
  if (endpoint === undefined) return ofNodes;
  return [...ofNodes, { id: endpointMachineId(id), name: `${name}-endpoint`, addresses: addressesOf(endpoint), ports: [endpoint.readWritePort, endpoint.readOnlyPort, ...(pool ? [pool.port] : [])], isEndpoint: true }];
};

/** Throws MachineUnreachable where the endpoint, or none of the nodes answers: then nothing is enforced. */
const lookFor = async ({ cluster, provider, fencing }: OpenCluster): Promise<{ found: (Place & { readonly machine: Machine })[]; silent: Place[] }> => {
  const places = placesOf(cluster);
  const addresses = places.map((place) => place.addresses.peers);
  const silent: Place[] = [];
  const found = await forAll(places, async (place) => {
    try {
      const machine = await provider.get(place.id, fencing);
      return [{ ...place, machine, sources: (await machine.firewall?.sourcesTowards(addresses)) ?? [] }];
    } catch (error) {
      if (!(error instanceof MachineUnreachable) || place.isEndpoint) throw error;
      silent.push(place);
      if (silent.length === places.filter(({ isEndpoint }) => !isEndpoint).length) throw error;
      return [];
    }
  });
  return { found: found.flat(), silent };
};
