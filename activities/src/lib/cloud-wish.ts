import { backupInspectionPort, portsOfEndpoint, topologyOf, type CloudMachine, type ClusterShape, type MachineRequest } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { reversePortOf } from './reverse-port.js';

/** The part of a request that orders this machine from the cluster's cloud. Empty on other providers. */
export const cloudWishOf = (cluster: ClusterShape, machine: CloudMachine | undefined): Partial<MachineRequest> => {
  const { cloudAccountId: accountId } = cluster;
  if (accountId === undefined || machine === undefined) return {};
  const { region, size, cpuCount, memoryBytes, diskBytes } = machine;
  return { cpuCount, memoryBytes, diskBytes, cloud: { accountId, region, size, publicPorts: publicPortsOf(cluster) } };
};

const publicPortsOf = (cluster: ClusterShape): number[] => {
  const spec = specOf(cluster.engine);
  const { serverPort, adminPort, inspectionPort, endpointPorts } = spec.traits;
  const ports = [
    serverPort,
    adminPort ?? serverPort,
    reversePortOf(cluster) ?? serverPort,
    ...(inspectionPort === undefined ? [] : [inspectionPort, backupInspectionPort(spec)]),
    ...(topologyOf(cluster).hasEndpoint ? portsOfEndpoint(endpointPorts) : []),
  ];
  return [...new Set(ports)].sort((one, other) => one - other);
};
