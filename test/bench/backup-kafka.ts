// Kafka's backup beside a plain consumer of the same topics, at two sizes.
import { execFile } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { traitsOf } from '@holdfast/engines/specs';
import { connectedTo, deploymentOf, targetOf } from '../peers/deployed-peers.js';
import { javaWithKafka, SUBJECT } from '../peers/kafka/client.js';
import { provenBackups } from '../support/backups.js';
import type { TestStack } from '../support/test-stack.js';
import { columnsOf, describeRound } from './backup-scene.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { paired, timed, type Figure } from './figures.js';
import { GROWTH, smallMegabytes } from './orders.js';
import { operate, withStack } from './real-cluster.js';

const [BENCH, CLUSTER] = ['backup-kafka', 'events'];
const SINGLE = { ...SUBJECT, mode: 'single' } as const;
const TOPICS = ['orders', 'payments'];
const MESSAGE_BYTES = 1024;
const LIMIT_MS = 3_600_000;
const SPEED_MIN = 0.8;
/** Garbage is collected at other moments in each run. */
const SAME_RATIO_MAX = 1.1;

type Round = Record<'backupMbPerS' | 'consumerMbPerS' | 'peakMb', number>;
type Tool = (main: string, ...options: (string | number)[]) => Promise<string>;

export const backupKafka: Benchmark = {
  name: BENCH,
  measures: "A full backup of HOLDFAST_BENCH_MB of Kafka's messages (default 5120), and of a tenth: its speed against a plain consumer's, and its memory.",
  run: (context) =>
    withStack((stack) =>
      using(
        async () => mkdtempSync(join(tmpdir(), 'holdfast-bench-kafka-')),
        async (folder) => rmSync(folder, { recursive: true }),
        (folder) => measure(stack, folder, context),
      ),
    ),
};

const measure = async (stack: TestStack, folder: string, { runs = 3, say }: BenchContext): Promise<Figure[]> => {
  await operate(stack, CLUSTER, 'POST', '/clusters', { ...deploymentOf(SINGLE, CLUSTER), noBackups: true }, LIMIT_MS);
  await connectedTo(stack, SINGLE, CLUSTER, (client) => Promise.all(TOPICS.map((topic) => client.create(topic, 1))));
  const [tool, payloads] = [await toolFor(stack, folder), join(folder, 'payloads')];
  writeFileSync(payloads, Array.from({ length: 20_000 }, anOrder).join('\n'));
  let messages = 0;
  const roundsAt = async (megabytes: number): Promise<Round[]> => {
    const each = Math.ceil(((megabytes * 1024 ** 2) / MESSAGE_BYTES - messages) / TOPICS.length);
    const options = [
      '--num-records',
      each,
      '--throughput',
      -1,
      '--payload-file',
      payloads,
      '--command-property',
      'batch.size=262144',
      'max.in.flight.requests.per.connection=1',
    ];
    for (const topic of TOPICS) await tool('ProducerPerformance', '--topic', topic, ...options);
    messages += each * TOPICS.length;
    const rounds: Round[] = [];
    for (let run = 0; run < runs; run += 1) {
      const [consumerMs, { ms, peakMb }] = [await consume(tool, messages), await backUp(stack)];
      rounds.push({ backupMbPerS: (1000 * megabytes) / ms, consumerMbPerS: (1000 * megabytes) / consumerMs, peakMb });
      say(`${megabytes} MB: ${describeRound(rounds.at(-1))}`);
    }
    return rounds;
  };
  const megabytes = smallMegabytes();
  const [small, large] = [columnsOf(await roundsAt(megabytes)), columnsOf(await roundsAt(GROWTH * megabytes))];
  const speed = (size: number, column: typeof small): Figure => {
    const figure = { bench: BENCH, what: `backup of ${size} MB; raw: a plain consumer`, unit: 'MB/s', goal: `ratio ≥ ${SPEED_MIN}` } as const;
    return paired(figure, column('backupMbPerS'), column('consumerMbPerS'), (ratio) => ratio >= SPEED_MIN);
  };
  const what = `peak memory of the backup's client at ${GROWTH * megabytes} MB; raw: at ${megabytes} MB`;
  const memory = { bench: BENCH, what, unit: 'MB', goal: `ratio ≤ ${SAME_RATIO_MAX}` } as const;
  return [speed(megabytes, small), speed(GROWTH * megabytes, large), paired(memory, large('peakMb'), small('peakMb'), (ratio) => ratio <= SAME_RATIO_MAX)];
};

