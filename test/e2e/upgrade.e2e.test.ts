// Follows docs/how-to/upgrade-holdfast.md in a copy of this repository. HOLDFAST_TEST_UPGRADE_FROM names the earlier commit, which git must have.
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { operationStream, primaryOf, replicasOf, type ClusterNode } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import type { Writer } from '../../services/cli/src/demo/write-gap.js';
import { isolatedEnvironment } from '../../services/cli/src/stack/stack-places.js';
import { Stack } from '../../services/cli/src/stack/stack.js';
import { eventually } from '../support/api-client.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { checkOut, requireCommit } from '../support/earlier-release.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { freePorts } from '../support/free-ports.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, onNode, readCluster, serversSayWhatFactsSay, stepStarted, stopWriters, writeThroughEndpoint } from '../support/truth.js';

const FROM = process.env['HOLDFAST_TEST_UPGRADE_FROM'] ?? 'b7a1cc57';
const LIMIT_MS = 600_000;
/** Compiling a checkout can alone take most of the limit, since the gate does so for three releases at once. */
const WITH_BUILD_MS = 2 * LIMIT_MS;
const [GROWING, SWITCHING] = ['upgraded-growing', 'upgraded-switching'];

const CHECKOUT = { SOURCE: REPOSITORY_ROOT, npm_config_prefer_offline: 'true' };
const COMMIT = requireCommit(FROM);
const had = (path: string): boolean => spawnSync('git', ['cat-file', '-e', `${COMMIT}:${path}`], { cwd: REPOSITORY_ROOT }).status === 0;
/** Histories with unsigned payloads are refused, and their operations go on from their journals. */
const SIGNS_PAYLOADS = had('docs/decisions/0045-signed-payloads.md');
/** Whether the earlier version could back up clusters and its control plane, and had proposals. */
const HAS_BACKUPS = had('services/api/src/proposals');
const [SAVED, BINLOGGED] = ['upgraded-saved', 'upgraded-binlogged'];

