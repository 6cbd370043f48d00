// Whether Holdfast and its clusters would recover by themselves from the loss of any one server.
import type { ClusterNode } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { holderOf } from '../cluster/endpoint-roles.js';
import { mayBePromoted } from '../cluster/priority.js';
import { maintenanceOf } from '../cluster/settings.decide.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { byTopology, hasShardOnEachNode } from '../cluster/topology.js';
import type { ClusterReadings } from '../health/node-health.js';
import { writerOf } from '../migration/migration.state.js';
import { neededAs, nextLeader, type ControlPlaneMember } from './members.js';

export interface LossRisk {
  /** `outage`: some loss would not be survived. `caveat`: it would, but slowly or on a condition. */
  readonly severity: 'outage' | 'caveat';
  readonly detail: string;
  readonly advice: string;
}

const outage = (detail: string, advice: string): LossRisk => ({ severity: 'outage', detail, advice });
const caveat = (detail: string, advice: string): LossRisk => ({ severity: 'caveat', detail, advice });
const present = (...risks: readonly (LossRisk | false)[]): LossRisk[] => risks.filter((risk) => risk !== false);

export const risksOfMembers = (members: readonly ControlPlaneMember[]): LossRisk[] =>
  members.flatMap((member) => {
    const { address, isLeader, problem } = member;
    const [role, next] = [neededAs(member), nextLeader(members)];
    const cure =
      next !== undefined && neededAs(next) === undefined
        ? `Holdfast moves to ${next.address} when all members are healthy and no operation runs. To move it now, see: ./holdfast control-plane move --help`
        : 'No healthy member is free of such roles. Promote another node, or move an endpoint, so that one is.';
    return present(
      problem !== undefined &&
        outage(`The member on ${address} is not healthy, so no other can be spared.`, 'Bring it back, or see: ./holdfast control-plane replace --help'),
      isLeader && role !== undefined && caveat(`${address} runs both Holdfast and ${role}, so its loss would pause writes until Holdfast has moved.`, cure),
    );
  });

export const risksOfCluster = (cluster: ExistingCluster, readings: ClusterReadings, now: Date): LossRisk[] => {
  const { name, nodes, status, workerHost } = cluster;
  if (status !== 'running') return [];
  if (workerHost !== undefined) return [outage('All its nodes are on one computer.', 'Restore it onto servers of their own.')];
  if (nodes.length === 1) return [outage('It has only one node.', `Run: ./holdfast nodes add ${name}`)];
  if (readings.lostAt !== undefined) return [outage('No worker is watching it.', 'If this persists, see: ./holdfast logs worker')];
  const isHealthy = ({ id }: ClusterNode): boolean => readings.nodes.some(({ nodeId, condition }) => nodeId === id && condition === 'healthy');
  const healthy = nodes.filter((node) => node.status === 'active' && node.differs === undefined && isHealthy(node));
  const lack = (detail: string): LossRisk =>
    outage(detail, healthy.length < nodes.length ? `See: ./holdfast clusters show ${name}` : 'See: ./holdfast nodes add --help');
  const ofNodes = byTopology<NodeRule>(cluster, { 'primary-replica': ofReplicas, group: ofMajority, slots: ofShards, peers: ofPeers });
  return [...ofNodes({ cluster, healthy, lack, now }), ...ofEndpoint(cluster)];
};

type NodeRule = (given: { cluster: ExistingCluster; healthy: readonly ClusterNode[]; lack: (detail: string) => LossRisk; now: Date }) => LossRisk[];

const ofReplicas: NodeRule = ({ cluster, healthy, lack, now }) => {
  const { id, name, endpoint, cloud } = cluster;
  const [primary, replicas] = [healthy.find(({ role }) => role === 'primary'), healthy.filter(({ role }) => role === 'replica')];
  if (primary === undefined) return [lack('Its primary is not healthy.')];
  if (!replicas.some(mayBePromoted) || cluster.hasSoleCopy === true) return [lack('No replica could take over from its primary.')];
  const isResting = writerOf(cluster) === 'source' || [id, primary.id].some((subject) => maintenanceOf(cluster, subject, now) !== undefined);
  return present(
    replicas.length === 1 && confirmsCommits(cluster) && lack('Its commits wait for its only healthy replica.'),
    (!cluster.autoFailover || isResting) &&
      outage('Automatic failover is off, or suspended by maintenance or a migration.', `See: ./holdfast clusters show ${name}`),
    // A cloud can switch the primary off instead.
    (endpoint?.leasedNodeId ?? cloud) === undefined &&
      outage('Its primary needs no lease, so it could not be fenced if its server fell silent.', `Run: ./holdfast clusters replace-endpoint ${name}`),
  );
};

const ofMajority: NodeRule = ({ cluster, healthy, lack }) =>
  present(2 * (healthy.length - 1) <= cluster.nodes.length && lack('The remaining nodes would have no majority.'));

const ofShards: NodeRule = ({ cluster, healthy, lack }) =>
  present(cluster.nodes.some(({ shard }) => healthy.filter((node) => node.shard === shard).length < 2) && lack('A shard has no healthy replica.'));

const ofPeers: NodeRule = (given) => [
  ...ofMajority(given),
  hasShardOnEachNode(given.cluster)
    ? outage('Each node has a part of the data that no other has.', 'Keep backups, or use a mode with copies.')
    : caveat('Only data with enough copies on healthy nodes stays available.', 'Check the number of copies of each table, index or topic.'),
];

const ofEndpoint = (cluster: ExistingCluster): LossRisk[] => {
  const { endpoint, endpointOnNodes: { address, dnsName } = {} } = cluster;
  const advice = 'See: ./holdfast clusters move-endpoint --help';
  if (endpoint === undefined) return [];
  if (holderOf(cluster) === undefined) return [outage('Its endpoint has one machine, whose replacement takes minutes and has another address.', advice)];
  return present((address ?? dnsName) === undefined && outage('Its address is that of one node, and would change with the loss of that node.', advice));
};
