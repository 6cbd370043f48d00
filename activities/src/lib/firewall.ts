import { specOf, traitsOf } from '@holdfast/engines/specs';
import {
  backupInspectionPort,
  endpointMachineId,
  MachineUnreachable,
  portsOfEndpoint,
  portsOfNode,
  type ExistingCluster,
  type Machine,
  type MachineAddresses,
} from '@holdfast/domain';
import type { OpenCluster } from './cluster-access.js';
import { isEndpointLost } from './lost-node.js';
import { forAll } from './poll.js';
import { unlessSilent } from './silence.js';

/** Lets the nodes whose machines answer admit only each other and Holdfast, on all their ports. */
export const admitOnlyPeers = async (open: OpenCluster): Promise<void> => {
  const { found, silent } = await findMachines(
    open,
    false,
    placesOf(open.cluster).filter(({ isEndpoint }) => !isEndpoint),
  );
  await forAll(found, async ({ machine, ports }) => machine.firewall?.restrict(ports, addressesAmong([...found, ...silent])));
};

export const addressesAmong = (places: readonly Place[]): string[] => [
  ...new Set(places.flatMap(({ addresses, sources = [] }) => [addresses.peers, addresses.clients, ...sources])),
];

/** A machine of the cluster, with its addresses and ports. */
interface Place {
  readonly id: string;
  readonly name: string;
  readonly addresses: Pick<MachineAddresses, 'peers' | 'clients'>;
  readonly ports: readonly number[];
  readonly isEndpoint: boolean;
  /** Source addresses of its connections to the other machines, if known. */
  readonly sources?: readonly string[];
}

const placesOf = ({ id, name, engine, mode, nodes, endpoint, endpointOnNodes, pool }: ExistingCluster): Place[] => {
  const addressesOf = ({ address, addresses }: { address: string; addresses?: MachineAddresses }): Place['addresses'] =>
    addresses ?? { peers: address, clients: address };
  const { inspectionPort } = traitsOf(engine);
  // Covered at all times: the inspection of a backup does not hold the cluster's lock, so it cannot change the rules.
  const ofBackups = inspectionPort === undefined ? [] : [backupInspectionPort(specOf(engine))];
  const ofNode = portsOfNode(specOf(engine), mode);
  const ofRoles = endpointOnNodes === undefined ? [] : portsOfEndpoint(traitsOf(engine).endpointPorts);
  const portsOf = (hasKept: boolean): number[] => [
    ...ofNode,
    ...ofRoles.filter((port) => !ofNode.includes(port) && !(hasKept && port === inspectionPort) && !ofBackups.includes(port)),
    ...(hasKept && inspectionPort !== undefined ? [inspectionPort] : []),
    ...ofBackups,
  ];
  const ofNodes = nodes.flatMap(({ address, addresses, ...node }) =>
    address === undefined
      ? []
      : [
          {
            id: node.id,
            name: node.name,
            addresses: addressesOf({ address, ...(addresses === undefined ? {} : { addresses }) }),
            ports: portsOf(node.kept !== undefined),
            isEndpoint: false,
          },
        ],
  );
  if (endpoint?.machineId !== endpointMachineId(id)) return ofNodes;
  return [
    ...ofNodes,
    {
      id: endpointMachineId(id),
      name: `${name}-endpoint`,
      addresses: addressesOf(endpoint),
      ports: [endpoint.readWritePort, endpoint.readOnlyPort, ...(pool ? [pool.port] : [])],
      isEndpoint: true,
    },
  ];
};

/**
 * Throws MachineUnreachable, so that nothing is enforced, if all nodes are unreachable, or if the endpoint is and the list is new.
 * The recorded list does not wait for a lost endpoint: its replacement gets the list.
 */
export const findMachines = async (
  open: OpenCluster,
  isNewList: boolean,
  places = placesOf(open.cluster),
): Promise<{ found: (Place & { readonly machine: Machine })[]; silent: Place[] }> => {
  const { provider, fencing } = open;
  const addresses = places.map((place) => place.addresses.peers);
  const silent: Place[] = [];
  const found = await forAll(places, async (place) => {
    try {
      const machine = await unlessSilent(open, place.id, () => provider.get(place.id, fencing));
      return [{ ...place, machine, sources: (await machine.firewall?.sourcesTowards(addresses)) ?? [] }];
    } catch (error) {
      if (!(error instanceof MachineUnreachable) || (place.isEndpoint && (isNewList || !(await isEndpointLost(open))))) throw error;
      silent.push(place);
      if (!place.isEndpoint && places.every((other) => other.isEndpoint || silent.includes(other))) throw error;
      return [];
    }
  });
  return { found: found.flat(), silent };
};
