// Gives 1,000 rows of a large table back while a client writes to it.
import { setTimeout as delay } from 'node:timers/promises';
import pg from 'pg';
import { eventually } from '../support/api-client.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import type { TestStack } from '../support/test-stack.js';
import { watcherOf } from './backup-memory.js';
import { columnsOf, megabytesFrom } from './backup-scene.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, paired, timed } from './figures.js';
import { GROWTH } from './orders.js';
import { operate, withStack } from './real-cluster.js';

const CLUSTER = 'rows';
const LOST_ROWS = 1_000;
/** Rows of about 250 bytes. */
const ROWS_PER_MB = 4096;
const LIMIT_MS = 3 * 3_600_000;
const WRITE_MS_MAX = 1_000;
/** Garbage is collected at other moments in each run. */
const SAME_RATIO_MAX = 1.1;

type Round = Record<'oursMs' | 'rawMs' | 'memoryMb' | 'slowestWriteMs', number>;

export const rows: Benchmark = {
  name: 'rows',
  measures: 'giving back 1,000 rows of a PostgreSQL table of HOLDFAST_BENCH_MB (default 1024) and of ten times that, against a restore and two scans.',
  run: async (context) => {
    const megabytes = megabytesFrom('HOLDFAST_BENCH_MB', 1024);
    const rounds: [Round[], Round[]] = [[], []];
    for (let turn = 0; turn < (context.runs ?? 1); turn += 1) {
      for (const [at, size] of [megabytes, GROWTH * megabytes].entries()) rounds[at]?.push(await withStack((stack) => measure(stack, size, context)));
    }
    const [small, large] = [columnsOf(rounds[0]), columnsOf(rounds[1])];
    const slowest = [...small('slowestWriteMs'), ...large('slowestWriteMs')];
    const time = {
      bench: 'rows',
      what: `${megabytes} MB: compare and restore; raw: a restore to that time, and two scans that read every value`,
      unit: 'ms',
    } as const;
    const memory = { bench: 'rows', what: `peak memory of the API and the worker at ${GROWTH * megabytes} MB; raw: at a tenth`, unit: 'MB' } as const;
    return [
      paired({ ...time, goal: 'ratio ≤ 1' }, small('oursMs'), small('rawMs'), (ratio) => ratio <= 1),
      paired({ ...memory, goal: `ratio ≤ ${SAME_RATIO_MAX}` }, large('memoryMb'), small('memoryMb'), (ratio) => ratio <= SAME_RATIO_MAX),
      {
        ...{ bench: 'rows', what: 'the slowest write to the table meanwhile, of all runs', unit: 'ms', goal: `≤ ${WRITE_MS_MAX}`, runs: slowest.length },
        ...{ ours: Math.max(...slowest), met: Math.max(...slowest) <= WRITE_MS_MAX, samples: { ours: slowest } },
      },
    ];
  },
};

const measure = async (stack: TestStack, megabytes: number, { say }: BenchContext): Promise<Round> => {
  await stack.deploy(CLUSTER, { mode: 'single', nodes: 1, supportLevel: 2 });
  const client = new pg.Client(clientUrl((await stack.api.get(`/clusters/${CLUSTER}/credentials`)).body));
  const open = (): Promise<unknown> => client.connect();
  return using(
    open,
    () => client.end(),
    async () => {
      const count = megabytes * ROWS_PER_MB;
      const at = await loseRows(stack, client, count);
      const post = (path: string, body: object): Promise<number> => operate(stack, CLUSTER, 'POST', `/clusters/${CLUSTER}/${path}`, body, LIMIT_MS);
      const [during, over] = [await watcherOf(stack), new AbortController()];
      const writing = slowestWrite(client, over.signal);
      const { ms: oursMs, totalMb: memoryMb } = await during(async () => {
        await post('rows/compare', { tables: ['orders'], at });
        await post('rows/restore', {});
      }).finally(() => over.abort());
      const slowestWriteMs = await writing;
      const found = (await client.query<{ n: string }>('select count(*) as n from orders where id > 0')).rows[0]?.n;
      if (Number(found) !== count) throw new Error(`The table has ${found} of its ${count} rows.`);

      await post('backups/end-inspection', {});
      const scan = (): Promise<number> => timed(() => client.query('set max_parallel_workers_per_gather = 0; select sum(length(orders::text)) from orders'));
      const scanMs = median([await scan(), await scan(), await scan()]);
      const body = { name: 'restored', at, nodes: 1, noBackups: true };
      const restoreMs = await timed(async () => stack.succeeded(await stack.api.accepted('POST', `/clusters/${CLUSTER}/restores`, body), LIMIT_MS));
      say(`${megabytes} MB: ours ${oursMs.toFixed(0)} ms, a restore ${restoreMs.toFixed(0)} ms, a scan ${scanMs.toFixed(0)} ms`);
      return { oursMs, rawMs: restoreMs + 2 * scanMs, memoryMb, slowestWriteMs };
    },
  );
};

/** Fills and backs up the table, and deletes rows from all over it. Returns a restorable time before that. */
const loseRows = async (stack: TestStack, client: pg.Client, count: number): Promise<string> => {
  await client.query(`create table orders as select n::bigint as id, clock_timestamp() as at, encode(sha512(float8send(random())), 'hex') as token,
    'Order ' || n || ' was paid by card, packed, and handed to the carrier in time.' as note from generate_series(1, ${count}) n`);
  for (const sql of ['alter table orders add primary key (id)', 'vacuum (freeze, analyze) orders']) await client.query(sql);
  await run(stack, `backups configure ${CLUSTER} local`);
  await run(stack, `backups schedule ${CLUSTER} local --every 1d --at ${new Date(Date.now() - 3_600_000).toISOString().slice(11, 16)}`);
  await eventually('the backup is verified', LIMIT_MS, async () => (await delay(1_000), (await backupsOf(stack, CLUSTER)).items[0]?.proof));
  await provenBackups(stack, CLUSTER, 1);
  const at = new Date().toISOString();
  await client.query(`delete from orders where id in (select n * ${Math.floor(count / LOST_ROWS)} from generate_series(1, ${LOST_ROWS}) n)`);
  await eventually(
    'the log is archived',
    LIMIT_MS,
    async () => (await delay(1_000), String((await backupsOf(stack, CLUSTER)).restorable.at(-1)?.to) > at || undefined),
  );
  return at;
};

const slowestWrite = async (client: pg.Client, over: AbortSignal): Promise<number> => {
  let slowestMs = 0;
  for (let id = -1; !over.aborted; id -= 1) {
    slowestMs = Math.max(slowestMs, await timed(() => client.query(`insert into orders (id) values (${id})`)));
    await delay(20);
  }
  return slowestMs;
};
