import { describe, expect, it } from '@jest/globals';
import type { ClusterView, Member, Shard } from './cluster-view.js';
import { costOfFullDisk, costOfRemoval, costOfStop } from './safety.js';

const MEMBERS: Member[] = [{ name: 'a' }, { name: 'b' }, { name: 'c' }];
const shard = (copies: number, ...activeOn: string[]): Shard => ({ index: 'logs', number: 0, copies, copiesMin: copies, activeOn, arrivingOn: [] });
const view = (nodes: string[], ...shards: Shard[]): ClusterView => ({ nodes, leader: 'a', voters: ['a', 'b', 'c'], barredFromVoting: [], shards });

describe('the cost of a stop', () => {
  it('is the quorum while another voter is down', () => {
    expect(costOfStop('a', MEMBERS, view(['a', 'b']))).toMatch(/quorum.*replace c/);
    expect(costOfStop('c', MEMBERS, view(['a', 'b']))).toBeUndefined();
  });

  it('is the replicas of a node above the low watermark, unless the others have room for them', () => {
    const cost = (copies: number, ...used: number[]): string | undefined => {
      const disks = used.map((bytes, at) => ({ node: 'abc'.charAt(at), 'disk.indices': `${bytes}`, 'disk.avail': `${100 - bytes}`, 'disk.total': '100' }));
      return costOfFullDisk('a', MEMBERS, view(['a', 'b', 'c'], shard(copies, ...['a', 'b'].slice(0, copies))), disks);
    };
    expect(cost(2, 86, 80, 80)).toContain('a is over 85 % full');
    expect(cost(2, 84, 86, 86)).toBeUndefined();
    expect(cost(2, 86, 30, 30)).toBeUndefined();
    expect(cost(1, 86, 80, 80)).toBeUndefined();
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