/** Compresses about 3 to 1. */
const anOrder = (): string =>
  JSON.stringify({ customer: randomInt(100_000), token: randomBytes(300).toString('hex') }).padEnd(
    MESSAGE_BYTES,
    ' was paid by card, and handed to the carrier.',
  );

/** Kafka's own tools as the application, with Java's default flags. */
const toolFor = async (stack: TestStack, folder: string): Promise<Tool> => {
  const [target, [java, ...flags]] = [await targetOf(stack, SINGLE, CLUSTER), await javaWithKafka(stack.configuration.tools)];
  writeFileSync(join(folder, 'ca.pem'), target.authority ?? '');
  writeFileSync(join(folder, 'client.properties'), `${traitsOf('kafka').client.snippet?.text({ ...target, isEncrypted: true })}\nenable.metrics.push=false`);
  const connection = ['--bootstrap-server', target.seeds.map(({ host, port }) => `${host}:${port}`).join(), '--command-config', 'client.properties'];
  return async (main, ...options) =>
    (await promisify(execFile)(java, [...flags.slice(-2), `org.apache.kafka.tools.${main}`, ...connection, ...options.map(String)], { cwd: folder })).stdout;
};

/** Without the time for joining a group, which a backup does not need. */
const consume = async (tool: Tool, messages: number): Promise<number> => {
  let report = '';
  const options = ['--include', TOPICS.join('|'), '--num-records', messages, '--timeout', 60_000];
  const ms = await timed(async () => (report = await tool('ConsumerPerformance', ...options)));
  const [names = [], values = []] = report
    .trim()
    .split('\n')
    .slice(-2)
    .map((line) => line.split(', '));
  const reported = (name: string): number => Number(values[names.indexOf(name)]);
  if (reported('data.consumed.in.nMsg') !== messages) throw new Error(`The consumer has not read ${messages} messages: ${report}`);
  return ms - reported('rebalance.time.ms');
};

/** The whole operation, into a folder. Its verification is awaited, so that it disturbs no other measurement. */
const backUp = async (stack: TestStack): Promise<{ ms: number; peakMb: number }> => {
  let peakMb = 0;
  const sampling = setInterval(() => (peakMb = Math.max(peakMb, peakOfClientMb(stack))), 250);
  const ms = await operate(stack, CLUSTER, 'POST', `/clusters/${CLUSTER}/backups`, {}, LIMIT_MS).finally(() => clearInterval(sampling));
  if (peakMb === 0) throw new Error("The backup's client was not seen.");
  for (const { id } of (await provenBackups(stack, CLUSTER, 1)).items)
    await operate(stack, CLUSTER, 'DELETE', `/clusters/${CLUSTER}/backups`, { backup: id, confirm: CLUSTER });
  return { ms, peakMb };
};

const peakOfClientMb = ({ configuration: { home } }: TestStack): number => {
  const peaks = readdirSync('/proc')
    .filter(Number)
    .map((pid) => {
      try {
        const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
        const isClient =
          words[0]?.endsWith('/java') && words.includes('holdfast.Step') && words.includes('save') && words.some((word) => word.startsWith(home));
        return isClient ? Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) / 1024 : 0;
      } catch (error) {
        // The process has ended.
        if (['ENOENT', 'ESRCH'].includes(String((error as NodeJS.ErrnoException).code))) return 0;
        throw error;
      }
    });
  return Math.max(...peaks);
};
