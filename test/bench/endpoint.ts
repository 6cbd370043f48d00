import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CLUSTER_FOLD, clusterStream, type ExistingCluster, servingPrimaryOf } from '@holdfast/domain';
import { findSoftware } from '@holdfast/engines/programs';
import { argumentsOf, processIds, readProc } from '../../infra/src/processes/index.js';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import type { Login } from '../support/foreign-server.js';
import { freePort } from '../support/free-ports.js';
import { holdsSoon } from '../support/holds-soon.js';
import { type Benchmark, using } from './benchmark.js';
import { type Figure, median, paired } from './figures.js';
import { withStack } from './real-cluster.js';

const RATIO_MIN = 0.9;
const NAME = 'proxied';
const SELECTS = ['--select-only', '--no-vacuum', '--client=8', '--jobs=2', '--time=3'];

type Address = Pick<Login, 'host' | 'port'>;

/** An HAProxy that only passes bytes on. */
const withBareProxy = async <R>(programs: string, server: Address, work: (proxy: Address, pid: number) => Promise<R>): Promise<R> => {
  const proxy = { host: '127.0.0.1', port: await freePort() };
  const config = `global\n nbthread 1\nlisten bare\n mode tcp\n timeout connect 2s\n timeout client 1h\n timeout server 1h
 bind ${proxy.host}:${proxy.port}\n server node ${server.host}:${server.port}\n`;
  const start = async (): Promise<ReturnType<typeof spawn>> =>
    spawn('bash', ['-c', 'exec "$0" -db -f <(echo "$1")', join(programs, 'haproxy'), config], { stdio: ['ignore', 'ignore', 'inherit'] });
  return using(
    start,
    async (child) => child.kill() && once(child, 'exit'),
    (child) => work(proxy, Number(child.pid)),
  );
};

/** The processes of the cluster's machines that run this program. */
const processesOf = (clusterId: string, program: string): number[] =>
  processIds().filter((pid) => readProc(pid, 'comm').trim() === program && argumentsOf(pid).some((word) => word.includes(clusterId)));

/** Children that the processes start afterwards inherit the core. */
const pin = (pids: readonly number[], core: number): Promise<unknown> =>
  Promise.all(pids.map((pid) => promisify(execFile)('taskset', ['--all-tasks', '--cpu-list', '--pid', String(core), String(pid)])));

const figuresOf = (where: string, [direct = [], ours = [], bare = []]: readonly number[][]): Figure[] => {
  const common = { bench: 'endpoint', unit: 'tps' } as const;
  const what = `pgbench -S through the endpoint, ${where}; raw: a bare HAProxy`;
  return [
    paired({ ...common, what, goal: `ratio ≥ ${RATIO_MIN}` }, ours, bare, (ratio) => ratio >= RATIO_MIN),
    { ...common, what: `pgbench -S at the node itself, ${where}`, ours: median(direct), runs: direct.length, samples: { ours: direct } },
  ];
};

export const endpoint: Benchmark = {
  name: 'endpoint',
  measures: '`pgbench -S` with 8 clients through the read-write address, against a bare HAProxy; then with a core for the proxy alone.',
  run: ({ runs = 5, say }) =>
    withStack(async (stack) => {
      await stack.deploy(NAME, { engine: 'postgresql', version: undefined, mode: 'single', nodes: 1 });
      const cluster = (await stack.store.readState(clusterStream(clusterIdFor(NAME, 1)), CLUSTER_FOLD))?.state as ExistingCluster;
      const { user, password, readWrite } = (await stack.api.get(`/clusters/${NAME}/credentials`)).body as unknown as Login & { readWrite: Address };
      const node = { host: String(servingPrimaryOf(cluster).address), port: Number(servingPrimaryOf(cluster).port) };
      const { binDirectory } = await findSoftware('postgresql', cluster.version, stack.configuration.tools);
      const pgbench = async ({ host, port }: Address, options: readonly string[], cores = `0-${availableParallelism() - 1}`): Promise<number> => {
        const env = { PATH: process.env['PATH'], PGHOST: host, PGPORT: String(port), PGUSER: user, PGPASSWORD: password, PGDATABASE: 'app' };
        const { stdout } = await promisify(execFile)('taskset', ['--cpu-list', cores, join(binDirectory, 'pgbench'), ...options], { env });
        return Number(/tps = ([\d.]+)/.exec(stdout)?.[1]);
      };
      const inTurns = async (addresses: readonly Address[], cores?: string): Promise<number[][]> => {
        const rates = addresses.map((): number[] => []);
        for (let run = 0; run < runs; run += 1) {
          for (const [at, address] of addresses.entries()) rates[at]?.push(await pgbench(address, SELECTS, cores));
          say(`${rates.map((each) => each[run]?.toFixed(0)).join(', ')} transactions/s`);
        }
        return rates;
      };
      await pgbench(node, ['--initialize', '--scale=5']);
      const programs = (await findSoftware('haproxy', 'any', stack.configuration.tools)).binDirectory;
      return withBareProxy(programs, node, async (proxy, pid) => {
        await holdsSoon(async () => void (await pgbench(proxy, ['--select-only', '--transactions=1000'])));
        say('all share the cores: the node, the endpoint, a bare HAProxy');
        const shared = await inTurns([node, readWrite, proxy]);
        say('server and clients on one core, the proxies on another');
        await Promise.all([pin(processesOf(cluster.id, 'postgres'), 0), pin([pid, ...processesOf(cluster.id, 'haproxy')], 1)]);
        return [...figuresOf('on shared cores', shared), ...figuresOf('with a core for the proxy', await inTurns([node, readWrite, proxy], '0'))];
      });
    }),
};
