import { setTimeout as delay } from 'node:timers/promises';
import { connectToPostgresql, startWriter, type WriteReport, type WriterOptions } from '../../services/cli/src/demo/write-gap.js';
import { clientUrl } from '../support/client-url.js';
import { POOLED_CLIENTS, underPooledClients, type PooledReport } from '../support/pooled-clients.js';
import type { TestStack } from '../support/test-stack.js';
import { RUNS_DEFAULT, type BenchContext, type Benchmark } from './benchmark.js';
import { median, paired, type Figure } from './figures.js';
import { deployBody, NODES, operate, withRaw, withStack } from './real-cluster.js';

const CLUSTER = 'switch';
const RATIO_MAX = 1.5;
/** Of a pooled client. */
const GAP_MS_MAX = 300;
/** The client writes for so long before and after, so that its ordinary pauses are in the figure too. */
const CALM_MS = 700;

interface NodeRow {
  readonly name: string;
  readonly role: string;
}

/** Runs the switchover under a client that writes each 10 ms and connects anew when it must. */
const underWriter = async (url: string, switchOver: () => Promise<unknown>, options: Partial<WriterOptions> = {}): Promise<WriteReport> => {
  const writer = await startWriter({ url, ...options });
  try {
    await delay(CALM_MS);
    await switchOver();
    await delay(CALM_MS);
  } catch (problem) {
    await writer.stop();
    throw problem;
  }
  return writer.stop();
};

const promoteUnder = async <R>(stack: TestStack, address: 'readWrite' | 'pooled', under: (url: string, switchOver: () => Promise<unknown>) => Promise<R>): Promise<R> => {
  const { body: credentials } = await stack.api.get(`/clusters/${CLUSTER}/credentials`);
  const { body: cluster } = await stack.api.get(`/clusters/${CLUSTER}`);
  const replica = (cluster['nodes'] as unknown as NodeRow[]).find((node) => node.role === 'replica');
  if (replica === undefined) throw new Error('The cluster has no replica.');
  const path = `/clusters/${CLUSTER}/nodes/${replica.name}/promote`;
  return under(clientUrl(credentials, address), () => operate(stack, CLUSTER, 'POST', path, { confirm: replica.name }));
};

const promoteOurs = (stack: TestStack): Promise<WriteReport> => promoteUnder(stack, 'readWrite', underWriter);

/** A cluster of its own, since a script leaves the old primary behind. The client connects once the promotion has ended, as through a proxy without cost. */
const promoteRaw = (archiveMode: 'on' | 'off'): Promise<WriteReport> =>
  withRaw(async (raw) => {
    await raw.deploy(NODES, archiveMode);
    let primary = Promise.resolve(raw.url(0));
    const switchOver = (): Promise<string> => (primary = raw.promote().then(() => raw.url(1)));
    return underWriter(raw.url(0), switchOver, { connect: async (_url, table) => connectToPostgresql(await primary, table) });
  });

const measure = async (stack: TestStack, { runs = RUNS_DEFAULT, say }: BenchContext): Promise<Figure[]> => {
  const [ours, archiving, bare]: [WriteReport[], WriteReport[], WriteReport[]] = [[], [], []];
  await operate(stack, CLUSTER, 'POST', '/clusters', deployBody(CLUSTER));
  say(`warm-up, not counted: ours ${(await promoteOurs(stack)).longestGapMs} ms`);
  for (let run = 0; run < runs; run += 1) {
    ours.push(await promoteOurs(stack));
    archiving.push(await promoteRaw('on'));
    bare.push(await promoteRaw('off'));
    say(`run ${run + 1}: gap ours ${ours[run]?.longestGapMs} ms, raw ${archiving[run]?.longestGapMs} ms, without archiving ${bare[run]?.longestGapMs} ms`);
  }
  await operate(stack, CLUSTER, 'POST', `/clusters/${CLUSTER}/enable-pool`, {});
  const pooled: PooledReport[] = [];
  for (let run = 1; run <= runs; run += 1) {
    const report = await promoteUnder(stack, 'pooled', underPooledClients);
    pooled.push(report);
    say(`pooled, run ${run}: longest transaction ${report.longestTransactionMs} ms; missing ${report.missingCount} of ${report.acknowledgedCount}; errors: ${[...new Set(report.errors)].join(', ') || 'none'}`);
  }
  return [...figuresOf(ours, archiving, bare), ...pooledFigures(pooled)];
};

const pooledFigures = (reports: readonly PooledReport[]): Figure[] => {
  const common = { bench: 'promote', runs: reports.length } as const;
  const harmed = reports.map(({ errors, missingCount }) => errors.length + missingCount);
  const waits = reports.map(({ longestTransactionMs }) => longestTransactionMs);
  return [
    { ...common, what: `${POOLED_CLIENTS} pooled clients: writes that failed or are missing, all runs`, unit: 'rows', ours: sum(harmed), goal: '0', met: sum(harmed) === 0, samples: { ours: harmed } },
    { ...common, what: `${POOLED_CLIENTS} pooled clients: longest transaction`, unit: 'ms', ours: median(waits), goal: `≤ ${GAP_MS_MAX} ms`, met: median(waits) <= GAP_MS_MAX, samples: { ours: waits } },
  ];
};

const figuresOf = (ours: readonly WriteReport[], archiving: readonly WriteReport[], bare: readonly WriteReport[]): Figure[] => {
  const gapsOf = (reports: readonly WriteReport[]): number[] => reports.map((report) => report.longestGapMs);
  const missing = { ours: ours.map((report) => report.missingIds.length), raw: [...archiving, ...bare].map((report) => report.missingIds.length) };
  const lost = sum(missing.ours);
  const common = { bench: 'promote', runs: ours.length } as const;
  const goal = `ratio ≤ ${RATIO_MAX}`;
  const against = (what: string, raw: readonly WriteReport[]): Figure =>
    paired({ ...common, what: `write gap; raw: ${what}`, unit: 'ms', goal }, gapsOf(ours), gapsOf(raw), (ratio) => ratio <= RATIO_MAX);
  return [
    against('a script, with archiving', archiving),
    against('a script, without archiving', bare),
    { ...common, what: 'acknowledged rows missing, all runs', unit: 'rows', ours: lost, raw: sum(missing.raw), goal: '0', met: lost === 0, samples: missing },
  ];
};

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export const promote: Benchmark = {
  name: 'promote',
  measures: 'the write gap of a switchover, against the fastest script with and without archiving. Then errors of pooled clients.',
  run: (context) => withStack((stack) => measure(stack, context)),
};
