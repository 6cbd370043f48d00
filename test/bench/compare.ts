import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { backupsStream, clusterStream, type RecordedFact } from '@holdfast/domain';
import { stringify } from 'yaml';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import { ensureAdminToken } from '../../services/cli/src/system/up.js';
import { eventually } from '../support/api-client.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { TestStack } from '../support/test-stack.js';
import { BareStack } from './bare-stack.js';
import { RUNS_DEFAULT, using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, timed, type Figure } from './figures.js';

const PLAN_MS_MAX = 2_000;
const [FEW, MANY] = [100, 1000];
const REAL_CLUSTERS = 10;
const MODEL = 'real-0';
const READY_MS = 60_000;

const namesOf = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, at) => `${prefix}-${at}`);

const exportAll = async ({ api }: TestStack, names: readonly string[], headers: Record<string, string> = {}): Promise<Record<string, unknown>[]> => {
  const documents: Record<string, unknown>[] = [];
  for (const name of names) {
    const { status, body } = await api.request('GET', `/clusters/${name}/document`, undefined, headers);
    if (status !== 200) throw new Error(`${name} was not exported: ${JSON.stringify(body)}`);
    documents.push(body['document']);
  }
  return documents;
};

/** Times the whole command. It throws unless that exits with 0, which says that nothing differs. The first run is not counted. */
const timePlan = async (stack: TestStack, clusters: readonly object[], what: string, { runs = RUNS_DEFAULT, say }: BenchContext): Promise<Figure> => {
  const file = join(stack.configuration.home, 'clusters.yaml');
  writeFileSync(file, stringify({ clusters }));
  const samples: number[] = [];
  for (let run = 0; run <= runs; run += 1) {
    const ms = await timed(() => promisify(execFile)(join(REPOSITORY_ROOT, 'holdfast'), ['apply', '-f', file, '--plan-only'], { env: stack.env }));
    say(`${what}, run ${run}: ${ms.toFixed(0)} ms`);
    if (run > 0) samples.push(ms);
  }
  return { bench: 'compare', what, unit: 'ms', ours: median(samples), runs, samples: { ours: samples } };
};

/** Also returns the events of a cluster of three nodes, as the model for those that have no servers. */
const withServers = async (stack: TestStack, context: BenchContext): Promise<{ figure: Figure; model: readonly RecordedFact[] }> => {
  const names = namesOf('real', REAL_CLUSTERS);
  for (const name of names) {
    await stack.deploy(name, name === MODEL ? {} : { mode: 'single', nodes: 1, noBackups: true });
    await stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/users`, { user: 'shop' }));
    await stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/databases`, { database: 'shop', owner: 'shop' }));
    context.say(`${name} is deployed`);
  }
  await stack.succeeded(await stack.api.accepted('POST', `/clusters/${MODEL}/configure`, { set: { work_mem: '8MB' } }));
  await stack.api.request('PUT', `/clusters/${MODEL}/window`, { day: 'sunday', time: '03:00', timeZone: 'Europe/Berlin' });
  const documents = await eventually('every server lists its databases', READY_MS, async () => {
    const exported = await exportAll(stack, names);
    return exported.every(({ databases }) => databases !== undefined) ? exported : undefined;
  });
  const figure = await timePlan(stack, documents, `${REAL_CLUSTERS} running PostgreSQL clusters, each asked for its users and databases`, context);
  const id = clusterIdFor(MODEL, 1);
  return { figure, model: [...(await stack.store.readStream(clusterStream(id))), ...(await stack.store.readStream(backupsStream(id)))] };
};

const copyModel = async ({ store }: TestStack, model: readonly RecordedFact[], name: string): Promise<void> => {
  const own = JSON.parse(JSON.stringify(model).replaceAll(clusterIdFor(MODEL, 1), clusterIdFor(name, 1)).replaceAll(MODEL, name)) as RecordedFact[];
  for (const stream of new Set(own.map((fact) => fact.stream))) {
    const facts = own.filter((fact) => fact.stream === stream);
    await store.append(
      stream,
      'no-stream',
      facts.map(({ type, schemaVersion, data, meta }) => ({ id: randomUUID(), type, schemaVersion, data, meta })),
    );
  }
};

const withoutServers = async (stack: TestStack, model: readonly RecordedFact[], context: BenchContext): Promise<Figure[]> => {
  const names = namesOf('copy', MANY);
  for (const name of names) await copyModel(stack, model, name);
  // Without `database.read`, an export asks no server.
  const { body } = await stack.api.post('/tokens', { name: 'export', permissions: ['cluster.read', 'backup.read', 'operation.read'] });
  const documents = await exportAll(stack, names, { authorization: `Bearer ${String(body['token'])}` });
  const what = (count: number): string => `${count} unchanged clusters of ${model.length} events each, without servers`;
  const few = await timePlan(stack, documents.slice(0, FEW), what(FEW), context);
  const many = await timePlan(stack, documents, what(MANY), context);
  return [
    { ...few, goal: `≤ ${PLAN_MS_MAX} ms`, met: few.ours <= PLAN_MS_MAX },
    { ...many, goal: `≤ ${MANY / FEW} times as long`, met: many.ours <= (few.ours * MANY) / FEW },
  ];
};

export const compare: Benchmark = {
  name: 'compare',
  measures: './holdfast apply --plan-only with exported documents, from the start of the script to its end: on real clusters, and on copies of one’s events.',
  run: async (context) => {
    const { figure, model } = await using(
      () => TestStack.start({ HOLDFAST_DEFAULT_BACKUPS: 'yes' }),
      (stack) => stack.stop(),
      (stack) => withServers(stack, context),
    );
    // No worker: its watcher would find the copies' nodes lost, and fail them over.
    const figures = await using(
      () => BareStack.prepare(['event-store', 'api']),
      (bare) => bare.remove(),
      async (bare) => {
        await bare.stack.startPart('event-store');
        await ensureAdminToken(bare.stack.places);
        await bare.start();
        const stack = TestStack.attach(bare.stack);
        try {
          return await withoutServers(stack, model, context);
        } finally {
          await stack.store.close();
        }
      },
    );
    return [...figures, figure];
  },
};
