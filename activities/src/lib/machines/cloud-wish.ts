import {
  backupInspectionPort,
  findNode,
  portsOfEndpoint,
  topologyOf,
  type Addition,
  type CloudMachine,
  type ClusterNode,
  type ClusterShape,
  type MachineRequest,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { reversePortOf } from '../copies/reverse-port.js';

/** The part of a request that orders this machine from the cluster's cloud. Empty on other providers. */
export const cloudWishOf = (cluster: ClusterShape, machine: CloudMachine | undefined, apartFrom?: readonly string[]): Partial<MachineRequest> => {
  const { cloudAccountId: accountId } = cluster;
  if (accountId === undefined || machine === undefined) return {};
  const { region, size, cpuCount, memoryBytes, diskBytes } = machine;
  return { cpuCount, memoryBytes, diskBytes, cloud: { accountId, region, size, publicPorts: publicPortsOf(cluster), ...(apartFrom && { apartFrom }) } };
};

/** The other nodes with this one's data, but for the one that it replaces. */
export const copiesOf = (cluster: ClusterShape, node: ClusterNode, { replace = '' }: Addition = {}): string[] =>
  cluster.nodes.filter((other) => other.shard === node.shard && other.id !== node.id && other !== findNode(cluster, replace)).map(({ id }) => id);

const publicPortsOf = (cluster: ClusterShape): number[] => {
  const spec = specOf(cluster.engine);
  const { serverPort, adminPort, driverPorts = [], inspectionPort, endpointPorts } = spec.traits;
  const ports = [
    serverPort,
    adminPort ?? serverPort,
    ...driverPorts,
    reversePortOf(cluster) ?? serverPort,
    ...(inspectionPort === undefined ? [] : [inspectionPort, backupInspectionPort(spec)]),
    ...(topologyOf(cluster).hasEndpoint ? portsOfEndpoint(endpointPorts) : []),
  ];
  return [...new Set(ports)].sort((one, other) => one - other);
};
