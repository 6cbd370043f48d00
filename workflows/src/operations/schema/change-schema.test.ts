import { expect, it } from '@jest/globals';
import { NO_BACKUPS, type DeployClusterInput, type SchemaChanges } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { REHEARSED } from '../../../../domain/src/schema/schema-change.test-support.js';
import { operationNamed, planOperation } from '../index.js';

const rehearsal = { ...REHEARSED, at: '2027-01-01T03:00:00.000Z' };
const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
const progress = { rehearsalId: REHEARSED.id, sha256: REHEARSED.sha256, turn: 3, done: 1 };

const resolve = (kind: string, schemaChanges: SchemaChanges, input: object, shape: Partial<DeployClusterInput> = {}) => {
  const cluster = { ...existing(...servingCluster(shape)), schemaChanges };
  return { cluster, resolved: operationNamed(kind).withBackups!(input, { cluster, backups: NO_BACKUPS, reading: {}, now: new Date() }) };
};

const planned = (changes: SchemaChanges, input: object = {}) => {
  const { cluster, resolved } = resolve('change-schema', changes, { confirm: 'orders', ...input });
  const result = 'input' in resolved ? planOperation(cluster, { kind: 'change-schema', input: resolved.input }, CONTEXT) : undefined;
  if (result?.planned !== true) throw new Error(JSON.stringify(result ?? resolved));
  return result;
};

it('puts the file and the evidence into the plan, whose hash an approval is bound to', () => {
  const { plan, review } = planned({ rehearsal });
  expect(plan.expectedWritePauseMs).toBe(1500);
  expect(plan.warnings.join('\n')).toMatch(/SHA-256 ab12 .* by rehearse-schema-change-1[^]*Line 2, update .*changes 5 rows[^]*gets the plan “Seq Scan/);
  expect(review.dangers).toEqual([expect.stringMatching(/^Line 1, .*blocks reads and writes.*rewrites public.orders/), expect.stringContaining('will fail')]);
});

it('leaves out what has run, and warns of a file that has run after another rehearsal', () => {
  const { plan } = planned({ rehearsal, progress, ran: [REHEARSED.sha256] });
  expect([plan.expectedWritePauseMs, plan.warnings.join()]).toEqual([0, expect.not.stringMatching(/Line 1|already run/)]);
  expect(planned({ rehearsal, ran: [REHEARSED.sha256] }, { again: true }).review.dangers[0]).toContain('already run');
  expect(planned({ rehearsal, progress: { ...progress, mark: '' } }, { inDoubt: 'not-applied' }).review.dangers[0]).toContain('counts as not applied');
});

it.each<[string, SchemaChanges, object]>([
  ['no-rehearsal', {}, {}],
  ['rehearsal-failed', { rehearsal: { ...rehearsal, failure: { line: 3, code: '42703' } } }, {}],
  ['rehearsal-replaced', { rehearsal }, { rehearsalId: 'older' }],
  ['file-has-run', { rehearsal, ran: [REHEARSED.sha256] }, {}],
  ['nothing-in-doubt', { rehearsal, progress }, { inDoubt: 'applied' }],
  ['invalid-duration', { rehearsal }, { lockTimeoutMs: 0 }],
  ['invalid-duration', { rehearsal }, { retryForMs: 7_200_000 }],
])('refuses with %s', (code, changes, input) => expect(resolve('change-schema', changes, input).resolved.refusal?.code).toBe(code));

it.each<[string, object, Partial<DeployClusterInput>]>([
  ['not-an-sql-engine', {}, { engine: 'valkey', version: '9' }],
  ['several-primaries', {}, { engine: 'mariadb', version: '11.8', mode: 'multi-primary' }],
  ['protected-user', { user: 'holdfast' }, {}],
  ['no-repository', {}, { provider: 'ssh' }],
])('refuses a rehearsal with %s', (code, input, shape) => expect(resolve('rehearse-schema-change', {}, input, shape).resolved.refusal?.code).toBe(code));

it('needs the administrator’s permission for another user than app', () => {
  const needs = { needs: { permission: 'credentials.administrator' } };
  expect(resolve('rehearse-schema-change', {}, { user: 'admin' }).resolved).toMatchObject(needs);
  expect(resolve('change-schema', { rehearsal: { ...rehearsal, user: 'clerk' } }, {}).resolved).toMatchObject(needs);
});

it('refuses a rehearsal from before the data was replaced, and names a file that is given up', () => {
  const cluster = { ...existing(...servingCluster()), schemaChanges: { rehearsal, progress }, swaps: [{ at: '2027-01-02T00:00:00.000Z', replacedIds: [] }] };
  expect(operationNamed('change-schema').withBackups!({}, { cluster, backups: NO_BACKUPS, reading: {}, now: new Date() }).refusal?.code).toBe(
    'rehearsal-outdated',
  );
  expect(planned({ rehearsal, progress: { ...progress, rehearsalId: 'older' } }).review.dangers[0]).toContain('stopped half way');
});
