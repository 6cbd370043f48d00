import { describe, expect, it } from '@jest/globals';
import type { ClusterView, Member, Shard } from './cluster-view.js';
import { costOfRemoval, costOfStop } from './safety.js';

const MEMBERS: Member[] = [{ name: 'a' }, { name: 'b' }, { name: 'c' }];
const shard = (copies: number, ...activeOn: string[]): Shard => ({ index: 'logs', number: 0, copies, copiesMin: copies, activeOn, arrivingOn: [] });
const view = (nodes: string[], ...shards: Shard[]): ClusterView => ({ nodes, leader: 'a', voters: ['a', 'b', 'c'], barredFromVoting: [], shards });

describe('the cost of a stop', () => {
  it('is the quorum while another voter is down', () => {
    expect(costOfStop('a', MEMBERS, view(['a', 'b']))).toMatch(/quorum.*replace c/);
    expect(costOfStop('c', MEMBERS, view(['a', 'b']))).toBeUndefined();
  });

  it('does not count an index without replicas', () => {
    expect(costOfStop('a', MEMBERS, view(['a', 'b', 'c'], shard(1, 'a')))).toBeUndefined();
  });
});

describe('the cost of a removal', () => {
  it('is the last copy if the node is down and an index is red', () => {
    expect(costOfRemoval('c', MEMBERS, view(['a', 'b'], shard(1)))).toContain('last copy of shards of logs');
    expect(costOfRemoval('c', MEMBERS, view(['a', 'b'], shard(2, 'a')))).toBeUndefined();
  });

  it('is nothing for a node that has not finished joining', () => {
    expect(costOfRemoval('b', [{ name: 'a' }, { name: 'b', isJoining: true }], view(['a', 'b'], shard(2, 'a', 'b')))).toBeUndefined();
  });

  it('does not count on drained nodes', () => {
    expect(costOfRemoval('a', MEMBERS.with(2, { name: 'c', isDrained: true }), view(['a', 'b', 'c'], shard(2, 'a', 'b')))).toContain('1 node can hold shards');
  });
});
