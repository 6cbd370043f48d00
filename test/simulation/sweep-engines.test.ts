import { beforeAll, expect, it } from '@jest/globals';
import { makesCluster } from '@holdfast/domain';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { requiredOf } from '../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../domain/src/cluster/peers.test-support.js';
import { requestFor } from '../workflow/scenes.js';
import { isUnexpected } from './known-failures.js';
import { simulate, type CaseResult } from './launch.js';

const SHAPES = {
  group: { mode: 'multi-primary', nodes: 4 },
  shards: { mode: 'sharded', shards: 4, replicasPerShard: 2, nodes: 12 },
  peers: peersShape('opensearch', 4),
} as const;

/** The operations for which the planner has a plan on such a cluster. */
const offeredBy = (kind: keyof typeof SHAPES): string[] =>
  OPERATIONS.flatMap(({ name, input }) => {
    // Refused before it is planned, when its backup is chosen.
    if (kind === 'peers' && name === 'rehearse-upgrade') return [];
    try {
      return requestFor(name, SHAPES[kind], makesCluster(name) ? {} : requiredOf(input)).input.kind;
    } catch (error) {
      if (error instanceof Error && error.message.includes('has no plan')) return [];
      throw error;
    }
  });

let results: CaseResult[];

beforeAll(async () => {
  results = await simulate('--once', '--faults', '1', '--sweep', '/(replicas|group|shards|peers).*');
}, 1_800_000);

it('keeps every invariant with a fault in each step of each operation', () => {
  expect(results.filter(isUnexpected)).toEqual([]);
  expect(results.map(({ ending }) => ending)).toEqual(expect.arrayContaining(['succeeded', 'failed', 'cancelled', 'undone']));
});

it('comes to rest in nearly all cases, since rows are checked only then', () => {
  const unchecked = results.filter(({ ending }) => ending === undefined || ending === 'stuck');
  expect(unchecked.length).toBeLessThan(results.length * 0.02);
});

it.each(['group', 'shards', 'peers'] as const)('plays every operation that is offered: %s', (kind) => {
  const offered = offeredBy(kind);
  expect(offered).toContain('deploy-cluster');
  expect(offered.filter((operation) => !results.some(({ name }) => name.startsWith(`${operation}/${kind}`)))).toEqual([]);
});
