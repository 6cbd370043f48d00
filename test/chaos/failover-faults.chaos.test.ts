// What else goes wrong while a synchronous cluster of PostgreSQL fails over. Needs root, to mount a small disk.
// HOLDFAST_TEST_FAULTS chooses a group: `servers` (default) or `machines`.
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { nextNodes, replicasOf, servingPrimaryOf, type ClusterNode, type ServiceSpec } from '@holdfast/domain';
import { PartRecord } from '../../services/cli/src/stack/processes.js';
import { eventually, type Answer } from '../support/api-client.js';
import { installMissing } from '../support/debian-packages.js';
import { holdsSoon } from '../support/holds-soon.js';
import { signalAll } from '../support/signal-all.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, serversSayWhatFactsSay, stepStarted } from '../support/truth.js';
import { localCrashes, localProviderOf, signalNode, type Crash } from './crashes.js';
import { FailoverRounds, PATIENCE_MS, type Round } from './failover-rounds.js';

const GROUP = process.env['HOLDFAST_TEST_FAULTS'] ?? 'servers';
const TEST_MS = 2 * PATIENCE_MS;
const HOUR_MS = 3_600_000;

let stack: TestStack;
let rounds: FailoverRounds;
let crash: ReturnType<typeof localCrashes>;

beforeAll(async () => {
  stack = await TestStack.start();
  crash = localCrashes(stack);
  rounds = await FailoverRounds.deploy(stack, 'faults', 'local', 'sync');
}, TEST_MS);
afterAll(() => stack?.stop(), 120_000);

/** No acknowledged write is lost, two nodes never take writes at once, and the cluster is whole afterwards. */
const survives = async (fault: Crash): Promise<Round> => {
  const round = await rounds.run(fault);
  expect(round.missingIds).toEqual([]);
  await serversSayWhatFactsSay(stack, rounds.name);
  return round;
};

/** The primary's machine dies, `meanwhile` happens, and a replica takes over all the same. */
const failsOver = async (meanwhile: (old: ClusterNode) => Promise<unknown>, before?: () => Promise<unknown>): Promise<void> => {
  const { failedOver } = await survives(async (old) => {
    await before?.();
    const reboot = await crash.machine(old);
    await meanwhile(old);
    return reboot;
  });
  expect(failedOver).toBe(true);
};

/** Returns the id of the failover that the watcher begins, once it has begun the step. */
const failoverReaches = async (step: string): Promise<string> => {
  const id = await eventually('a failover begins', PATIENCE_MS, async () => {
    const { busyWith } = await rounds.state();
    return busyWith?.kind === 'fail-over-cluster' ? busyWith.operationId : undefined;
  });
  await stepStarted(stack, id, step, PATIENCE_MS);
  return id;
};

const failovers = async (): Promise<string[]> => Object.values((await rounds.state()).operations).flatMap(({ id, kind }) => (kind === 'fail-over-cluster' ? [id] : []));
const requestFailover = (): Promise<Answer> => stack.api.post(`/clusters/${rounds.name}/fail-over`, { confirm: rounds.name });
const signalWorker = (signal: NodeJS.Signals): void => void process.kill(new PartRecord(stack.configuration.home, 'worker').read()?.pid ?? NaN, signal);
const folderOf = (nodeId: string): string => join(stack.configuration.machinesDirectory, 'machines', nodeId);

if (GROUP === 'servers') describe('a failover', () => {
  it('that is requested twice at once happens once', () => failsOver(async () => {
    const answers = await Promise.all([requestFailover(), requestFailover()]);
    expect(answers.map(({ status }) => status).sort()).toEqual([202, 409]);
  }, () => rounds.setAutoFailover(false)), TEST_MS);

  it('fails while all replicas are down, and begins by itself when they are back', async () => {
    let reboots: (() => Promise<unknown>)[] = [];
    await failsOver(async () => {
      const id = await eventually<string>('the request is accepted', PATIENCE_MS, async () => (await requestFailover()).body['operation']?.['id']);
      expect(await stack.ended(id, PATIENCE_MS)).toBe('failed');
      expect((await stack.api.get(`/operations/${id}`)).body).toMatchObject({ failedStep: 'preflight', problem: { code: 'no-replica-answers' } });
      await Promise.all(reboots.map((reboot) => reboot()));
    }, async () => {
      reboots = await Promise.all(replicasOf(await rounds.state()).map(crash.machine));
    });
  }, TEST_MS);

  it('succeeds when the server of the candidate dies while it is promoted', () => failsOver(async () => {
    const candidates = replicasOf(await rounds.state());
    const id = await failoverReaches('promote');
    await Promise.all(candidates.map(crash.process));
    await stack.succeeded(id);
  }), TEST_MS);

  it('keeps an old primary from serving that reboots half way', () => failsOver(async (old) => {
    await failoverReaches('promote');
    await localProviderOf(stack).reboot(old.id);
  }), TEST_MS);

  it('leaves one primary when a silent one answers again half way', async () => {
    await survives(async (old) => {
      const stopped = await signalNode(stack, old, 'SIGSTOP');
      const id = await failoverReaches('stop-primary').finally(() => signalAll(stopped, 'SIGCONT'));
      await stack.ended(id, PATIENCE_MS);
      return async () => undefined;
    });
  }, TEST_MS);
});

