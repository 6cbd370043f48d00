import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import type { MemberHealth } from '../ports/group-engines.js';
import { healthOfCluster, needsRepair } from '../rules-with-specs.test-support.js';
import { judgeMember } from './node-health.js';

const NOW = new Date('2027-01-01T00:00:00.000Z');
const served = existing(...servingCluster({ mode: 'multi-primary' }));
const group = { ...served, nodes: served.nodes.map((node) => ({ ...node, address: '127.0.0.1' })) };
const WHOLE = { reachable: true, writable: true, detail: 'ONLINE' } as MemberHealth;
const CUT = { ...WHOLE, detail: 'cannot reach b', unheard: ['b'] };
const read = (...all: MemberHealth[]) => group.nodes.map((node, at) => ({ nodeId: node.id, since: NOW.toISOString(), ...judgeMember(node, all[at]!) }));

it('a group in which one member has lost another is degraded, and is repaired while all take writes', () => {
  expect(healthOfCluster(group, { nodes: read(WHOLE, WHOLE, CUT) })).toEqual({ state: 'degraded', evidence: expect.stringContaining('cannot reach b') });
  expect(needsRepair(group, read(WHOLE, WHOLE, CUT), NOW)).toBe(true);
  expect(needsRepair(group, read(WHOLE, WHOLE, WHOLE), NOW)).toBe(false);
  expect(needsRepair(group, read({ reachable: false, problem: '' }, WHOLE, CUT), NOW)).toBe(false);
});
