import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { CLUSTER_FOLD, clusterStream, servingPrimaryOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { WORKER_NODE_OPTIONS } from '@holdfast/infra/processes';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import { localCrashes, signalNode, type Crash } from '../chaos/crashes.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import type { TestStack } from '../support/test-stack.js';
import { RUNS_DEFAULT, using, type Benchmark } from './benchmark.js';
import { median, timed, type Figure } from './figures.js';
import { withStack } from './real-cluster.js';

const CLUSTER = 'noticed';
const DEGRADED_MS_MAX = 3_000;
const MOVED_MS_MAX = 5_000;
const POLL_MS = 20;
const PATIENCE_MS = 120_000;
/** The watcher probes once a second. */
const PROBE_INTERVAL_MS = 1_000;

export const detection: Benchmark = {
  name: 'detection',
  measures: 'how long the API takes to call a cluster degraded when its primary dies or freezes, and when the worker that watches it dies at the same moment.',
  run: ({ runs = RUNS_DEFAULT, say }) =>
    withStack(async (stack) => {
      await stack.deploy(CLUSTER, { nodes: 2 });
      await stack.api.request('PUT', `/clusters/${CLUSTER}/settings`, { autoFailover: false });
      const primary = servingPrimaryOf((await stack.store.readState(clusterStream(clusterIdFor(CLUSTER, 1)), CLUSTER_FOLD))?.state as ExistingCluster);
      const measure = async (what: string, limitMs: number, crash: Crash): Promise<Figure> => {
        const samples: number[] = [];
        for (let run = 0; run < runs; run += 1) {
          await healthIs(stack, 'healthy');
          // Spreads the crashes over the interval between two probes.
          await delay((run / runs) * PROBE_INTERVAL_MS);
          const end = await crash(primary);
          samples.push(await timed(() => healthIs(stack, 'degraded')));
          say(`${what}, run ${run + 1}: ${samples[run]?.toFixed(0)} ms`);
          await end();
        }
        return { bench: 'detection', what, unit: 'ms', ours: median(samples), goal: `≤ ${limitMs} ms`, met: median(samples) <= limitMs, runs, samples: { ours: samples } };
      };
      const { machine } = localCrashes(stack);
      const figures = [await measure('the machine dies', DEGRADED_MS_MAX, machine), await measure('the machine freezes', DEGRADED_MS_MAX, (node) => freeze(stack, node))];
      await stack.stopPart('worker');
      const moved = await using(
        async () => [await startWorker(stack)],
        (workers) => Promise.all(workers.map(kill)),
        (workers) =>
          measure('the machine and the watching worker die, and another worker takes over', MOVED_MS_MAX, async (node) => {
            workers.push(await startWorker(stack));
            await kill(workers.shift());
            return machine(node);
          }),
      );
      return [...figures, moved];
    }),
};

const healthIs = async ({ api }: TestStack, state: string): Promise<void> => {
  const deadline = performance.now() + PATIENCE_MS;
  while ((await api.get(`/clusters/${CLUSTER}`)).body['health']?.['state'] !== state) {
    if (performance.now() > deadline) throw new Error(`The cluster did not become ${state}.`);
    await delay(POLL_MS);
  }
};

const freeze = async (stack: TestStack, node: ClusterNode): ReturnType<Crash> => {
  await signalNode(stack, node, 'SIGSTOP');
  return () => signalNode(stack, node, 'SIGCONT');
};

/** Starts a further worker of the installation, and returns when it works. */
const startWorker = async ({ env }: TestStack): Promise<ChildProcess> => {
  const worker = spawn(process.execPath, [...WORKER_NODE_OPTIONS, join(REPOSITORY_ROOT, 'services/worker/dist/main.js')], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  await new Promise((resolve, reject) => {
    createInterface(worker.stdout).on('line', (line) => line.includes('Polling Temporal for tasks') && resolve(undefined));
    worker.once('exit', (code) => reject(new Error(`The worker ended with ${code}.`)));
  });
  return worker;
};

const kill = async (worker: ChildProcess | undefined): Promise<void> => {
  if (worker?.kill('SIGKILL') === true) await once(worker, 'exit');
};
