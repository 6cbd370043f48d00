// The worker's second process hangs, dies and loses its worker. The tests build on each other.
import { readdirSync, readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { operationStream, primaryOf, type ClusterNode } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { loseMachine } from '../support/lose-machine.js';
import { ServiceProcess } from '../support/service-process.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const NAME = 'background';
const PATIENCE_MS = 120_000;
const LIMIT_MS = 300_000;

let stack: TestStack;
let worker: ServiceProcess;

/** Empty for a process that has ended, even if nobody has reaped it. */
const commandOf = (pid: unknown): string => {
  try {
    return readFileSync(`/proc/${String(pid)}/cmdline`, 'utf8');
  } catch {
    return '';
  }
};
const backgroundPid = (): Promise<number> =>
  eventually('the background process runs', PATIENCE_MS, async () => {
    const children = readFileSync(`/proc/${worker.pid}/task/${worker.pid}/children`, 'utf8').split(' ').map(Number);
    return children.find((pid) => commandOf(pid).includes('background-main.js'));
  });
const alertsCheckSays = (text: string): Promise<{ status: number }> =>
  eventually(`the check of alerts says "${text}"`, PATIENCE_MS, async () => {
    const readiness = await worker.readiness();
    return readiness.parts?.some(({ name, detail }) => name === 'alerts' && detail.includes(text)) ? readiness : undefined;
  });
const primary = async (): Promise<ClusterNode> => primaryOf(await readCluster(stack, NAME)) as ClusterNode;
const journalOf = async (operation: string): Promise<string[]> => (await stack.store.readStream(operationStream(operation))).map(({ type }) => type);

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.stopPart('worker');
  worker = await (await ServiceProcess.start('worker', stack.env)).ready();
  await stack.deploy(NAME, { nodes: 2, replication: 'sync' });
}, LIMIT_MS);
afterAll(async () => {
  await ServiceProcess.killAll();
  await stack.stop();
}, LIMIT_MS);

it(
  'runs all its threads at a lower priority than the watcher',
  async () => {
    await alertsCheckSays('No evaluation has failed');
    const threads = readdirSync(`/proc/${await backgroundPid()}/task`);
    expect(new Set(threads.map((id) => getPriority(Number(id))))).toEqual(new Set([Math.min(19, getPriority(worker.pid) + 10)]));
  },
  LIMIT_MS,
);

it(
  'a failover completes while it is frozen, and the worker reports that but stays ready',
  async () => {
    await alertsCheckSays('No evaluation has failed');
    const [frozen, lost] = [await backgroundPid(), await primary()];
    process.kill(frozen, 'SIGSTOP');
    try {
      await loseMachine(stack, lost, 'local');
      await eventually('another node is the primary', PATIENCE_MS, async () => (await primary()).id !== lost.id || undefined);
      expect((await alertsCheckSays('is not responding')).status).toBe(200);
    } finally {
      process.kill(frozen, 'SIGKILL');
    }
  },
  LIMIT_MS,
);

it(
  'is restarted after a kill, and knows the clusters that the worker watches',
  async () => {
    await worker.says('background process has exited; restarting it');
    await alertsCheckSays('No evaluation has failed');
    const path = `/v1/clusters/${NAME}/nodes/${(await primary()).name}/logs`;
    const log = await eventually('the log can be read', PATIENCE_MS, async () => {
      const response = await fetch(`${stack.api.url}${path}`, { headers: { authorization: `Bearer ${stack.api.token}` } });
      return response.ok ? response.text() : undefined;
    });
    expect(log).toContain('database system');
  },
  LIMIT_MS,
);

it(
  'takes the backups, and one that loses it is taken by the next',
  async () => {
    await eventually('the cluster is free', PATIENCE_MS, async () => (await readCluster(stack, NAME)).busyWith === undefined || undefined);
    const frozen = await backgroundPid();
    process.kill(frozen, 'SIGSTOP');
    await stack.api.request('PUT', `/clusters/${NAME}/backup-repository`, { kind: 'local' });
    const operation = await stack.api.accepted('POST', `/clusters/${NAME}/backups`, {});
    await eventually('a step has begun', PATIENCE_MS, async () => (await journalOf(operation)).includes('StepStarted') || undefined);
    await delay(3_000);
    expect(await journalOf(operation)).not.toContain('StepCompleted');
    process.kill(frozen, 'SIGKILL');
    await stack.succeeded(operation);
  },
  LIMIT_MS,
);

it(
  'does not outlive a worker that is killed',
  async () => {
    const pid = await backgroundPid();
    await worker.end('SIGKILL');
    await eventually('it has exited', PATIENCE_MS, async () => commandOf(pid) === '' || undefined);
    expect(commandOf(pid)).toBe('');
  },
  LIMIT_MS,
);
