import { randomUUID } from 'node:crypto';
import { backupsStream, clusterStream, hostStream, type DeployClusterInput, type EventStore } from '@holdfast/domain';
import { backup, S3 } from '../../../domain/src/backup/backups.test-support.js';
import { CLUSTER_ID, servingCluster } from '../../../domain/src/cluster/cluster.test-support.js';
import { clusterIdFor } from '../../../services/api/src/clusters/cluster-locator.js';

let hostsMade = 0;

/**
 * Records a synchronous cluster on hosts in these zones, one for each node, with a backup in the bucket `s3://b`.
 * Its first node is the primary and has the address. Returns the hosts' addresses.
 */
export const recordCluster = async (store: EventStore, name: string, zones: string[], shape: Partial<DeployClusterInput> = {}): Promise<string[]> => {
  const clusterId = clusterIdFor(name, 1, shape.project);
  const append = (stream: string, ...events: { type: string; data: object }[]): Promise<unknown> =>
    store.append(
      stream,
      'any',
      events.map(({ type, data }) => ({ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'system:test', correlationId: 'test' } })),
    );
  const [ids, addresses] = [zones.map((_, at) => `${clusterId}-n${at + 1}`), zones.map(() => `10.9.${++hostsMade >> 8}.${hostsMade & 255}`)];
  const deployed = servingCluster({ name, provider: 'ssh', replication: 'sync', nodes: zones.length, ...shape }).map(({ type, data }) => ({
    type,
    data: { ...JSON.parse(JSON.stringify(data).replaceAll(CLUSTER_ID, clusterId)), ...('ordinal' in data && { name: `${name}-${data.ordinal}` }) },
  }));
  const [primaryId, grantorId, secondGrantorId] = ids;
  const routing = { readWriteNodeId: primaryId, readOnlyNodeIds: ids.slice(1), leasedNodeId: primaryId, grantorId, secondGrantorId };
  await append(
    clusterStream(clusterId),
    ...deployed,
    { type: 'EndpointChosen', data: { clusterId, onNodes: { address: '10.8.0.1', addressOn: 'primary' } } },
    { type: 'EndpointProvisioned', data: { clusterId, machineId: primaryId, address: '10.8.0.1', isMoving: true, readWritePort: 5432, readOnlyPort: 5433 } },
    { type: 'EndpointRouted', data: { clusterId, ...routing } },
  );
  for (const [at, address] of addresses.entries()) {
    const hostId = `${address}-22`;
    await append(
      hostStream(hostId),
      { type: 'HostRegistered', data: { hostId, address, port: 22, user: 'root', keyReference: 'key', zone: zones[at] } },
      { type: 'HostAssigned', data: { hostId, clusterId, machineId: ids[at], name: `${name}-${at + 1}`, ports: [] } },
    );
  }
  const stored = [
    { type: 'RepositoryConfigured', data: { clusterId, repository: { ...S3, location: { kind: 's3', url: `s3://b/${name}` } } } },
    { type: 'BackupTaken', data: { clusterId, backup: backup(1) } },
  ];
  await append(backupsStream(clusterId), ...stored);
  return addresses;
};
