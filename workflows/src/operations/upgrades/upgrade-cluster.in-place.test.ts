import { decideRecord, type BackupSubject, type ClusterEvent, type DeployClusterInput, type OperationPlan } from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../index.js';
import { inPlaceWithBackups } from './upgrade-cluster.in-place.js';

const CONTEXT = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18', '15'] } };
const GALERA = { engine: 'mariadb', version: '10.11', mode: 'multi-primary' } as const;

const plan = (input: object = {}, more: ClusterEvent[] = [], shape: Partial<DeployClusterInput> = {}): OperationPlan => {
  const cluster = existing(...servingCluster({ version: '15', ...shape }), ...more);
  const result = planOperation(cluster, { kind: 'upgrade-cluster', input: { version: '18', offline: true, confirm: cluster.name, ...input } }, CONTEXT);
  if (!result.planned) throw new Error(result.refusal.code);
  return result.plan;
};
const namesIn = ({ steps }: OperationPlan): string[] => steps.map(({ name }) => name);
const about = (ordinal: number): { clusterId: string; nodeId: string } => ({ clusterId: CLUSTER_ID, nodeId: node(ordinal).nodeId });
const measured = (data: object): ClusterEvent => ({ type: 'UpgradePauseMeasured', data: { clusterId: CLUSTER_ID, version: '18', durationMs: 7_000, ...data } });

it('can be undone until the new version starts, and touches replicas only once clients are back', () => {
  const { steps, dataAtRisk } = plan({}, [], { replication: 'sync' });
  const forward = steps.filter(({ afterPointOfNoReturn }) => afterPointOfNoReturn).map(({ name }) => name);
  expect(forward).toEqual(['start-new-version', 'publish', 'admit-clients', 'upgrade-replica-1', 'upgrade-replica-2']);
  expect(dataAtRisk).toContain('Synchronous replication is suspended');
});

it.each<[string, number, object, ClusterEvent[]]>([
  ['in the rehearsal', 7_000, { restoreMs: 9 }, [measured({})]],
  ['the time that a dump took', 7_000, {}, [measured({ work: 'a dump' })]],
  ['last test restore', 9, { restoreMs: 9 }, [measured({ version: '17' })]],
  ['has not been measured', 0, {}, []],
])('names the source of its estimate: %s', (source, expectedWritePauseMs, input, facts) => {
  const warnings = ['no roll-back', source, 'as the superuser'].map((words) => expect.stringContaining(words));
  expect(plan(input, facts)).toMatchObject({ expectedWritePauseMs, warnings: expect.arrayContaining(warnings) });
});

it('names the changes of each version that it passes, and of no other', () => {
  expect(JSON.stringify(plan({})).match(/(?<=From version )\d+/g)).toEqual(['16', '17', '18']);
});

it('warns that MySQL may refuse the data after the point of no return', () => {
  expect(plan({ version: '8.4' }, [], { engine: 'mysql', version: '8.0' }).warnings).toContainEqual(expect.stringContaining('point of no return'));
});

it('takes a measurement only from the operation that holds the lock', () => {
  expect(decideRecord(existing(...servingCluster()), 'other', measured({})).accepted).toBe(false);
});

it('stops nothing with --check-only, and never takes it for a live upgrade', () => {
  expect(namesIn(plan({ checkOnly: true }))).toEqual(['fetch-version', 'check-data', 'clean-up']);
  expect(() => plan({ checkOnly: true, offline: undefined })).toThrow('contradicting-options');
});

it('lets the watcher cancel it for a failover, which it does not in a step about the primary alone', () => {
  const spared = plan().steps.filter(({ nodes }) => nodes.join() === node(1).name);
  expect(spared.map(({ name }) => name)).toEqual(['convert-data', 'start-new-version']);
});

it('refuses a fenced node, and a third version', () => {
  expect(() => plan({}, [{ type: 'NodeFenced', data: about(2) }])).toThrow('node-not-active');
  expect(() => plan({}, [{ type: 'NodeVersionChanged', data: { ...about(2), version: '17' } }])).toThrow('versions-mixed');
});

it.each([[[2]], [[1, 2, 3]]])('leaves out the members %j that an earlier run has upgraded', (done) => {
  const facts = done.map((ordinal): ClusterEvent => ({ type: 'NodeVersionChanged', data: { ...about(ordinal), version: '11.8' } }));
  const names = namesIn(plan({ version: '11.8', offline: undefined }, facts, GALERA));
  expect(names.filter((name) => name.startsWith('stop-'))).toHaveLength(3 - done.length);
  expect(names).toEqual(expect.arrayContaining(['finish-upgraded', 'publish-version']));
});

describe('a fresh backup', () => {
  const [OLD, RECENT, NOW] = ['2027-01-01T03:00:00Z', '2027-01-01T11:30:00Z', new Date('2027-01-01T12:00:00Z')];
  it.each<[string, boolean, string, object, object, object]>([
    ['a recent one', true, RECENT, {}, {}, {}],
    ['an old one', false, OLD, {}, {}, {}],
    ['an old one with its log', true, OLD, {}, { restorableUntil: { b: RECENT } }, {}],
    ['a damaged one', false, RECENT, { proof: { outcome: 'damaged' } }, {}, {}],
    ['one of another era', false, RECENT, { era: 1 }, {}, {}],
    ['declining', true, OLD, {}, {}, { withoutBackup: true }],
  ])('%s is enough: %s', (_, isEnough, consistentAt, backup, reading, input) => {
    const subject = { cluster: existing(...servingCluster()), backups: { backups: [{ id: 'b', parts: [{ consistentAt }], ...backup }] }, reading, now: NOW };
    expect(inPlaceWithBackups({ version: '19', ...input }, subject as unknown as BackupSubject).refusal?.code).toBe(isEnough ? undefined : 'no-fresh-backup');
  });
});
