import { existing, node, servingCluster, STANDBY } from '../cluster/cluster.test-support.js';
import type { NodeCondition, NodeReading } from '../health/node-reading.js';
import type { SourceLink } from '../ports/standby.js';
import { healthOfCluster, needsRepair } from '../rules-with-specs.test-support.js';
import { hasReachedStop, judgeStandbyNode, lossOf, needsStandbyRepair } from './standby-health.js';
import type { Standby } from './standby.shape.js';
import { AT, event, HELD, servingStandby } from './standby.test-support.js';

const ago = (seconds: number): string => new Date(Date.parse(AT) - seconds * 1_000).toISOString();
const reading = (ordinal: number, condition: NodeCondition, seconds: number, more: Partial<NodeReading> = {}): NodeReading => ({
  nodeId: node(ordinal).nodeId,
  condition,
  evidence: '',
  since: ago(seconds),
  ...more,
});

describe('a node of a standby', () => {
  const judge = (condition: NodeCondition, link?: SourceLink['link'], problem?: string) =>
    judgeStandbyNode(
      existing(...servingStandby()).nodes[0]!,
      STANDBY,
      { condition, evidence: 'As found.' },
      link && { reachable: true, link, received: '', ...(problem && { problem }) },
    );

  it.each(['streaming', 'waiting', 'stopped'] as const)('is healthy while its link is %s', (link) => {
    expect(judge('replication-broken', link)).toEqual({ condition: 'healthy', evidence: '' });
  });
  it('says why its link is broken, if it knows', () => {
    expect(judge('healthy', 'broken')).toEqual({ condition: 'replication-broken', evidence: expect.stringMatching(/from source, and serves stale data\.$/) });
    expect(judge('healthy', 'broken', 'replay is paused').evidence).toMatch(/Cause: replay is paused\.$/);
  });
  it('must not take writes', () => expect(judge('wrong-role').evidence).toContain('although source has taken them over'));
  it('keeps a finding that its link does not explain', () => {
    expect([judge('healthy').evidence, judge('unreachable', 'streaming').evidence]).toEqual(['As found.', 'As found.']);
  });
});

describe('the loss of a forced switch', () => {
  const has = (ordinal: number, seconds: number, condition: NodeCondition = 'healthy') =>
    reading(ordinal, condition, 0, { standby: { hasAllUntil: ago(seconds) } });
  const current = reading(1, 'healthy', 0, { standby: { isCurrent: true } });
  const since = (seconds: number) => ({ is: 'since', since: ago(seconds) });

  it.each<[string, Partial<Standby>, NodeReading[], object]>([
    ['is nothing if a node is current', {}, [has(2, 9), current], { is: 'nothing' }],
    ['is that of the best node that answers', {}, [has(1, 9), has(2, 20), has(3, 1, 'unreachable')], since(9)],
    ['is unknown without a measurement', {}, [reading(1, 'healthy', 0)], { is: 'unknown' }],
    ['of a former source begins with its switch', { former: { primaryId: node(1).nodeId, until: ago(7) } }, [], since(7)],
    ['of a stopped standby begins with the stop', { stopAt: ago(30) }, [current, has(2, 9)], since(30)],
    ['counts only the nodes that have stopped', { stopAt: ago(30), stoppedIds: [node(2).nodeId] }, [has(1, 9), has(2, 40)], since(40)],
  ])('%s', (_, standby, readings, loss) => expect(lossOf(existing(...servingStandby(standby)), readings)).toEqual(loss));
});