describe(`an installation of ${FROM}`, () => {
  const [clone, home] = [mkdtempSync(join(tmpdir(), 'holdfast-clone-')), mkdtempSync(join(tmpdir(), 'holdfast-stack-'))];
  const frozen: number[] = [];
  let parts: Stack;
  let stack: TestStack;
  let writers: Writer[];
  let operations: string[];
  let recovered: Stack | undefined;
  let saved: { readonly clusterId: string; readonly time: string; readonly backupId: string };
  let binloggedUntil: string;
  let controlPlaneBackup: string;
  let proposalId: string;

  const shell = async (script: string, { places }: Stack = parts): Promise<string> =>
    (await promisify(execFile)('sh', ['-ec', script], { cwd: clone, env: { ...places.env, ...CHECKOUT } })).stdout.trim();
  const pidOf = async (name: string, node: ClusterNode, query: string): Promise<number | undefined> =>
    onNode(stack, await readCluster(stack, name), node, async (client) => (await client.query<{ pid: number }>(query)).rows[0]?.pid);
  const freeze = (pid: number | undefined): void => {
    if (pid === undefined) throw new Error('There is no such process.');
    process.kill(pid, 'SIGSTOP');
    frozen.push(pid);
  };
  const thaw = (): void => frozen.splice(0).forEach((pid) => process.kill(pid, 'SIGCONT'));
  const promote = (name: string, node: ClusterNode): Promise<string> => stack.api.accepted('POST', `/clusters/${name}/nodes/${node.name}/promote`, { confirm: node.name });

  /** A copy begins with a checkpoint. */
  const holdAddition = async (): Promise<string> => {
    const primary = primaryOf(await readCluster(stack, GROWING)) as ClusterNode;
    freeze(await pidOf(GROWING, primary, `select pid from pg_stat_activity where backend_type = 'checkpointer'`));
    const operation = await stack.api.accepted('POST', `/clusters/${GROWING}/nodes`, {});
    await eventually('the copy has begun', LIMIT_MS, () => pidOf(GROWING, primary, 'select pid from pg_stat_progress_basebackup'));
    return operation;
  };
  /** Without its startup process the third node goes on receiving, but cannot follow another primary. */
  const holdSwitchover = async (): Promise<string> => {
    const [candidate, third] = replicasOf(await readCluster(stack, SWITCHING)) as [ClusterNode, ClusterNode];
    const startup = await pidOf(SWITCHING, third, `select pid from pg_stat_activity where backend_type = 'startup'`);
    const operation = await promote(SWITCHING, candidate);
    await stepStarted(stack, operation, 'fence-primary', LIMIT_MS);
    freeze(startup);
    await stepStarted(stack, operation, 'repoint-replicas', LIMIT_MS);
    return operation;
  };

  const sql = (name: string, text: string, where?: Stack): Promise<string> => shell(`./holdfast psql ${name} -- -XAtqc "${text}"`, where);
  const ordersIn = (name: string): Promise<string> => sql(name, `select string_agg(id::text, ' ' order by id) from orders`);

  /** Order 1 is in the first backup, and order 2 was committed by `time`. Order 3 came later, and is in the last backup. */
  const backUpAndDelete = async (): Promise<typeof saved> => {
    await stack.deploy(SAVED, { mode: 'single', nodes: 1, supportLevel: 2 });
    await sql(SAVED, 'create table orders as select 1 as id');
    await shell(`./holdfast backups configure ${SAVED} local`);
    const { cluster, items } = await provenBackups(stack, SAVED, 1);
    await sql(SAVED, 'insert into orders values (2)');
    const time = new Date(Date.now() + 1).toISOString();
    await sql(SAVED, 'insert into orders values (3)');
    await eventually('the log is archived', LIMIT_MS, async () => {
      await delay(500);
      return (await backupsOf(stack, SAVED)).restorable.find(({ to }) => to > time);
    });
    await shell(`./holdfast backups recovery-file ${SAVED} saved.recovery.json && ./holdfast clusters delete ${SAVED} --confirm ${SAVED} --wait`);
    return { clusterId: cluster.id, time, backupId: String(items.at(-1)?.id) };
  };
  const mariadb = (name: string, text: string): Promise<string> => shell(`./holdfast psql ${name} -- -Nse "${text}"`);
  /** Returns a time between orders 2 and 3. The binary log has whole seconds. */
  const archiveBinaryLog = async (): Promise<string> => {
    await stack.deploy(BINLOGGED, { engine: 'mariadb', version: '10.11', mode: 'single', nodes: 1, supportLevel: 2 });
    await mariadb(BINLOGGED, 'create table orders (id int primary key); insert into orders values (1)');
    await shell(`./holdfast backups configure ${BINLOGGED} local`);
    await provenBackups(stack, BINLOGGED, 1);
    await mariadb(BINLOGGED, 'insert into orders values (2); do sleep(1.1)');
    const time = new Date().toISOString();
    await mariadb(BINLOGGED, 'do sleep(1.1); insert into orders values (3)');
    await eventually('the binary log is archived', LIMIT_MS, async () => {
      await delay(500);
      return (await backupsOf(stack, BINLOGGED)).restorable.find(({ to }) => to > time);
    });
    return time;
  };
  const restore = async (words: string): Promise<void> => {
    await eventually('a worker has listed the repository', 90_000, () => run(stack, `backups restore ${words} --plan-only`));
    await run(stack, `backups restore ${words} --wait`);
  };
  const backUpControlPlane = async (): Promise<string> => {
    const keygen = join((await findSoftware('age', 'any', parts.places.tools)).binDirectory, 'age-keygen');
    execFileSync(keygen, ['-o', join(clone, 'identity')], { stdio: 'pipe' });
    return shell(`./holdfast control-plane backup --to . --recipient "$('${keygen}' -y identity)"`);
  };

  beforeAll(async () => {
    chmodSync(clone, 0o755);
    const [api = 0, temporal = 0, temporalUi = 0, eventStore = 0] = await freePorts(4);
    parts = new Stack({ ...isolatedEnvironment(home, { api, temporal, temporalUi, eventStore }), HOLDFAST_TOOLS: toolsDirectory() }, clone);
    await shell(`${checkOut(COMMIT)}\n./holdfast up --yes`);
    stack = TestStack.attach(parts);
    const saving = HAS_BACKUPS && backUpAndDelete().then((result) => (saved = result));
    const archiving = HAS_BACKUPS && archiveBinaryLog().then((time) => (binloggedUntil = time));
    await Promise.all([stack.deploy(GROWING, { nodes: 2, replication: 'sync' }), stack.deploy(SWITCHING), saving, archiving]);
    if (HAS_BACKUPS) {
      ({ id: proposalId } = JSON.parse(await shell(`./holdfast clusters stop ${GROWING} --propose --json`)) as { id: string });
      controlPlaneBackup = await backUpControlPlane();
    }
    writers = await Promise.all([GROWING, SWITCHING].map((name) => writeThroughEndpoint(stack, name)));
    operations = [await holdAddition(), await holdSwitchover()];
  }, WITH_BUILD_MS);
  afterAll(async () => {
    thaw();
    await stopWriters();
    await recovered?.stop();
    await (stack ?? parts).stop();
    for (const folder of [clone, home]) rmSync(folder, { recursive: true, force: true });
  }, LIMIT_MS);

  it('is upgraded in the middle of two operations, which succeed while clients write', async () => {
    await shell('./holdfast down');
    for (const writer of writers) await writer.nextAcknowledged(LIMIT_MS);
    // `stash create` fails without a message if files differ from the index only in their times, as in a copied checkout.
    const tracked = await shell('git -C "$SOURCE" update-index -q --refresh\ngit -C "$SOURCE" stash create');
    await shell(`${checkOut(tracked || 'HEAD')}\n./holdfast up --yes`);
    for (const operation of operations) expect(await stack.store.readOperationBounds(operation)).toMatchObject([{ type: 'OperationAccepted' }]);
    thaw();
    for (const operation of operations) {
      await stack.succeeded(operation);
      const { subjects } = (await stack.api.get(`/operations/${operation}`)).body['plan'] as unknown as { subjects: { target: boolean }[] };
      expect(subjects.filter(({ target }) => target)).toMatchObject([{ role: 'replica' }]);
      const wasReplayed = (await stack.store.readStream(operationStream(operation))).every(({ type }) => type !== 'OperationResumed');
      expect(wasReplayed).toBe(SIGNS_PAYLOADS);
    }
    for (const name of [GROWING, SWITCHING]) await serversSayWhatFactsSay(stack, name);
    expect(await Promise.all(writers.map((writer) => writer.stop()))).toMatchObject([{ missingIds: [], brokenCount: 0 }, { missingIds: [] }]);
    await eventually('the doctor finds nothing bad', 60_000, () => shell('./holdfast doctor >&2'));
    expect(await run(stack, 'clusters list')).toContain(GROWING);
  }, WITH_BUILD_MS);

  it('promotes a node that the earlier version has made', async () => {
    // A writer that a failed test has left would take the same ids.
    await stopWriters();
    const writer = await writeThroughEndpoint(stack, GROWING);
    await stack.succeeded(await promote(GROWING, replicasOf(await readCluster(stack, GROWING))[0] as ClusterNode));
    await writer.nextAcknowledged(LIMIT_MS);
    expect((await writer.stop()).missingIds).toEqual([]);
    await serversSayWhatFactsSay(stack, GROWING);
  }, LIMIT_MS);

  it('backs such a cluster up, proves the backup, and deletes the cluster with a last one', async () => {
    const { id } = await readCluster(stack, SWITCHING);
    await run(stack, `backups configure ${SWITCHING} local`);
    await run(stack, `backups create ${SWITCHING} --wait`);
    await provenBackups(stack, SWITCHING, 1);
    expect(await run(stack, `clusters delete ${SWITCHING} --confirm ${SWITCHING} --wait`)).toContain(`clusters undelete ${SWITCHING}`);
    expect(await leftovers(stack, `${id}-n`)).toEqual({ processes: [], directories: [] });
  }, LIMIT_MS);

  if (!HAS_BACKUPS) return;

  it('shows its open proposal', async () => {
    const { body } = await stack.api.get(`/proposals/${proposalId}`);
    expect(body).toMatchObject({ state: 'open', plan: { subjects: expect.any(Array) }, newPlan: { plan: { subjects: [{}, {}, {}] } } });
  }, LIMIT_MS);

  it('restores its backups to a time, and brings back the cluster that it has deleted', async () => {
    await Promise.all([restore(`${saved.clusterId} --name upgraded-earlier --at ${saved.time}`), run(stack, `clusters undelete ${SAVED} --wait`)]);
    expect([await ordersIn('upgraded-earlier'), await ordersIn(SAVED)]).toEqual(['1 2', '1 2 3']);
  }, LIMIT_MS);

  it('restores MariaDB to a time from the binary log that it has archived', async () => {
    await restore(`${BINLOGGED} --name upgraded-replayed --at ${binloggedUntil}`);
    expect(await mariadb('upgraded-replayed', 'select id from orders order by id')).toBe('1\n2');
  }, LIMIT_MS);

  it('restores a backup with its recovery file', async () => {
    const { cluster } = JSON.parse(await shell('./holdfast backups import saved.recovery.json --json')) as { cluster: { id: string } };
    await restore(`${cluster.id} --name upgraded-imported --backup ${saved.backupId}`);
    expect(await ordersIn('upgraded-imported')).toBe('1');
  }, LIMIT_MS);

  it('is recovered from the backup of its control plane, with its secrets and its audit', async () => {
    await sql(GROWING, 'create table kept as select 7 as id');
    await shell('./holdfast down');
    const [api = 0, temporal = 0, temporalUi = 0, eventStore = 0] = await freePorts(4);
    const { tools, configuration } = parts.places;
    const env = isolatedEnvironment(join(clone, 'recovered'), { api, temporal, temporalUi, eventStore });
    recovered = new Stack({ ...env, HOLDFAST_TOOLS: tools, HOLDFAST_MACHINES: configuration.machinesDirectory }, clone);
    const { confirmation } = JSON.parse(await shell(`./holdfast recover '${controlPlaneBackup}' --identity identity --json`, recovered)) as { confirmation: string };
    await shell(`./holdfast recover --confirm ${confirmation} && ./holdfast up --yes`, recovered);
    expect(await sql(GROWING, 'table kept', recovered)).toBe('7');
    const audit = await eventually('the last events of the backup are sealed', 120_000, () => shell('./holdfast audit verify --json', recovered));
    expect(JSON.parse(audit)).toMatchObject({ verdict: 'intact' });
  }, LIMIT_MS);
});