if (GROUP === 'machines') describe('a failover', () => {
  it('does not begin because the watcher was paused for 60 s', async () => {
    const before = await failovers();
    await survives(async () => {
      signalWorker('SIGSTOP');
      await delay(60_000);
      signalWorker('SIGCONT');
      // Time for a false alarm: a primary that does not answer is replaced after 10 s.
      return () => delay(12_000);
    });
    expect(await failovers()).toEqual(before);
  }, TEST_MS);

  it('succeeds between servers whose clocks are an hour apart', async () => {
    const cluster = await rounds.state();
    await installMissing({ faketime: 'faketime' });
    const library = execFileSync('faketime', ['now', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' }).trim();
    for (const node of replicasOf(cluster)) {
      const { spec } = JSON.parse(readFileSync(join(folderOf(node.id), 'services', 'postgresql', 'definition.json'), 'utf8')) as { spec: ServiceSpec };
      const machine = await localProviderOf(stack).get(node.id);
      await machine.ensureService({ ...spec, argv: ['env', `LD_PRELOAD=${library}`, 'FAKETIME=+1h', 'DONT_FAKE_MONOTONIC=1', ...spec.argv] });
      await holdsSoon(async () => {
        const { rows } = await onNode(stack, cluster, node, (client) => client.query<{ now: Date }>('select now()'));
        expect(Math.round((Number(rows[0]?.now) - Date.now()) / HOUR_MS)).toBe(1);
      });
    }
    await serversSayWhatFactsSay(stack, rounds.name);
    expect((await survives(crash.machine)).failedOver).toBe(true);
  }, TEST_MS);

  it('happens once, and not in a loop, when the disk of the primary is full', async () => {
    const nodeId = nextNodes('pg', await rounds.state(), 1)[0]?.nodeId ?? '';
    const disk = join(folderOf(nodeId), 'data');
    const resize = (size: string): unknown => execFileSync('mount', ['-o', `remount,size=${size}`, disk]);
    mkdirSync(disk, { recursive: true });
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=8g,mode=0755', 'holdfast-test', disk]);
    try {
      await stack.succeeded(await stack.api.accepted('POST', `/clusters/${rounds.name}/nodes`, {}));
      const name = (await rounds.state()).nodes.find(({ id }) => id === nodeId)?.name;
      await stack.succeeded(await stack.api.accepted('POST', `/clusters/${rounds.name}/nodes/${name}/promote`, { confirm: name }));
      const before = await failovers();
      const { failedOver } = await survives(async (old) => {
        const cluster = await rounds.state();
        const { blocks, bfree, bsize } = statfsSync(disk);
        // Less than a file of log is left, and the server needs more than all that it has.
        resize(String((blocks - bfree) * bsize + 4 * 1024 ** 2));
        await expect(onNode(stack, cluster, old, (client) => client.query(`select pg_logical_emit_message(false, '', ''), pg_switch_wal() from generate_series(1, 40)`))).rejects.toThrow();
        await eventually('a replica takes over', PATIENCE_MS, async () => servingPrimaryOf(await rounds.state()).id !== old.id || undefined);
        return async () => resize('8g');
      });
      expect(failedOver).toBe(true);
      const { operations } = await rounds.state();
      expect((await failovers()).filter((id) => !before.includes(id) && operations[id]?.outcome === 'succeeded')).toHaveLength(1);
    } finally {
      execFileSync('umount', ['-l', disk]);
    }
  }, TEST_MS);
});
