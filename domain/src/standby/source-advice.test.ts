import type { ClusterEvent } from '../cluster/cluster.events.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import { healthOfCluster } from '../rules-with-specs.test-support.js';
import { AT, event, LINKED, WEST } from './standby.test-support.js';

const adviceOf = (...links: ClusterEvent[]): string | undefined => {
  const source = existing(...servingCluster(), ...links);
  const nodes = source.nodes.map((each) => ({ ...each, address: '10.1.0.1', port: 5432 }));
  const readings = nodes.map(({ id }) => ({ nodeId: id, condition: 'unreachable' as const, evidence: 'No answer.', since: AT }));
  return healthOfCluster({ ...source, nodes }, { nodes: readings })?.advice;
};

describe('the advice for a cluster whose nodes are all lost', () => {
  it('names its standby', () => expect(adviceOf(LINKED)).toMatch(/clusters repair orders.*standbys switch west --force/));
  it('leaves the choice among several to the user', () => {
    const late = event('StandbyLinked', { standby: { ...WEST, id: 'c-late-1', name: 'late' } });
    expect(adviceOf(LINKED, late)).toMatch(/standbys list orders.*standbys switch NAME --force/);
  });
  it('names no standby if it has none', () => expect(adviceOf()).not.toContain('standby'));
});
