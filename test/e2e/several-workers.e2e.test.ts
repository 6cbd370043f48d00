// An installation as a team runs it: a Temporal with TLS, keys and a namespace, workers of two builds, probes, and signals. The tests build on each other.
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { operationStream, primaryOf, replicasOf, type ClusterNode } from '@holdfast/domain';
import { readConfiguration } from '@holdfast/infra/configuration';
import { connectTemporal, type TemporalClient } from '@holdfast/infra/temporal';
import { workflowIdOf } from '@holdfast/workflows/contracts';
import { buildIdOf } from '../../services/worker/src/main/operations/versions.js';
import { eventually } from '../support/api-client.js';
import { loseMachine } from '../support/lose-machine.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { NAMESPACE, SecuredTemporal } from '../support/secured-temporal.js';
import { ServiceProcess, writeOtherBuild } from '../support/service-process.js';
import { startRelay } from '../support/tcp-relay.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster } from '../support/truth.js';

const NAME = 'several-workers';
const PATIENCE_MS = 120_000;
const LIMIT_MS = 400_000;
const BECAME_CURRENT = 'New operations now run on the build of this worker.';
const GAVE_UP = 'The shutdown grace period has expired.';

const folder = mkdtempSync(join(tmpdir(), 'holdfast-builds-'));
const [otherBuild, otherHome] = [join(folder, 'build'), join(folder, 'home')];
let builds: { old: string; new: string };
let temporal: SecuredTemporal;
let stack: TestStack;
let client: TemporalClient;
let frozen: number | undefined;

const startWorker = async (env: NodeJS.ProcessEnv = {}, build?: string): Promise<ServiceProcess> => (await ServiceProcess.start('worker', { ...stack.env, ...env }, build)).ready();
const primary = async (): Promise<ClusterNode> => primaryOf(await readCluster(stack, NAME)) as ClusterNode;
const pidOnPrimary = async (query: string): Promise<number | undefined> =>
  onNode(stack, await readCluster(stack, NAME), await primary(), async (server) => (await server.query<{ pid: number }>(query)).rows[0]?.pid);
const journalOf = async (operation: string): Promise<string[]> => (await stack.store.readStream(operationStream(operation))).map(({ type }) => type);

/** Begins an add-node whose copy waits for a checkpoint until `release`. */
const holdAddition = async (): Promise<string> => {
  frozen = await pidOnPrimary(`select pid from pg_stat_activity where backend_type = 'checkpointer'`);
  process.kill(frozen ?? NaN, 'SIGSTOP');
  const operation = await stack.api.accepted('POST', `/clusters/${NAME}/nodes`, {});
  await eventually('the copy has begun', PATIENCE_MS, () => pidOnPrimary('select pid from pg_stat_progress_basebackup'));
  return operation;
};
const release = (): void => {
  if (frozen !== undefined) process.kill(frozen, 'SIGCONT');
  frozen = undefined;
};
const promote = async (): Promise<string> => {
  const [{ name }] = replicasOf(await readCluster(stack, NAME)) as [ClusterNode];
  const operation = await stack.api.accepted('POST', `/clusters/${NAME}/nodes/${name}/promote`, { confirm: name });
  await stack.succeeded(operation);
  return operation;
};

/** The builds that ran the newest workflow of the operation, and how many of its tasks they failed. */
const runOf = async (operation: string): Promise<{ builds: unknown[]; failedTasks: number }> => {
  const events = (await client.workflow.getHandle(workflowIdOf(operation)).fetchHistory()).events ?? [];
  const completed = events.flatMap((event) => event.workflowTaskCompletedEventAttributes ?? []);
  return { builds: [...new Set(completed.map((task) => task.deploymentVersion?.buildId))], failedTasks: events.filter((event) => event.workflowTaskFailedEventAttributes != null).length };
};
const metricsAt = async (url: string, headers = {}): Promise<string> => (await fetch(`${url}/metrics`, { headers })).text();

beforeAll(async () => {
  temporal = await SecuredTemporal.start();
  stack = await TestStack.start({ ...temporal.env, HOLDFAST_WORKER_VERSIONING: 'yes', HOLDFAST_SHUTDOWN_GRACE_SECONDS: '6' });
  client = connectTemporal({ ...stack.configuration.temporal, dataConverter: {} });
  writeOtherBuild(otherBuild);
  cpSync(join(stack.configuration.home, 'keys'), join(otherHome, 'keys'), { recursive: true });
  builds = { old: buildIdOf(REPOSITORY_ROOT), new: buildIdOf(otherBuild) };
  await stack.deploy(NAME, { nodes: 2, replication: 'sync' });
}, LIMIT_MS);
afterAll(async () => {
  release();
  await ServiceProcess.killAll();
  await client.connection.close();
  await stack.stop();
  await temporal.remove();
  rmSync(folder, { recursive: true, force: true });
}, LIMIT_MS);

