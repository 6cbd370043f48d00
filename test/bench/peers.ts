import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { ClusterNode } from '@holdfast/domain';
import { connectedTo, deploymentOf } from '../peers/deployed-peers.js';
import type { PeersClient, PeersSubject } from '../peers/peers-client.js';
import { copiesOf, modeOf, nodesOf, subjectOf } from '../peers/subjects.js';
import { Writes } from '../peers/writes.js';
import { holdsSoon } from '../support/holds-soon.js';
import { leftovers } from '../support/leftovers.js';
import { loseMachine } from '../support/lose-machine.js';
import { signalAll } from '../support/signal-all.js';
import type { TestStack } from '../support/test-stack.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { paired, timed, type Figure } from './figures.js';
import { operate, withStack } from './real-cluster.js';

const ENGINES = ['influxdb', 'clickhouse', 'kafka', 'opensearch', 'cassandra', ...(process.env['HOLDFAST_COLUMNSTORE'] ? ['columnstore'] : [])];
const RATIO_MAX = 1.5;
const LIMIT_MS = 900_000;
const PAUSE_MS = 20;

interface ByHand {
  readonly deployByHand: (folder: string, toolsDirectory: string) => Promise<{ stop(): Promise<void> }>;
}

const byHandMs = async (stack: TestStack, engine: string): Promise<number> => {
  const { deployByHand } = (await import(`../peers/${engine}/by-hand.js`)) as ByHand;
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-by-hand-'));
  chmodSync(folder, 0o755);
  const begunAt = performance.now();
  const deploy = (): ReturnType<typeof deployByHand> => deployByHand(folder, stack.configuration.tools);
  return using(
    deploy,
    (servers) => servers.stop(),
    async () => performance.now() - begunAt,
  ).finally(() => rmSync(folder, { recursive: true, force: true }));
};

const underLoad = async (stack: TestStack, subject: PeersSubject, name: string, { say }: BenchContext): Promise<Figure[]> => {
  const [writes, figures, { keepsCopies }] = [new Writes('kept'), [] as Figure[], modeOf(subject)];
  const connected = <T>(work: (client: PeersClient) => Promise<T>): Promise<T> => connectedTo(stack, subject, name, work);
  const change = (method: string, path: string, body = {}): Promise<number> => operate(stack, name, method, `/clusters/${name}${path}`, body, LIMIT_MS);
  const oldest = async (): Promise<ClusterNode> => (await stack.api.get(`/clusters/${name}`)).body['nodes']?.[0];
  const measure = async (what: string, work: (client: PeersClient) => Promise<unknown>, allowsErrors = false): Promise<void> => {
    const { count, errors, longestGapMs } = await connected((client) => writes.during(client, () => work(client), PAUSE_MS));
    let lost = 0;
    await holdsSoon(async () => void (lost = (await connected((client) => writes.missing(client))).length), LIMIT_MS);
    const [common, title] = [{ bench: 'peers', runs: 1 }, `${subject.engine}, ${what}`];
    say(`${title}: ${count} writes, ${lost} lost, longest gap ${longestGapMs.toFixed(0)} ms, ${errors.length} errors ${errors[0] ?? ''}`);
    figures.push(
      { ...common, what: `${title}: lost, of ${count} acknowledged writes`, unit: 'rows', ours: lost, goal: '0', met: lost === 0 },
      { ...common, what: `${title}: failed writes`, unit: 'rows', ours: errors.length, ...(!allowsErrors && { goal: '0', met: errors.length === 0 }) },
      { ...common, what: `${title}: longest gap`, unit: 'ms', ours: longestGapMs },
    );
  };

  await connected((client) => client.create(writes.name, copiesOf(subject)).then(() => writes.add(client, 100)));
  if (nodesOf(subject) > 1) {
    await measure('add a node', () => change('POST', '/nodes'));
    const { name: founder } = await oldest();
    await measure('drain and remove a node', () => change('DELETE', `/nodes/${founder}`, { confirm: founder }));
  }
  // Without copies, a restart is downtime, as its plan says.
  await measure('restart all nodes', () => change('POST', '/reboot', keepsCopies ? {} : { allowDowntime: true }), !keepsCopies);
  const kill = async (client: PeersClient): Promise<void> => {
    const node = await oldest();
    await delay(1_000);
    if (keepsCopies) await loseMachine(stack, node, 'local');
    else {
      // Its supervisor dies too.
      signalAll((await leftovers(stack, node.id)).processes, 'SIGKILL');
      await change('POST', '/repair');
    }
    await holdsSoon(() => writes.add(client, 50), LIMIT_MS);
  };
  await measure('kill a node', kill, true);
  return figures;
};

const figuresOf = async (engine: string, context: BenchContext): Promise<Figure[]> => {
  // Before the stack starts: a subject may set the variable that names its server.
  const subject = await subjectOf(engine);
  return withStack(async (stack) => {
    const [ours, raw, figures]: [number[], number[], Figure[]] = [[], [], []];
    // The first deployment may install programs, so it is not counted.
    for (let run = 0; run <= (context.runs ?? 3); run += 1) {
      const name = `${engine}-${run}`;
      const ms = await timed(() => operate(stack, name, 'POST', '/clusters', deploymentOf(subject, name), LIMIT_MS));
      if (run === 0) figures.push(...(await underLoad(stack, subject, name, context)));
      await holdsSoon(async () => expectIdle(stack, name), LIMIT_MS);
      await operate(stack, name, 'DELETE', `/clusters/${name}`, { confirm: name, noBackup: true });
      if (run === 0) continue;
      ours.push(ms);
      raw.push(await byHandMs(stack, engine));
      context.say(`${engine}, deploy ${run}: ours ${ms.toFixed(0)} ms, raw ${raw.at(-1)?.toFixed(0)} ms`);
    }
    const deploy = { bench: 'peers', what: `${engine}, deploy; raw: the same commands by a script`, goal: `ratio ≤ ${RATIO_MAX}`, unit: 'ms' } as const;
    return [paired(deploy, ours, raw, (ratio) => ratio <= RATIO_MAX), ...figures];
  });
};

const expectIdle = async (stack: TestStack, name: string): Promise<void> => {
  const { items } = (await stack.api.get(`/operations?cluster=${name}&state=running`)).body;
  if (items?.length !== 0) throw new Error(`An operation still runs on ${name}.`);
};

export const peers: Benchmark = {
  name: 'peers',
  measures:
    'each engine of peers (HOLDFAST_BENCH_ENGINES): its deployment against a script, and what its client sees while nodes join, leave, restart and die.',
  run: async (context) => {
    const [wanted, figures] = [process.env['HOLDFAST_BENCH_ENGINES']?.split(',') ?? ENGINES, [] as Figure[]];
    for (const engine of ENGINES.filter((each) => wanted.includes(each))) figures.push(...(await figuresOf(engine, context)));
    return figures;
  },
};