describe('a standby', () => {
  const [seen, down] = [{ standby: { sourceVersion: 'a' } }, { standby: { sourceVersion: 'a' }, isDown: true }];
  const needs = (readings: NodeReading[], standby: Partial<Standby> = {}, ...later: Parameters<typeof existing>): boolean =>
    needsStandbyRepair(existing(...servingStandby({ followed: 'a', ...standby }), ...later), readings, new Date(AT));

  it.each<[string, boolean, NodeReading[], Partial<Standby>?]>([
    ['that is healthy', false, [reading(1, 'healthy', 99, seen)]],
    ['that takes writes', true, [reading(2, 'wrong-role', 0)]],
    ['whose source has changed', true, [reading(1, 'healthy', 0, seen)], { followed: 'b' }],
    ['whose link has just broken', false, [reading(2, 'replication-broken', 4, seen)]],
    ['whose link stays broken', true, [reading(2, 'replication-broken', 5, seen)]],
    ['whose source does not answer', false, [reading(2, 'replication-broken', 99)]],
    ['whose server has just crashed', false, [reading(2, 'unreachable', 29, down)]],
    ['whose server stays down', true, [reading(2, 'unreachable', 30, down)]],
    ['whose second machine is lost', false, [reading(2, 'unreachable', 99, seen)]],
    ['whose first machine is lost', true, [reading(1, 'unreachable', 5), reading(2, 'healthy', 0)]],
    ['whose first machine is lost, and that has no other server', false, [reading(1, 'unreachable', 5), reading(2, 'unreachable', 0, down)]],
    ['that is stopped, and whose source has changed', false, [reading(1, 'healthy', 99, seen)], { stopAt: AT, followed: 'b' }],
    ['that has not reached its stop, and whose link stays broken', true, [reading(2, 'replication-broken', 30, seen)], { stopAt: AT }],
    ['that is stopped, and whose server stays down', true, [reading(2, 'unreachable', 30, down)], { stopAt: AT }],
  ])('%s needs a repair: %s', (_, expected, readings, standby = {}) => expect(needs(readings, standby)).toBe(expected));
  it('needs one for a fenced node, and to finish a rotation', () => {
    for (const later of [event('NodeFenced', { nodeId: node(2).nodeId }), event('PasswordRotationBegun', { id: 'r' })]) {
      expect(needs([reading(2, 'healthy', 0, seen)], {}, later)).toBe(true);
    }
  });
  it('needs one for a fenced node that is only gated, but none for a silent one', () => {
    const fenced = event('NodeFenced', { nodeId: node(2).nodeId });
    expect([false, true].map((isSilent) => needs([reading(2, 'unreachable', 0, { ...seen, isSilent })], {}, fenced))).toEqual([true, false]);
  });
  it('is the only kind of cluster that gets this repair', () => {
    expect(needsStandbyRepair(existing(...servingCluster()), [reading(2, 'wrong-role', 0)], new Date(AT))).toBe(false);
  });
});

describe('the usual rules of health', () => {
  const broken = [reading(1, 'unreachable', 999, { isDown: true }), reading(2, 'replication-broken', 999, { evidence: 'No link.' })];

  it('do not blame a standby’s first node for the links of the others, and advise a switch', () => {
    const standby = existing(...servingStandby());
    const cluster = { ...standby, nodes: standby.nodes.map((each) => ({ ...each, address: '10.1.0.1', port: 5432 })) };
    expect(healthOfCluster(cluster, { nodes: broken })).toMatchObject({
      state: 'degraded',
      evidence: 'No link.',
      advice: expect.stringContaining('standbys switch orders --force'),
    });
  });
  it('repair no standby, but a source that a switch has left held', () => {
    expect(needsRepair(existing(...servingStandby()), broken, new Date(AT))).toBe(false);
    expect(needsRepair(existing(...servingCluster(), HELD), [], new Date(AT))).toBe(true);
  });
});

it.each([
  [{ stopAt: AT }, { isStopped: true }, true],
  [{ stopAt: AT }, { isCurrent: true }, true],
  [{ stopAt: AT }, { hasAllUntil: AT }, true],
  [{ stopAt: AT }, {}, false],
  [{}, { isCurrent: true }, false],
])('a standby with %j and a node with %j has reached its stop: %s', (standby, seen, expected) => {
  expect(hasReachedStop(existing(...servingStandby(standby)), reading(1, 'healthy', 0, { standby: seen }))).toBe(expected);
});
