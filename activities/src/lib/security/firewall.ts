import { specOf, traitsOf } from '@holdfast/engines/specs';
import {
  backupInspectionPort,
  endpointMachineId,
  linkedNodesOf,
  MachineUnreachable,
  portsOfEndpoint,
  portsOfNode,
  otherSitesAddressesOf,
  type ExistingCluster,
  type Machine,
  type MachineAddresses,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { isEndpointLost } from '../failover/lost-node.js';
import { forAll } from '../calls/poll.js';
import { ifAnswers, unlessSilent } from '../failover/silence.js';
import { memberPortsOf } from './member-ports.js';

/** Lets the nodes whose machines answer admit only each other and Holdfast, on all their ports. */
export const admitOnlyPeers = async (open: OpenCluster): Promise<void> => {
  const { found, silent } = await findMachines(
    open,
    false,
    placesOf(open.cluster).filter(({ isEndpoint }) => !isEndpoint),
  );
  // During an upgrade, the other set is among the peers, and keeps its clients.
  const own = found.filter(({ id }) => open.cluster.nodes.some((node) => node.id === id));
  await forAll(own, async ({ machine, ports }) => machine.firewall?.restrict(ports, addressesAmong([...found, ...silent])));
};

/** Ends `admitOnlyPeers` for these nodes. Throws MachineUnreachable unless it reaches each of them. */
export const admitClientsTo = async (open: OpenCluster, nodeIds: readonly string[]): Promise<void> => {
  const { found, silent } = await findMachines(open, false);
  const missed = silent.find(({ id }) => nodeIds.includes(id));
  if (missed !== undefined) throw new MachineUnreachable(`${missed.name} is unreachable, so it cannot be opened to clients.`);
  const own = found.filter(({ id }) => nodeIds.includes(id));
  await forAll(own, (place) => applyAllowlist(open, place, addressesAmong([...found, ...silent])));
};

const applyAllowlist = async ({ cluster }: OpenCluster, { machine, ports }: FoundPlace, peers: readonly string[]): Promise<void> =>
  cluster.allowlist?.length
    ? machine.firewall?.restrict(ports, [...cluster.allowlist, ...otherSitesAddressesOf(cluster), ...peers], memberPortsOf(cluster, peers))
    : machine.firewall?.open();

/**
 * Gives the current rules to those of these nodes that missed a change, so that peers added since can connect. Call it before data moves between them.
 * It waits for no silent machine and records nothing: `enforceAllowlist` completes the work. Nodes that are aside admit no clients.
 */
export const updateFormerRules = async (open: OpenCluster, { aside }: StepContext, nodeIds: readonly string[]): Promise<void> => {
  const { withFormerRules = [] } = open.cluster;
  const outdatedIds = nodeIds.filter((id) => withFormerRules.includes(id));
  if (outdatedIds.length === 0) return;
  const places = placesOf(open.cluster);
  const found: FoundPlace[] = [];
  await forAll(places, (place) => ifAnswers(open, place.id, async () => found.push(await findMachine(open, place, places))));
  const peers = addressesAmong([...places, ...found]);
  await forAll(
    found.filter(({ id }) => outdatedIds.includes(id)),
    async (place) => (aside === true ? place.machine.firewall?.restrict(place.ports, peers) : applyAllowlist(open, place, peers)),
  );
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
  /** Those that it has reported, and that the facts do not bear out. */
  readonly refusedSources?: readonly string[];
}

type FoundPlace = Place & { readonly machine: Machine };

const placesOf = ({ id, name, engine, mode, endpoint, endpointOnNodes, pool, ...sets }: ExistingCluster): Place[] => {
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
  const ofNodes = linkedNodesOf(sets).flatMap(({ address, addresses, ...node }) =>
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
): Promise<{ found: FoundPlace[]; silent: Place[] }> => {
  const silent: Place[] = [];
  const found = await forAll(places, async (place) => {
    try {
      return [await findMachine(open, place, places)];
    } catch (error) {
      if (!(error instanceof MachineUnreachable) || (place.isEndpoint && (isNewList || !(await isEndpointLost(open))))) throw error;
      silent.push(place);
      if (!place.isEndpoint && places.every((other) => other.isEndpoint || silent.includes(other))) throw error;
      return [];
    }
  });
  return { found: found.flat(), silent };
};

const findMachine = (open: OpenCluster, place: Place, places: readonly Place[]): Promise<FoundPlace> =>
  unlessSilent(open, place.id, async () => {
    const machine = await open.provider.get(place.id, open.fencing);
    const reported = (await machine.firewall?.sourcesTowards(places.map(({ addresses }) => addresses.peers))) ?? [];
    // A machine can report anybody's address, and the others would admit it.
    const further = reported.filter((source) => !Object.values(place.addresses).includes(source));
    const sources = further.length === 0 ? [] : ((await open.provider.amongNetworksOf?.(place.id, further)) ?? []);
    return { ...place, machine, sources, refusedSources: further.filter((source) => !sources.includes(source)) };
  });

export const refusedSourcesIn = (places: readonly Place[]): string[] =>
  places.flatMap(({ name, refusedSources = [] }) =>
    refusedSources.length === 0
      ? []
      : `${name} says that it connects from ${refusedSources.join(', ')}, which is not recorded for it and was not admitted. ` +
        'If that is true, run ./holdfast hosts check for its host, and then ./holdfast clusters repair.',
  );
