import { randomUUID } from 'node:crypto';
import { backupsStream, type ClusterEvent } from '@holdfast/domain';
import { givenOf, operationNamed, readRunbook } from '@holdfast/workflows/operations';
import type { ApiHarness, Reply } from '../contracts/api/api.harness.js';

/** In place of a worker: reserves the nodes of an accepted operation by its own step, and records that they serve. Returns the cluster's id. */
export const carryOut = async (api: ApiHarness, operationId: string): Promise<string> => {
  const { kind, cluster, input, clusterId } = (await api.store.readOperationBounds(operationId))[0]!.data as Reply['body'];
  const { steps, summary } = readRunbook(operationNamed(kind), givenOf(operationNamed(kind), cluster, input));
  const record = (...facts: { type: string }[]): Promise<unknown> =>
    api.facts.append(clusterId, ...facts.map(({ type, ...data }) => ({ type, data: { clusterId, ...data } }) as ClusterEvent));
  await steps.find(({ planned }) => planned.name === 'reserve-nodes')!.do({ record } as never);
  await record(...summary.makes!.map(({ id }) => ({ type: 'MemberJoined', nodeId: id })), { type: 'ClusterDeployed' });
  await api.facts.succeeded(clusterId);
  return clusterId;
};

export const recordBackup = async (api: ApiHarness, clusterId: string, version = '18'): Promise<void> => {
  const at = new Date().toISOString();
  const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1024, details: {} }];
  const shape = { version, mode: 'primary-replica', nodes: 3, supportLevel: 1 };
  const data = { clusterId, backup: { id: 'b-1', repositoryId: 'r', origin: 'manual', startedAt: at, durationMs: 1, shape, parts } };
  const meta = { actor: 'system:test', correlationId: 'test' };
  const repository = { id: 'r', location: { kind: 's3', url: 's3://backups/shop' } };
  await api.store.append(backupsStream(clusterId), 'any', [
    { id: randomUUID(), type: 'RepositoryConfigured', schemaVersion: 1, data: { clusterId, repository }, meta },
    { id: randomUUID(), type: 'BackupTaken', schemaVersion: 1, data, meta },
  ]);
};
