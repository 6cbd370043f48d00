import { text } from 'node:stream/consumers';
import { beforeAll, expect, it } from '@jest/globals';
import { makesCluster } from '@holdfast/domain';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { requiredOf } from '../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../domain/src/cluster/peers.test-support.js';
import { requestFor } from '../workflow/scenes.js';
import { launch } from './launch.js';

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
    // Likewise, as `standby-not-built`.
    if (name === 'create-standby') return [];
    // Likewise, as `several-primaries` or `not-an-sql-engine`.
    if (name.includes('-schema')) return [];
    try {
      return requestFor(name, SHAPES[kind], makesCluster(name) ? {} : requiredOf(input)).input.kind;
    } catch (error) {
      if (error instanceof Error && error.message.includes('has no plan')) return [];
      throw error;
    }
  });

let names: string[];

beforeAll(async () => {
  names = (await text(launch(['--list'], ['ignore', 'pipe', 'inherit']).stdout!)).trim().split('\n');
}, 300_000);

it('has a scene for every declared operation, each with a name of its own', () => {
  expect(new Set(names.map((name) => name.split('/')[0]))).toEqual(new Set(OPERATIONS.map(({ name }) => name)));
  expect(names).toEqual([...new Set(names)]);
});

it.each(['group', 'shards', 'peers'] as const)('has a scene for every operation that is offered: %s', (kind) => {
  const offered = offeredBy(kind);
  expect(offered).toContain('deploy-cluster');
  expect(offered.filter((operation) => !names.some((name) => name.startsWith(`${operation}/${kind}`)))).toEqual([]);
});
