import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { FakeBackups } from './activities.backup-fakes.js';
import { FakeWorld } from './activities.fakes.js';
import { ApiHarness, expectProblem } from './api.harness.js';

const backups = new FakeBackups(new FakeWorld(), () => new Date());
let api: ApiHarness, clusterId: string;
beforeAll(async () => {
  api = await ApiHarness.open({ backups: backups.ports });
  api.project();
  clusterId = (await api.post('/clusters', { name: 'shop', engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster.id;
  await api.facts.deployed(clusterId);
}, 60_000);
afterAll(() => api.close());

it('a token that may delete clusters cannot delete one without its backups', async () => {
  const { token } = await api.newToken({ permissions: ['cluster.delete'] });
  for (const option of ['noBackup', 'skipLastBackup']) expectProblem(await api.request('DELETE', '/clusters/shop', { confirm: 'shop', [option]: true }, { authorization: `Bearer ${token}` }), 403, 'forbidden');
});

it('a running backup shows its bytes and the remaining time', async () => {
  const about = { operationId: (await api.post('/clusters/shop/backups', {})).body.operation.id, step: 'take-backup' };
  await api.facts.journal(about.operationId, { type: 'StepStarted', data: { ...about, clusterId, attempt: 1 } });
  backups.reading = { progress: { ...about, doneBytes: 100, totalBytes: 400, elapsedMs: 1_000 } };
  expect((await api.get(`/operations/${about.operationId}`)).body.steps[0].progress).toEqual({ doneBytes: 100, totalBytes: 400, remainingMs: 3_000 });
});
