// The single points of failure that a plan adds. It compares the cluster's design before and after, whatever its health is now.
import { NO_BACKUPS } from '../backup/backups.state.js';
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { followsPrimary } from '../cluster/address-place.js';
import type { ClusterEndpoint, ClusterShape } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { grantorCandidates, grantorsWanted, holderCandidates, holderOf } from '../cluster/endpoint-roles.js';
import { endpointMachineId } from '../cluster/node-identity.js';
import { hasManagedFailover, modeWithNodes, topologyOf } from '../cluster/topology.js';
import { forecastsFor, machinesOf, type Loss } from './fleet-losses.js';
import { endsService } from './forecast.js';

/** A cluster before and after an operation that changes its nodes, or how they replicate. */
export interface Redesign {
  readonly before: ClusterShape;
  readonly after: ClusterShape;
}

type ZoneOf = (cluster: ClusterShape, machineId: string) => string | undefined;

/** Returns a sentence for servers, and one for zones, if more of them would stop the cluster afterwards. */
export const addedSinglePoints = (spec: EngineSpec, { before, after }: Redesign, zoneOf: ZoneOf, now: Date): string[] => {
  const [former, later] = [weakSpotsOf(spec, before, zoneOf, now), weakSpotsOf(spec, after, zoneOf, now)];
  return (['server', 'zone'] as const).flatMap((kind) => {
    const namesIn = (losses: readonly Loss[]): string[] => losses.flatMap((loss) => (loss.kind === kind ? loss.name : []));
    if (namesIn(later).length <= namesIn(former).length) return [];
    const added = namesIn(later).filter((name) => !namesIn(former).includes(name));
    return `This adds a single point of failure: writes would stop with the loss of the ${kind} ${added.join(' or ')}. See ./holdfast what-if afterwards.`;
  });
};

const weakSpotsOf = (spec: EngineSpec, shape: ClusterShape, zoneOf: ZoneOf, now: Date): Loss[] => {
  if (shape.nodes.length === 0) return [];
  const cluster = settled(shape);
  const places = new Map(machinesOf(cluster).map(({ id, name }) => [id, { server: [name], zone: [zoneOf(shape, id) ?? []].flat() }]));
  const found = forecastsFor({ clusters: new Map(), members: [] }, { spec, cluster, places, readings: [], backups: NO_BACKUPS, reading: {}, now });
  return found.flatMap(({ loss, forecast }) => (endsService(forecast) ? loss : []));
};

/** The cluster once every node serves, and Holdfast has given out the address and the leases. */
const settled = ({ unconfirmed: _, hasSoleCopy: __, migration: ___, ...shape }: ClusterShape): ExistingCluster => {
  const nodes = shape.nodes.map(({ differs: _differs, quorum: _quorum, returning: _returning, ...node }) => ({ ...node, status: 'active' as const }));
  const cluster = { ...shape, status: 'running' as const, mode: modeWithNodes(shape, nodes.length), nodes, operations: {} };
  return topologyOf(cluster).hasEndpoint ? { ...cluster, endpoint: endpointOf(cluster) } : cluster;
};

const endpointOf = (cluster: ClusterShape): ClusterEndpoint => {
  const primary = cluster.nodes.find(({ role }) => role === 'primary');
  const holder = cluster.endpointOnNodes && (followsPrimary(cluster) ? primary : (holderOf(cluster) ?? holderCandidates(cluster)[0]));
  const endpoint = { machineId: holder?.id ?? endpointMachineId(cluster.id), address: '', readWritePort: 0, readOnlyPort: 0, readOnlyNodeIds: [] };
  if (primary === undefined || !hasManagedFailover(cluster)) return endpoint;
  const grantors = holder === undefined ? [] : grantorCandidates({ ...cluster, endpoint }, primary.id).slice(0, grantorsWanted(cluster));
  const [first, second] = grantors;
  return { ...endpoint, leasedNodeId: primary.id, ...(first && { grantorId: first.id }), ...(second && { secondGrantorId: second.id }) };
};
