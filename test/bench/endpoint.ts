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
import { type Figure, paired } from './figures.js';
import { withStack } from './real-cluster.js';

const RATIO_MIN = 0.9;
const NAME = 'proxied';
const SELECTS = ['--select-only', '--no-vacuum', '--client=8', '--jobs=2', '--time=3'];

type Address = Pick<Login, 'host' | 'port'>;

/** An HAProxy that only passes bytes on. */
const withBareProxy = async <R>(programs: string, server: Address, work: (proxy: Address) => Promise<R>): Promise<R> => {
  const proxy = { host: '127.0.0.1', port: await freePort() };
  const config = `global\n nbthread 1\nlisten bare\n mode tcp\n timeout connect 2s\n timeout client 1h\n timeout server 1h
 bind ${proxy.host}:${proxy.port}\n server node ${server.host}:${server.port}\n`;
  const start = async (): Promise<ReturnType<typeof spawn>> =>
    spawn('bash', ['-c', 'exec "$0" -db -f <(echo "$1")', join(programs, 'haproxy'), config], { stdio: ['ignore', 'ignore', 'inherit'] });
  return using(
    start,
    async (child) => child.kill() && once(child, 'exit'),
    () => work(proxy),
  );
};

/** The processes of the cluster's machines that run this program. */
const processesOf = (clusterId: string, program: string): number[] =>
  processIds().filter((pid) => readProc(pid, 'comm').trim() === program && argumentsOf(pid).some((word) => word.includes(clusterId)));

/** Children that the processes start afterwards inherit the core. */
const pin = (pids: readonly number[], core: number): Promise<unknown> =>
  Promise.all(pids.map((pid) => promisify(execFile)('taskset', ['--all-tasks', '--cpu-list', '--pid', String(core), String(pid)])));

const figureOf = (what: string, rates: readonly number[], direct: readonly number[]): Figure =>
  paired(
    { bench: 'endpoint', what: `pgbench -S through ${what}; raw: the node`, unit: 'tps', goal: `ratio ≥ ${RATIO_MIN}` },
    rates,
    direct,
    (ratio) => ratio >= RATIO_MIN,
  );

export const endpoint: Benchmark = {
  name: 'endpoint',
  measures:
    '`pgbench -S` with 8 clients through the read-write address, and through a bare HAProxy, against the node itself; then with a core for the proxy alone.',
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
      const [direct = [], ours = [], bare = []] = await withBareProxy(programs, node, async (proxy) => {
        await holdsSoon(async () => void (await pgbench(proxy, ['--select-only', '--transactions=1000'])));
        say('all share the cores: the node, the endpoint, a bare HAProxy');
        return inTurns([node, readWrite, proxy]);
      });
      say('server and clients on one core, the proxy on another: the node, the endpoint');
      await Promise.all([pin(processesOf(cluster.id, 'postgres'), 0), pin(processesOf(cluster.id, 'haproxy'), 1)]);
      const [alone = [], beside = []] = await inTurns([node, readWrite], '0');
      return [figureOf('the endpoint', ours, direct), figureOf('a bare HAProxy', bare, direct), figureOf('the endpoint on its own core', beside, alone)];
    }),
};
