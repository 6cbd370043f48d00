import { NO_BACKUPS, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { CLUSTER_ID, existing, node, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import type { RunbookGiven } from '../../lib/operation.js';
import { exportCluster } from '../comparison/export-cluster.js';
import type { Surroundings } from '../comparison/findings.js';
import { priorities } from '../comparison/priorities.js';
import { operationNamed, planOperation } from '../index.js';

const ranked = (...given: ClusterNode['priority'][]): ExistingCluster => {
  const cluster = existing(...servingCluster());
  return { ...cluster, nodes: cluster.nodes.map((each, at) => ({ ...each, ...(given[at] && { priority: given[at] }) })) };
};
const about = (ordinal: number) => ({ nodeId: node(ordinal).nodeId, confirm: node(ordinal).name });

/** The node that is promoted, or the code of the refusal. */
const outcome = (cluster: ExistingCluster, kind: string, input: object): string | undefined => {
  const result = planOperation(cluster, { kind, input }, { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: ['18'] } });
  return result.planned ? result.plan.steps.find(({ name }) => name === 'promote')?.nodes[0] : result.refusal.code;
};

it.each([
  ['drain-node', about(1)],
  ['reboot-node', about(1)],
  ['reboot-cluster', { confirm: 'orders' }],
  ['update-cluster', { confirm: 'orders' }],
])('%s obeys priorities', (kind, input) => {
  const clusters = [ranked(), ranked(undefined, 'never'), ranked(undefined, undefined, 'preferred'), ranked(undefined, 'never', 'never')];
  const refused = expect.stringMatching(/no-other-node|downtime/);
  expect(clusters.map((cluster) => outcome(cluster, kind, input))).toEqual([node(2).name, node(3).name, node(3).name, refused]);
});

it('refuses what contradicts a priority, and priorities in a group', () => {
  const group = existing(...servingCluster({ mode: 'multi-primary' }));
  expect(outcome(ranked(undefined, 'never'), 'promote-node', about(2))).toBe('never-promoted');
  expect(outcome(group, 'set-priority', { ...about(2), to: 'never' })).toBe('no-failover-here');
  expect(outcome(group, 'add-node', { priority: 'never' })).toBe('no-failover-here');
});

it.each([
  ['add-node', { priority: 'never' }, ['never']],
  ['add-node', { replace: node(3).name }, ['never']],
  ['add-node', { replace: node(3).name, priority: 'normal' }, [undefined]],
  ['resize-cluster', { plan: 'MEDIUM-2C-4G', newNodes: true }, ['preferred', undefined, 'never']],
])('%s with %j gives its nodes %j', (kind, input, wanted) => {
  const given = { cluster: ranked('preferred', undefined, 'never'), input, step: () => ({}), forwardStep: () => ({}) };
  const { makes } = operationNamed(kind).runbook(given as unknown as RunbookGiven);
  expect(makes?.map(({ priority }) => priority)).toEqual(wanted);
});

it('a cluster file has priorities', () => {
  const state = { cluster: ranked(undefined, 'never'), backups: NO_BACKUPS };
  expect(exportCluster(state, {}).document['priorities']).toEqual({ [node(2).name]: 'never' });
  const wanted = { name: 'orders', priorities: { [node(2).name]: 'never', [node(3).name]: 'preferred', gone: 'never' } } as const;
  expect(priorities(wanted, state, {} as Surroundings)).toMatchObject([
    { step: { call: { nodeId: node(3).nodeId, input: { to: 'preferred' } } } },
    { note: expect.stringContaining('gone') },
  ]);
});
