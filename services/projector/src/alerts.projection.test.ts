import { KEEPER, SCHEDULER, type RecordedFact } from '@holdfast/domain';
import type { PoolClient } from 'pg';
import { alertsProjection } from './alerts.projection.js';

it.each([
  ['back-up-cluster', KEEPER, false],
  ['verify-backup', KEEPER, false],
  ['discard-rows', KEEPER, true],
  ['end-backup-inspection', KEEPER, true],
  ['drill-restore', SCHEDULER, true],
  ['verify-backup', 'token:admin', true],
  ['rehearse-schema-change', 'token:admin', false],
  ['rehearse-upgrade', 'token:admin', false],
])('a failed %s of %s leaves a signal for an alert: %s', async (kind, actor, isSignalled) => {
  const inserted: unknown[] = [];
  const query = (text: string, [rows]: [string]): void => void (text.startsWith('insert') && inserted.push(...(JSON.parse(rows) as unknown[])));
  const data = { clusterId: 'cl-1', operationId: 'op-1', kind, step: 'first', problem: { message: 'No.' } };
  await alertsProjection.apply({ query } as unknown as PoolClient, 'live', [{ type: 'OperationFailed', data, meta: { actor } } as RecordedFact]);
  expect(inserted).toMatchObject(isSignalled ? [{ signal: { type: 'failed', kind } }] : []);
});
