import { readFileSync } from 'node:fs';
import { openStorage } from '@holdfast/infra/storage';
import pLimit from 'p-limit';
import { ensureAdminToken } from '../../services/cli/src/system/up.js';
import { recordCluster } from '../contracts/api/api.what-if.scene.js';
import { BareStack } from './bare-stack.js';
import { RUNS_DEFAULT, using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, type Figure } from './figures.js';

const CLUSTERS = 1_000;
const WRITERS = 8;
const GOAL_MS = 2_000;
const QUESTIONS = { 'the loss of a zone': 'what-if?kind=zone&name=a', 'all single points': 'single-points' };

export const whatIf: Benchmark = {
  name: 'what-if',
  measures: `The API's forecasts for ${CLUSTERS} clusters with three hosts and a backup each, which exist only as events.`,
  run: (context) =>
    using(
      () => BareStack.prepare(['event-store', 'api']),
      (stack) => stack.remove(),
      async (stack) => {
        await stack.stack.startPart('event-store');
        await ensureAdminToken(stack.stack.places);
        await fill(stack, context);
        await stack.start();
        return measure(stack, context);
      },
    ),
};

const fill = ({ configuration }: BareStack, { say }: BenchContext): Promise<void> =>
  using(
    async () => openStorage(configuration, { maxConnections: WRITERS }),
    (storage) => storage.close(),
    async ({ store, pool }) => {
      say(`Recording ${CLUSTERS} clusters …`);
      const numbers = Array.from({ length: CLUSTERS }, (_, at) => at);
      await pLimit(WRITERS).map(numbers, (at) => recordCluster(store, `shop${at}`, ['a', 'b', at % 10 === 0 ? 'b' : 'c']));
      // What a watcher would have found an hour ago.
      await pool.query(`
        insert into node_health.leases (cluster_id, worker, until)
        select data ->> 'clusterId', 'bench', now() + interval '1 hour' from event_store.events where type = 'ClusterDeployed';
        insert into node_health.readings (node_id, cluster_id, condition, evidence, since, announced)
        select data ->> 'nodeId', data ->> 'clusterId', 'healthy', '', now() - interval '1 hour', 'healthy' from event_store.events where type = 'NodeReserved';
        analyze`);
    },
  );

const measure = async ({ configuration }: BareStack, { runs = RUNS_DEFAULT }: BenchContext): Promise<Figure[]> => {
  const headers = { authorization: `Bearer ${readFileSync(configuration.tokenFile, 'utf8').trim()}` };
  const ask = async (path: string): Promise<number> => {
    const start = performance.now();
    const response = await fetch(`${configuration.api.url}/v1/${path}`, { headers });
    const { clusters, clustersChecked = clusters?.length } = (await response.json()) as { clusters?: unknown[]; clustersChecked?: number };
    if (clustersChecked !== CLUSTERS) throw new Error(`${path} answered ${response.status} for ${clustersChecked} clusters.`);
    return performance.now() - start;
  };
  const figureOf = (what: string, samples: number[]): Figure => ({
    ...{ bench: 'what-if', what, unit: 'ms', ours: median(samples), runs: samples.length, samples: { ours: samples } },
    ...{ goal: `≤ ${GOAL_MS} ms`, met: median(samples) <= GOAL_MS },
  });
  const figures = [figureOf('the first question after the API has started', [await ask(QUESTIONS['the loss of a zone'])])];
  for (const [what, path] of Object.entries(QUESTIONS)) {
    const samples: number[] = [];
    for (let run = 0; run < runs; run += 1) samples.push(await ask(path));
    figures.push(figureOf(what, samples));
  }
  return figures;
};
