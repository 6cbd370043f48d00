import { NO_BACKUPS, type BackupSubject, type ExistingCluster, type OperationPlan, type TableComparison } from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { servingStandby } from '../../../../domain/src/standby/standby.test-support.js';
import { operationNamed, planOperation } from '../index.js';

const AT = '2027-01-01T00:00:00.000Z';
const CLUSTER = existing(...servingCluster());
const FORMER = node(2).name;
const counts = { missing: 5, changed: 0, conflict: 2, later: 0, restored: 0, skipped: 0 };
const TABLE = { name: 'public.orders', isDropped: false, added: 1, notes: ['Triggers of public.orders run.'], counts };
const COMPARED: TableComparison = { id: 'abc', database: 'app', past: { at: AT }, state: 'compared', changedAt: AT, tables: [TABLE] };

/** The plan, or the refusal's code. */
const planOf = (kind: string, input: object, rows?: Partial<TableComparison>, cluster: ExistingCluster = CLUSTER): OperationPlan | string => {
  const subject: BackupSubject = { cluster, backups: { ...NO_BACKUPS, rows: rows && { ...COMPARED, ...rows } }, reading: {}, now: new Date(AT) };
  const resolved = operationNamed(kind).withBackups?.(input, subject);
  if (resolved === undefined || !('input' in resolved) || resolved.refusal) return String(resolved?.refusal.code);
  const result = planOperation(cluster, { kind, input: resolved.input }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } });
  return result.planned ? result.plan : result.refusal.code;
};

describe('a comparison', () => {
  const tables = ['orders'];
  it.each([
    [{ tables: [] }, 'invalid-tables'],
    [{ tables, database: '' }, 'invalid-name'],
    [{ tables, database: 'a\0b' }, 'invalid-name'],
    [{ tables, database: 'a'.repeat(129) }, 'invalid-name'],
    [{ tables }, 'invalid-time'],
    [{ tables, node: FORMER, at: AT }, 'invalid-time'],
    [{ tables, node: 'pg-9' }, 'unknown-node'],
    [{ tables, node: FORMER }, 'no-inspection'],
  ])('refuses %j', (input, code) => expect(planOf('compare-rows', input)).toBe(code));

  it('with a former primary starts no copy, and does not replace a restore that can be undone', () => {
    const cluster = { ...CLUSTER, nodes: CLUSTER.nodes.map((each) => ({ ...each, inspectionPort: 5433 })) };
    const input = { tables, node: FORMER };
    expect((planOf('compare-rows', input, { past: { node: FORMER } }, cluster) as OperationPlan).steps.map(({ name }) => name)).toEqual([
      'begin-comparison',
      'compare-tables',
      'count-rows',
      'report',
    ]);
    expect(planOf('compare-rows', input, { state: 'restoring' }, cluster)).toBe('rows-restored');
  });

  it.each([{ at: AT }, { node: FORMER }])('does not replace rows of %j once that past is gone, and a discard warns of them', (past) => {
    expect(planOf('compare-rows', { tables, at: AT }, { past })).toBe('comparison-not-repeatable');
    expect(planOf('compare-rows', { tables, at: AT }, { past, tables: [] })).not.toBe('comparison-not-repeatable');
    expect(planOf('discard-rows', {}, { past })).toMatchObject({ dataAtRisk: expect.stringContaining('may be lost') });
  });
});

describe('the plan of a restore', () => {
  it('names its comparison, the conflicts, later deletions and triggers', () => {
    const { steps, warnings } = planOf('restore-rows', {}, {}) as OperationPlan;
    expect(steps[0]?.title).toMatch(/^Write 5 rows back .* comparison abc /);
    expect(warnings.join(' ')).toMatch(/leaves 2 rows in conflict unchanged.*deleted on purpose.*Triggers/);
  });
  it('says what it overwrites', () => {
    const { steps, warnings } = planOf('restore-rows', { overwriteConflicts: true }, { past: { at: AT, until: AT } }) as OperationPlan;
    expect([steps[0]?.title.slice(0, 12), warnings.join(' ')]).toEqual([
      'Write 7 rows',
      expect.stringMatching(/overwrites 2 rows in conflict[^.]*\. public.orders keeps 1 row with a new key.*twice\. Triggers/),
    ]);
  });
  it('says that every write within the period is taken back', () => {
    const tables = [{ ...TABLE, counts: { ...counts, changed: 3 } }];
    const { dataAtRisk, warnings } = planOf('restore-rows', {}, { past: { at: AT, until: AT }, tables }) as OperationPlan;
    expect([dataAtRisk, warnings.join(' ')]).toEqual([
      expect.stringMatching(/^Writes to the changed rows/),
      expect.stringMatching(/3 rows .* whoever made it/),
    ]);
  });
  it('leaves out the rows that are back already', () => {
    const tables = [{ ...TABLE, counts: { ...counts, restored: 4 } }];
    expect((planOf('restore-rows', {}, { state: 'restored', tables }) as OperationPlan).steps[0]?.title).toContain('except the 4 that are back');
  });
  it('is refused without a finished comparison, or without a row to write', () => {
    const onlyConflicts = { tables: [{ ...TABLE, counts: { ...counts, missing: 0 } }] };
    expect([undefined, { state: 'comparing' as const }, onlyConflicts].map((rows) => planOf('restore-rows', {}, rows))).toEqual([
      'no-comparison',
      'no-comparison',
      'nothing-to-restore',
    ]);
  });
});

it('only a restore can be undone, and discarding one says that this ends', () => {
  expect(planOf('undo-row-restore', {}, {})).toBe('nothing-to-undo');
  expect(planOf('discard-rows', {}, { state: 'restored' })).toMatchObject({ dataAtRisk: expect.stringContaining('no longer be undone') });
});

describe.each(['restore-rows', 'undo-row-restore', 'discard-rows'])('%s', (kind) => {
  const rows = { state: 'restored', database: 'billing' } as const;
  it('refuses another comparison than the one that was named', () => {
    expect([rows, undefined].map((found) => planOf(kind, { comparisonId: 'older' }, found))).toEqual(['comparison-replaced', 'comparison-replaced']);
  });
  it('needs a second person under four eyes', () => expect(operationNamed(kind).mayLoseData?.({})).toBe(true));
  it('pins its comparison for a proposal or a schedule', () => {
    const subject: BackupSubject = { cluster: CLUSTER, backups: { ...NO_BACKUPS, rows: { ...COMPARED, ...rows } }, reading: {}, now: new Date(AT) };
    const { input } = operationNamed(kind).withBackups?.({}, subject) as { input: object };
    const { field, to } = operationNamed(kind).pins!;
    expect([field, to(input)]).toEqual(['comparisonId', 'abc']);
  });
  it('names the database', () => expect(JSON.stringify(planOf(kind, { comparisonId: 'abc' }, rows))).toContain('billing'));
});

it('a discard needs no comparison, except on a standby, which can only forget one', () => {
  const standby = existing(...servingStandby());
  const titleOf = (plan: OperationPlan | string): string | undefined => (typeof plan === 'string' ? plan : plan.steps[0]?.title);
  expect([planOf('discard-rows', {}), planOf('discard-rows', {}, {}, standby), planOf('discard-rows', {}, undefined, standby)].map(titleOf)).toEqual([
    'Remove the rows that were set aside.',
    'Forget comparison abc of the database app.',
    'cluster-is-standby',
  ]);
});
