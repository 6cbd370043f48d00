import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CLUSTER_FOLD, clusterStream, type ExistingCluster, servingPrimaryOf } from '@holdfast/domain';
import { findSoftware } from '@holdfast/engines/programs';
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

export const endpoint: Benchmark = {
  name: 'endpoint',
  measures: '`pgbench -S` with 8 clients through the read-write address, and through a bare HAProxy, against the node itself. All share the cores.',
  run: ({ runs = 5, say }) =>
    withStack(async (stack) => {
      await stack.deploy(NAME, { engine: 'postgresql', version: undefined, mode: 'single', nodes: 1 });
      const cluster = (await stack.store.readState(clusterStream(clusterIdFor(NAME, 1)), CLUSTER_FOLD))?.state as ExistingCluster;
      const { user, password, readWrite } = (await stack.api.get(`/clusters/${NAME}/credentials`)).body as unknown as Login & { readWrite: Address };
      const node = { host: String(servingPrimaryOf(cluster).address), port: Number(servingPrimaryOf(cluster).port) };
      const { binDirectory } = await findSoftware('postgresql', cluster.version, stack.configuration.tools);
      const pgbench = async ({ host, port }: Address, options: readonly string[]): Promise<number> => {
        const env = { PGHOST: host, PGPORT: String(port), PGUSER: user, PGPASSWORD: password, PGDATABASE: 'app' };
        return Number(/tps = ([\d.]+)/.exec((await promisify(execFile)(join(binDirectory, 'pgbench'), options, { env })).stdout)?.[1]);
      };
      await pgbench(node, ['--initialize', '--scale=5']);
      const programs = (await findSoftware('haproxy', 'any', stack.configuration.tools)).binDirectory;
      return withBareProxy(programs, node, async (proxy) => {
        await holdsSoon(async () => void (await pgbench(proxy, ['--select-only', '--transactions=1000'])));
        const [direct, ours, bare] = [[] as number[], [] as number[], [] as number[]];
        for (let run = 0; run < runs; run += 1) {
          for (const [rates, address] of [
            [ours, readWrite],
            [direct, node],
            [bare, proxy],
          ] as const)
            rates.push(await pgbench(address, SELECTS));
          say(`endpoint ${ours[run]?.toFixed(0)}, node ${direct[run]?.toFixed(0)}, bare HAProxy ${bare[run]?.toFixed(0)} transactions/s`);
        }
        const figure = (what: string, rates: readonly number[]): Figure =>
          paired(
            { bench: 'endpoint', what: `pgbench -S through ${what}; raw: the node`, unit: 'tps', goal: `ratio ≥ ${RATIO_MIN}` },
            rates,
            direct,
            (ratio) => ratio >= RATIO_MIN,
          );
        return [figure('the endpoint', ours), figure('a bare HAProxy', bare)];
      });
    }),
};
