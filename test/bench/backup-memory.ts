// The control plane's peak memory while it moves data, at two sizes.
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { clusterStream, foldCluster, LOGINS, secretReference, servingPrimaryOf, type ClusterEvent, type ExistingCluster } from '@holdfast/domain';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import { Stack } from '../../services/cli/src/stack/stack.js';
import { eventually } from '../support/api-client.js';
import { backupsOf, provenBackups } from '../support/backups.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { onServer } from '../support/servers/postgresql-asker.js';
import type { TestStack } from '../support/test-stack.js';
import { columnsOf, describeRound } from './backup-scene.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { paired, timed, type Figure } from './figures.js';
import { createOrders, GROWTH, growOrders, smallMegabytes } from './orders.js';
import { withStack } from './real-cluster.js';

const CLUSTER = 'orders';
const LIMIT_MS = 3_600_000;
/** Garbage is collected at other moments in each run. */
const SAME_RATIO_MAX = 1.1;
const PHASES = ['backup', 'verification', 'restore', "replica's copy"] as const;

export type Usage = Record<'ms' | 'apiMb' | 'workerMb' | 'backgroundMb' | 'totalMb', number>;
type Round = Record<(typeof PHASES)[number], Usage>;

export const backupMemory: Benchmark = {
  name: 'backup-memory',
  measures: "The control plane's peak memory during a backup, a restore and a replica's copy of HOLDFAST_BENCH_MB (default 5120), against a tenth of it.",
  run: async (context) => {
    const megabytes = smallMegabytes();
    const [small, large]: [Round[], Round[]] = [[], []];
    for (let run = 0; run < (context.runs ?? 1); run += 1) {
      small.push(await measureAnew(megabytes, false, context));
      large.push(await measureAnew(megabytes, true, context));
    }
    return PHASES.flatMap((phase) => {
      const [atSmall, atLarge] = [columnsOf(small.map((round) => round[phase])), columnsOf(large.map((round) => round[phase]))];
      const compare = (what: string, key: keyof Usage, max: number): Figure => {
        const figure = { bench: 'backup-memory', what: `${phase} of ${GROWTH * megabytes} MB: ${what}; raw: of ${megabytes} MB`, goal: `ratio ≤ ${max}` };
        return paired({ ...figure, unit: key === 'ms' ? 'ms' : 'MB' }, atLarge(key), atSmall(key), (ratio) => ratio <= max);
      };
      return [compare('time', 'ms', GROWTH), compare('peak memory of API, worker and background process', 'totalMb', SAME_RATIO_MAX)];
    });
  },
};

/** On a new installation, so that neither size inherits the other's heap. */
const measureAnew = (megabytes: number, isGrown: boolean, { say }: BenchContext): Promise<Round> =>
  using(
    startS3,
    (s3) => s3.stop(),
    (s3) =>
      withStack(async (stack) => {
        await stack.deploy(CLUSTER, { nodes: 1, mode: 'single' });
        const id = clusterIdFor(CLUSTER, 1);
        const cluster = foldCluster((await stack.store.readStream(clusterStream(id))) as unknown as ClusterEvent[]) as ExistingCluster;
        const superuser = { ...LOGINS.superuser, password: await stack.secrets.get(secretReference(id, 'superuser')) };
        await onServer({ node: servingPrimaryOf(cluster), members: [], superuser }, async (client) => {
          await createOrders(client, megabytes);
          if (isGrown) await growOrders(client);
        });
        const round = await measure(stack, s3);
        for (const phase of PHASES) say(`${phase} of ${isGrown ? GROWTH * megabytes : megabytes} MB: ${describeRound(round[phase])}`);
        return round;
      }),
  );

/** Holdfast takes and verifies a repository's first backup by itself. */
const measure = async (stack: TestStack, { location, login }: S3Server): Promise<Round> => {
  const during = await watcherOf(stack);
  const operate = async (path: string, body: object): Promise<void> =>
    stack.succeeded(await stack.api.accepted('POST', `/clusters/${CLUSTER}/${path}`, body), LIMIT_MS);
  let backupId: string | undefined;
  const backup = await during(async () => {
    const { status, body } = await stack.api.request('PUT', `/clusters/${CLUSTER}/backup-repository`, { ...location, login });
    if (status >= 300) throw new Error(`The repository was refused: ${JSON.stringify(body)}`);
    backupId = await eventually('the first backup is stored', LIMIT_MS, async () => (await delay(250), (await backupsOf(stack, CLUSTER)).items[0]?.id));
  });
  const verification = await during(() => provenBackups(stack, CLUSTER, 1));
  const restore = await during(() => operate('restores', { name: 'restored', backup: backupId, nodes: 1, noBackups: true }));
  const copy = await during(() => operate('nodes', {}));
  return { backup, verification, restore, "replica's copy": copy };
};

export const watcherOf = async ({ env }: TestStack): Promise<(work: () => Promise<unknown>) => Promise<Usage>> => {
  const parts = await new Stack(env, REPOSITORY_ROOT).status();
  const [api, worker] = ['api', 'worker'].map((part) => parts.find(({ name }) => name === part)?.pid);
  const children = readFileSync(`/proc/${worker}/task/${worker}/children`, 'utf8').trim().split(' ');
  const background = children.find((pid) => readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('background-main.js'));
  const peakMb = (pid: unknown): number => Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${String(pid)}/status`, 'utf8'))?.[1]) / 1024;
  return async (work) => {
    // Resets the peak: see proc_pid_clear_refs(5).
    for (const pid of [api, worker, background]) writeFileSync(`/proc/${pid}/clear_refs`, '5');
    const ms = await timed(work);
    const [apiMb, workerMb, backgroundMb] = [peakMb(api), peakMb(worker), peakMb(background)];
    return { ms, apiMb, workerMb, backgroundMb, totalMb: apiMb + workerMb + backgroundMb };
  };
};
