import { randomUUID } from 'node:crypto';
import { createApi } from '@holdfast/api';
import { backupsStream, operationStream } from '@holdfast/domain';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { monitorProjector } from '../../../services/projector/src/projector.js';
import { eventually } from '../../support/api-client.js';
import { ApiHarness } from './api.harness.js';

const PATIENCE_MS = 30_000;
let api: ApiHarness;
beforeAll(async () => {
  api = await ApiHarness.open();
}, 60_000);
afterAll(() => api.close());

const metrics = async (): Promise<string> => String((await api.get('//metrics')).body);
const shows = (line: string): Promise<true> => eventually(line, PATIENCE_MS, async () => (await metrics()).includes(`\n${line}\n`) || undefined);
const record = (stream: string, type: string, data: object): Promise<unknown> =>
  api.store.append(stream, 'any', [{ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'system:test', correlationId: 'metrics' } }]);

it('metrics show the lag of the projector, an operation that is stuck, and the state of backups', async () => {
  const { id: operationId, cluster } = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 1 })).body.operation;
  const clusterId = String(cluster.id);
  const projector = monitorProjector(api.store.pool, api.store);
  const lag = async (): Promise<number> => Number(/^holdfast_projector_lag_seconds\{read_model="operations"\} (.+)$/m.exec(await projector.metrics())?.[1]);
  await eventually('the lag grows', PATIENCE_MS, async () => (await lag()) > 0 || undefined);
  api.project();
  await eventually('the lag is gone', PATIENCE_MS, async () => (await lag()) === 0 || undefined);
  await shows('holdfast_operations_open{state="accepted"} 1');
  await shows('holdfast_operations_ended_total{kind="fail-over-cluster",outcome="succeeded"} 0');

  await record(operationStream(String(operationId)), 'OperationStuck', { operationId, clusterId, step: 'verify', undoing: false, problem: { code: 'x', message: 'x' }, answers: [] });
  await shows('holdfast_operations_open{state="stuck"} 1');
  await shows('holdfast_operations_oldest_age_seconds{state="accepted"} 0');
  expect(await metrics()).not.toContain('holdfast_backup_failing{');

  await record(backupsStream(clusterId), 'RepositoryConfigured', { clusterId, repository: { id: 'r', location: { kind: 'local', path: '/backups' } } });
  await shows('holdfast_backup_newest_timestamp_seconds{cluster="shop"} 0');
  await record(backupsStream(clusterId), 'BackupTaken', { clusterId, backup: { id: 'b', repositoryId: 'r', parts: [{ consistentAt: '2027-01-01T00:00:00.000Z' }] } });
  await shows(`holdfast_backup_newest_timestamp_seconds{cluster="shop"} ${Date.UTC(2027, 0) / 1000}`);
  await record(backupsStream(clusterId), 'BackupProblemFound', { clusterId, problem: 'The bucket is gone.' });
  await shows('holdfast_backup_failing{cluster="shop"} 1');
}, 120_000);

it('metrics keep clusters of one name in two projects apart', async () => {
  await api.post('/projects', { name: 'other' });
  const clusterId = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', nodes: 1 }, { 'holdfast-project': 'other' })).body.operation.cluster.id;
  await api.facts.deployed(clusterId);
  await record(backupsStream(clusterId), 'RepositoryConfigured', { clusterId, repository: { id: 'r', location: { kind: 'local', path: '/backups' } } });
  await shows('holdfast_cluster_health{cluster="shop",health="unknown",project="other"} 1');
  await shows('holdfast_backup_newest_timestamp_seconds{cluster="shop",project="other"} 0');
  await shows('holdfast_backup_failing{cluster="shop",project="other"} 0');
  await shows('holdfast_backup_failing{cluster="shop"} 1');
}, 120_000);

it('metrics of the installation are left out while they cannot be read', async () => {
  await api.store.pool.query('alter table read_models.operations rename to away');
  const text = await metrics().finally(() => api.store.pool.query('alter table read_models.away rename to operations'));
  expect(text).toContain('holdfast_dependency_up{name="temporal"} 0');
  expect(text).not.toContain('holdfast_operations_open');
}, 60_000);

it('a request in progress at shutdown is answered, and a new one is refused', async () => {
  let answer: (() => void) | undefined;
  const app = await createApi({ ...api.dependencies, checkDatabase: () => new Promise((resolve) => (answer = resolve)) });
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  const inProgress = fetch(`${url}/readyz`);
  const finish = await eventually('the request has arrived', PATIENCE_MS, async () => answer);
  const closed = app.close();
  await eventually('new requests are refused', PATIENCE_MS, async () => (await fetch(`${url}/healthz`)).status === 503 || undefined);
  finish();
  expect(await (await inProgress).json()).toHaveProperty('parts');
  await closed;
}, 60_000);
