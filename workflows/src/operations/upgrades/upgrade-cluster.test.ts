import { expect, it } from '@jest/globals';
import { makesCluster, type ExistingCluster } from '@holdfast/domain';
import { CLUSTER_ID, clusterFor, existing, node } from '../../../../domain/src/cluster/cluster.test-support.js';
import { isAboutNode, OPERATIONS, planOperation } from '../index.js';

const BEFORE = existing(...clusterFor('upgrade-cluster'));
const SWITCHED = existing(...clusterFor('finish-upgrade'));

/** The refusal's code, or the names of the steps. */
const outcomeOf = (cluster: ExistingCluster, kind: string, input: object = {}): string | string[] => {
  const result = planOperation(
    cluster,
    { kind, input: { confirm: 'orders', ...input } },
    { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } },
  );
  return result.planned ? result.plan.steps.map(({ name }) => name) : result.refusal.code;
};

it.each<[string, Partial<ExistingCluster>, object]>([
  ['downgrade', {}, { version: '16' }],
  ['version-skipped', { engine: 'mysql', version: '8.0' }, { version: '9.7' }],
  ['parameter-not-in-version', { version: '16', parameters: { old_snapshot_threshold: '1h' } }, {}],
  ['cdc-enabled', { changeCapture: { publications: [], slots: [] } }, {}],
  ['restore-not-accepted', { aside: { nodes: SWITCHED.nodes, mode: SWITCHED.mode } }, {}],
  ['rotation-not-finished', { logins: { application: { user: 'app', reference: 'new', formerValidUntil: '2027-01-01T00:00:00.000Z' } } }, {}],
  ['contradicting-options', {}, { checkOnly: true }],
  ['contradicting-options', {}, { offline: true, size: 'cx22' }],
  ['upgrade-not-finished', SWITCHED, {}],
])('an upgrade is refused: %s', (code, changes, input) => {
  expect(outcomeOf({ ...BEFORE, ...changes }, 'upgrade-cluster', { version: '18', ...input })).toBe(code);
});

it.each<[string, Partial<ExistingCluster>, object]>([
  ['This upgrade cannot be rolled back.', {}, { version: '18', oneWay: true }],
  ['There is no roll-back other than a backup', {}, { version: '18', offline: true }],
  ['no longer possible once a schema change', { engine: 'mysql', version: '8.0' }, { version: '8.4' }],
  ['no longer possible once a client sends a write', { engine: 'valkey', version: '8' }, { version: '9' }],
])('the plan names the limits of a roll-back: %s', (warning, changes, input) => {
  const request = { kind: 'upgrade-cluster', input: { confirm: 'orders', ...input } };
  const result = planOperation({ ...BEFORE, ...changes }, request, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
  expect(result).toMatchObject({ plan: { warnings: expect.arrayContaining([expect.stringContaining(warning)]) } });
});

it('whoever only wants to check a live upgrade is sent to the rehearsal', () => {
  const request = { kind: 'upgrade-cluster', input: { confirm: 'orders', version: '18', checkOnly: true } };
  const result = planOperation(BEFORE, request, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
  expect(result).toMatchObject({ refusal: { detail: expect.stringContaining('--rehearse') } });
});

it('TimescaleDB is upgraded offline, and the refusal of a live upgrade says why', () => {
  const cluster = { ...BEFORE, engine: 'timescaledb', version: '17' };
  const request = { kind: 'upgrade-cluster', input: { confirm: 'orders', version: '18' } };
  const result = planOperation(cluster, request, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } });
  expect(result).toMatchObject({ refusal: { detail: expect.stringMatching(/hypertables\. Add --offline\.$/) } });
  expect(outcomeOf(cluster, 'upgrade-cluster', { version: '18', offline: true, withoutBackup: true })).toContain('convert-data');
});

it('an unfinished upgrade refuses what would change only one set of nodes', () => {
  // The restore drill uses only a sandbox, as a verification does.
  const changesNodes = /(?<!drill-)restore|stop|rotate|cdc|configure|promote|reboot|update|replication/;
  const refused = OPERATIONS.filter(({ name }) => !makesCluster(name) && changesNodes.test(name));
  expect(refused.length).toBeGreaterThan(10);
  for (const operation of refused.filter(({ confirmWith }) => confirmWith === undefined)) {
    const input = isAboutNode(operation) ? { nodeId: node(5).nodeId, confirm: node(5).name } : {};
    expect([operation.name, outcomeOf(SWITCHED, operation.name, input)]).toEqual([operation.name, 'upgrade-not-finished']);
  }
});

it('a failover ends the upgrade’s replication, and a repair leaves it running', () => {
  expect(outcomeOf(SWITCHED, 'fail-over-cluster')).toContain('settle-upgrade');
  expect(outcomeOf(SWITCHED, 'repair-cluster')).toEqual(outcomeOf(BEFORE, 'repair-cluster'));
  const broken = existing(...clusterFor('finish-upgrade'), { type: 'UpgradeBroken', data: { clusterId: CLUSTER_ID, cause: 'Lost.' } });
  expect(outcomeOf(broken, 'repair-cluster')).toContain('settle-upgrade');
  expect(outcomeOf(broken, 'roll-back-upgrade')).toBe('upgrade-not-following');
});

it('names the standby primary to whoever has lost the only serving node, and would erase it', () => {
  const alone = { ...SWITCHED, nodes: SWITCHED.nodes.filter(({ role }) => role === 'primary') };
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] } };
  const advice = expect.stringContaining(`dump ${node(1).name}`);
  expect(planOperation(alone, { kind: 'fail-over-cluster', input: { confirm: 'orders' } }, context)).toMatchObject({ refusal: { detail: advice } });
  const deletion = planOperation(alone, { kind: 'delete-cluster', input: { confirm: 'orders', noBackup: true } }, context);
  expect(deletion).toMatchObject({ plan: { warnings: expect.arrayContaining([advice]) } });
});