describe('monitoring', () => {
  it('status names the addresses of worker and projector, whose metrics name no cluster', async () => {
    const { parts } = JSON.parse((await stack.cli('status', '--json')).stdout) as { parts: { name: string; address: string }[] };
    const [worker = '', projector = ''] = ['worker', 'projector'].map((name) => parts.find((part) => part.name === name)?.address);
    for (const url of [worker, projector]) {
      expect(await Promise.all(['healthz', 'other'].map(async (path) => (await fetch(`${url}/${path}`)).status))).toEqual([200, 404]);
      expect(await metricsAt(url)).not.toContain(NAME);
    }
    const metrics = await metricsAt(worker);
    expect(metrics).toMatch(/^temporal_activity_execution_latency_seconds_count\{/m);
    expect(metrics).toMatch(/^holdfast_watcher_clusters 1$/m);
    await eventually('a probe is counted', PATIENCE_MS, async () => /^holdfast_watcher_probe_duration_seconds_count\{condition="healthy"\} [1-9]/m.exec(await metricsAt(worker)) ?? undefined);
    await eventually('the projector has no lag', PATIENCE_MS, async () => (await metricsAt(projector)).includes('holdfast_projector_lag_seconds{read_model="audit"} 0\n') || undefined);
  }, LIMIT_MS);

  it.each<[string, () => NodeJS.ProcessEnv, string]>([
    ['certificate', () => ({ TEMPORAL_TLS_SERVER_CA_CERT_PATH: temporal.file('other-authority.crt') }), 'has a certificate from an untrusted CA; set'],
    ['API key', () => ({ TEMPORAL_API_KEY: 'key-that-is-wrong' }), `refuses the API key for namespace ${NAMESPACE}; check`],
    ['namespace', () => ({ TEMPORAL_NAMESPACE: 'absent' }), 'has no namespace absent; run'],
  ])('a wrong %s shows in the log, in /readyz, in doctor and in up', async (_, wrong, sentence) => {
    const worker = await ServiceProcess.start('worker', { ...stack.env, ...wrong(), HOLDFAST_HOME: otherHome, HOLDFAST_EVENT_STORE_URL: stack.configuration.eventStoreUrl });
    await worker.says(sentence);
    await eventually('/readyz says it', PATIENCE_MS, async () => JSON.stringify(await worker.readiness()).includes(sentence) || undefined);
    expect((await worker.readiness()).status).toBe(503);
    expect(await worker.end('SIGTERM')).toBe(0);
    const [doctor, up] = [await stack.cliWith(wrong(), 'doctor', '--json'), await stack.cliWith(wrong(), 'up', '--json')];
    for (const result of [doctor, up]) expect(result.stdout).toContain(sentence);
    expect([doctor.exitCode, up.exitCode]).not.toContain(0);
    expect(`${worker.log}${doctor.stdout}${up.stdout}`).not.toMatch(/key-that|key-of|PRIVATE KEY/);
  }, LIMIT_MS);
});

describe('workers', () => {
  let old: ServiceProcess;
  let next: ServiceProcess;

  it('at SIGTERM one turns unready, hands its cluster over and exits, and another completes its operation', async () => {
    const first = await startWorker({ HOLDFAST_SHUTDOWN_GRACE_SECONDS: '16' });
    await stack.stopPart('worker');
    const operation = await holdAddition();
    await eventually('the first watches', PATIENCE_MS, async () => (await metricsAt(first.url)).includes('holdfast_watcher_clusters 1\n') || undefined);
    old = await startWorker();
    const exit = first.end('SIGTERM');
    await first.says('Received SIGTERM');
    expect(await first.readiness()).toMatchObject({ status: 503, parts: [{ detail: 'It is shutting down.' }] });
    expect(await exit).toBe(0);
    expect(first.log).not.toContain(GAVE_UP);
    await eventually('the other watches', PATIENCE_MS, async () => (await metricsAt(old.url)).includes('holdfast_watcher_clusters 1\n') || undefined);
    release();
    await stack.succeeded(operation);
    expect((await journalOf(operation)).filter((type) => type === 'OperationResumed' || type === 'StepFailed')).toEqual([]);
  }, LIMIT_MS);

  it('with two builds at once, an operation stays on the build that began it', async () => {
    const operation = await holdAddition();
    next = await startWorker({ HOLDFAST_HOME: otherHome, HOLDFAST_EVENT_STORE_URL: stack.configuration.eventStoreUrl }, otherBuild);
    await next.says(BECAME_CURRENT);
    release();
    await stack.succeeded(operation);
    expect(await runOf(operation)).toEqual({ builds: [builds.old], failedTasks: 0 });
    expect(await journalOf(operation)).not.toContain('OperationResumed');
  }, LIMIT_MS);

  it("a new operation runs on the new build, although the old one starts again and is alone on the machines' computer", async () => {
    const restarted = await startWorker();
    await old.end('SIGTERM');
    old = restarted;
    expect(await runOf(await promote())).toEqual({ builds: [builds.new], failedTasks: 0 });
    expect(old.log).not.toContain(BECAME_CURRENT);
  }, LIMIT_MS);

  it('an operation whose build is gone does not block a failover', async () => {
    const [operation, lost] = [await holdAddition(), await primary()];
    await next.end('SIGKILL');
    frozen = undefined;
    await loseMachine(stack, lost, 'local');
    expect(await stack.ended(operation, PATIENCE_MS)).toBe('cancelled');
    await eventually('another node is the primary, and the failover has ended', PATIENCE_MS, async () => {
      const metrics = await metricsAt(stack.api.url, { authorization: `Bearer ${stack.api.token}` });
      return (metrics.includes('holdfast_operations_ended_total{kind="fail-over-cluster",outcome="succeeded"} 1\n') && (await primary()).id !== lost.id) || undefined;
    });
    expect(old.log).toContain(BECAME_CURRENT);
  }, LIMIT_MS);

  it('an operation that runs while its build is replaced continues on the new one', async () => {
    await eventually('the cluster is free', PATIENCE_MS, async () => (await readCluster(stack, NAME)).busyWith === undefined || undefined);
    const operation = await holdAddition();
    next = await startWorker({}, otherBuild);
    await old.end('SIGTERM');
    release();
    await stack.succeeded(operation);
    expect(await runOf(operation)).toEqual({ builds: [builds.new], failedTasks: 0 });
    expect((await journalOf(operation)).filter((type) => type === 'OperationResumed')).toHaveLength(1);
  }, LIMIT_MS);

  it('go on when versioning is turned off again', async () => {
    await Promise.all([stack.stopPart('worker'), ServiceProcess.killAll()]);
    await startWorker({ HOLDFAST_WORKER_VERSIONING: 'no' });
    const operation = await stack.api.accepted('POST', '/clusters', { name: `${NAME}-2`, engine: 'postgresql', version: '18', nodes: 1, provider: 'local' });
    await stack.succeeded(operation);
    expect(await runOf(operation)).toEqual({ builds: [undefined], failedTasks: 0 });
  }, LIMIT_MS);
});

describe('at SIGTERM', () => {
  const openEvents = (api: ServiceProcess): Promise<Response> => fetch(`${api.url}/v1/events`, { headers: { authorization: `Bearer ${stack.api.token}` } });

  it('the API ends its event streams in good order', async () => {
    const api = await (await ServiceProcess.start('api', { ...stack.env, HOLDFAST_SHUTDOWN_GRACE_SECONDS: '40' })).ready();
    const events = await openEvents(api);
    expect(await Promise.all([api.end('SIGTERM'), events.text()])).toEqual([0, expect.stringContaining('retry:')]);
    expect(api.log).not.toContain(GAVE_UP);
  }, LIMIT_MS);

  it('every service exits although Temporal and the database have fallen silent', async () => {
    const database = new URL(readConfiguration(stack.env, REPOSITORY_ROOT).eventStoreUrl);
    const relays = [await startRelay(Number(database.port)), await startRelay(Number(temporal.env.TEMPORAL_ADDRESS.split(':')[1]))] as const;
    database.port = String(relays[0].port);
    const env = { ...stack.env, HOLDFAST_EVENT_STORE_URL: database.href, TEMPORAL_ADDRESS: `127.0.0.1:${relays[1].port}` };
    try {
      const services = await Promise.all((['api', 'worker', 'projector'] as const).map(async (name) => (await ServiceProcess.start(name, env)).ready()));
      const events = await openEvents(services[0] as ServiceProcess);
      for (const relay of relays) relay.fallSilent();
      for (const { status, parts } of await Promise.all(services.map((service) => service.readiness()))) expect([status, parts?.find(({ name }) => name === 'database')?.ok]).toEqual([503, false]);
      const [exits] = await Promise.all([Promise.all(services.map((service) => service.end('SIGTERM'))), events.text().catch(() => 'cut')]);
      expect(exits).toEqual([0, 0, 0]);
      expect(services[1]?.log).toContain(GAVE_UP);
    } finally {
      await Promise.all(relays.map((relay) => relay.close()));
    }
  }, PATIENCE_MS);
});
