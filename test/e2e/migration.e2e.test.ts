import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { servingPrimaryOf, writerOf } from '@holdfast/domain';
import { acknowledges } from '../support/acknowledges.js';
import { eventually } from '../support/api-client.js';
import { provenBackups, run } from '../support/backups.js';
import { connectAs, type ForeignPostgresql } from '../support/foreign-postgresql.js';
import type { ForeignServer } from '../support/foreign-server.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { MigrationScene, startSource } from '../support/migration-scene.js';
import { SecretSearch } from '../support/secret-search.js';
import type { Shopper } from '../support/shopper.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted } from '../support/truth.js';

const ENGINE = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const NAME = `moved-${ENGINE}`;
const LIMIT_MS = 900_000;
const SOON_MS = 180_000;

let stack: TestStack;
let search: SecretSearch;
let scene: MigrationScene;
let shopper: Shopper | undefined;
let start: { accept: string[] };
const sources: ForeignServer[] = [];

const newScene = async (name: string, cluster: object): Promise<MigrationScene> => {
  const [foreign] = await Promise.all([startSource(ENGINE), stack.deploy(name, { engine: ENGINE, version: undefined, ...cluster })]);
  sources.push(foreign);
  return new MigrationScene(stack, name, foreign);
};

/** Returns how the operation has ended. */
const killedIn = async (operationId: string, step: string): Promise<string> => {
  await stepStarted(stack, operationId, step, SOON_MS);
  await stack.kill('worker');
  await stack.startPart('worker');
  return stack.ended(operationId, LIMIT_MS);
};

beforeAll(async () => {
  stack = await TestStack.start();
  search = await SecretSearch.start(stack);
  scene = await newScene(NAME, { nodes: 2, replication: 'sync' });
  await scene.foreign.fill(5 * 2 ** 20);
}, LIMIT_MS);
afterAll(async () => {
  search.stop();
  await shopper?.stop();
  await stack.stop();
  for (const source of sources) await source.destroy();
}, LIMIT_MS);

describe(`a live migration of ${ENGINE}`, () => {
  it('does not start with a wrong password, and says so on the command line', async () => {
    const { host, port, user = 'default' } = scene.foreign.source;
    const file = join(tmpdir(), 'source-password');
    writeFileSync(file, 'a-wrong-secret-7\n', { mode: 0o600 });
    await run(stack, `migrations configure ${NAME} --host ${host} --port ${port} --user ${user} --password-file ${file} --tls disable --wait`);
    expect((await stack.cli('migrations', 'validate', NAME, '--wait')).exitCode).toBe(1);
    expect(await run(stack, `migrations show ${NAME}`)).toMatch(/^ {2}red .*\n[^]*fix: [^]*^Next +Apply the fixes/m);
    expect((await stack.api.post(`${scene.route}/start`, {})).body).toMatchObject({ code: 'source-not-fit' });
  }, LIMIT_MS);

  it.each(['127.0.0.1', 'localhost'])('does not connect to %s at the port of Holdfast’s database', async (host) => {
    await scene.configure({ host, port: Number(new URL(stack.configuration.databaseUrl).port) });
    expect(await stack.ended(await scene.request('validate'), LIMIT_MS)).toBe('failed');
    expect(await scene.view()).toMatchObject({ validation: { checks: [{ id: 'address', level: 'red' }] } });
  }, LIMIT_MS);

  it('that is cancelled in its copy leaves nothing on the source', async () => {
    await scene.configure();
    start = await scene.validate();
    const operationId = await scene.request('start', start);
    await stepStarted(stack, operationId, 'copy', SOON_MS);
    await stack.api.post(`/operations/${operationId}/cancel`);
    expect(await stack.ended(operationId, LIMIT_MS)).toBe('cancelled');
    expect([await scene.foreign.leftovers(), (await scene.view())['phase']]).toEqual([[], 'configured']);
  }, LIMIT_MS);

  it('goes on when the worker is killed in the copy, and leads clients to the source', async () => {
    expect(await killedIn(await scene.request('start', { ...start, forward: true }), 'copy')).toBe('succeeded');
    shopper = await scene.shop(1);
    await acknowledges(shopper, 20);
    expect((await scene.ordersAt(scene.foreign.shop)).length).toBeGreaterThanOrEqual(20);
    await scene.replicationIs('streaming');
    await holdsSoon(async () => expect((await stack.api.get(`/clusters/${NAME}`)).body).toMatchObject({ status: 'running', health: { state: 'healthy' }, migration: { phase: 'replicating' } }), SOON_MS);
    expect(await run(stack, `migrations show ${NAME}`)).toMatch(/^Copied +(\d+) of \1 tables[^]*^Replication +streaming/m);
  }, LIMIT_MS);

  it('refuses what would break it, and a cut-over before a comparison', async () => {
    expect((await stack.api.post(`/clusters/${NAME}/nodes`, {})).body).toMatchObject({ code: 'migration-running', migration: expect.stringContaining('/migrations/current') });
    expect((await stack.api.post(`${scene.route}/cut-over`, { confirm: NAME })).body).toMatchObject({ code: 'not-compared' });
    expect(await run(stack, `migrations compare ${NAME} --wait`)).toContain('are equal');
  }, LIMIT_MS);

  it('shows a dead source, does not cut over from it, and goes on when it is back', async () => {
    await scene.foreign.crash();
    await scene.replicationIs('broken');
    const operationId = await scene.request('cut-over');
    await stepStarted(stack, operationId, 'preflight', SOON_MS);
    await stack.api.post(`/operations/${operationId}/cancel`);
    expect(await stack.ended(operationId, LIMIT_MS)).not.toBe('succeeded');
    await scene.foreign.restart();
    await scene.replicationIs('streaming');
    // A source need not keep what it has acknowledged over a crash, so the count begins anew.
    await shopper?.stop();
    shopper = await scene.shop(1_000_000);
  }, LIMIT_MS);

  it.each([['cut-over', 'hold-writes'], ['roll-back', 'hand-over'], ['cut-over', 'hand-over'], ['roll-back', 'switch'], ['cut-over', 'switch']])('%s: the worker is killed in %s, and clients go on', async (verb, step) => {
    // A worker that starts slowly makes the operation give up, so that clients do not wait for ever.
    if ((await killedIn(await scene.request(verb), step)) !== 'succeeded') await scene.run(verb);
    expect(writerOf(await readCluster(stack, NAME))).toBe(verb === 'cut-over' ? 'target' : 'source');
    await acknowledges(shopper as Shopper, 20);
  }, LIMIT_MS);

  it('has lost and doubled no acknowledged write, and the source has them all', async () => {
    await shopper?.stop();
    const orders = await scene.orders();
    expect(shopper?.faultsIn(orders)).toEqual({ lost: [], doubled: [] });
    await scene.run('compare');
    await scene.replicationIs('streaming');
    expect(await scene.view()).toMatchObject({ canRollBack: true, replication: { retention: expect.any(String) } });
  }, LIMIT_MS);

  it('leaves a cluster that is backed up and fails over, which ends the way back', async () => {
    const orders = await scene.orders();
    for (const line of [`configure ${NAME} local`, `create ${NAME} --to local --wait`]) await run(stack, `backups ${line}`);
    await provenBackups(stack, NAME, 1);
    await loseMachine(stack, servingPrimaryOf(await readCluster(stack, NAME)), 'local');
    await eventually('a replica has taken over', SOON_MS, async () => {
      const { migration, busyWith } = await readCluster(stack, NAME);
      return busyWith === undefined ? migration?.interruption : undefined;
    });
    expect((await stack.api.post(`${scene.route}/roll-back`, { confirm: NAME })).body).toMatchObject({ code: 'migration-interrupted' });
    await scene.run('finish');
    shopper = await scene.shop(2_000_000);
    await acknowledges(shopper, 5);
    await shopper.stop();
    expect((await scene.orders()).filter((number) => number < 2_000_000)).toEqual(orders);
  }, LIMIT_MS);

  it('has kept the source’s passwords nowhere', async () => {
    const { rows } = await stack.store.pool.query(`select reference from secrets.secrets where reference like '%/input/%'`);
    const found = await search.find([['wrong', 'a-wrong-secret-7'], ['right', scene.foreign.source.password]]);
    // The machine that was lost cannot be cleaned.
    expect([rows, found.filter((place) => !place.startsWith('right in private file machines/'))]).toEqual([[], []]);
  }, LIMIT_MS);
});

describe(`an offline migration of ${ENGINE}`, () => {
  it('lets the source take writes again when it is cancelled, and otherwise moves everything', async () => {
    scene = await newScene(`${NAME}-offline`, { mode: 'single', nodes: 1 });
    await scene.configure({ method: 'offline' });
    await scene.run('start', { ...(await scene.validate()), forward: true });
    shopper = await scene.shop(1);
    await acknowledges(shopper, 20);
    const operationId = await scene.request('cut-over');
    await stepStarted(stack, operationId, 'copy', SOON_MS);
    await stack.api.post(`/operations/${operationId}/cancel`);
    expect(await stack.ended(operationId, LIMIT_MS)).toBe('cancelled');
    await acknowledges(shopper, 20);
    await scene.run('cut-over');
    await acknowledges(shopper, 20);
    await shopper.stop();
    expect(shopper.faultsIn(await scene.orders())).toEqual({ lost: [], doubled: [] });
    await scene.run('finish');
  }, LIMIT_MS);
});

if (ENGINE === 'postgresql') describe('when the primary is lost for good', () => {
  const name = `${NAME}-lost`;
  const isFenced = (): Promise<void> => holdsSoon(() => expect(connectAs(scene.foreign.shop).then((client) => client.end())).rejects.toThrow(/permission denied/), SOON_MS);

  it('in a hand-over, the source takes writes again', async () => {
    scene = await newScene(name, { nodes: 2 });
    await scene.configure();
    await scene.run('start', await scene.validate());
    for (const verb of ['compare', 'cut-over', 'roll-back']) await scene.run(verb);
    shopper = await scene.shop(1);
    const primary = servingPrimaryOf(await readCluster(stack, name));
    // The fence waits for this session, which cannot end while it is stopped.
    const client = await connectAs(scene.foreign.shop);
    const pid = Number((await client.query('select pg_backend_pid() as pid')).rows[0].pid);
    process.kill(pid, 'SIGSTOP');
    const operationId = await scene.request('cut-over');
    await isFenced().then(() => loseMachine(stack, primary, 'local')).finally(() => process.kill(pid, 'SIGCONT'));
    await client.end();
    expect(await stack.ended(operationId, SOON_MS)).toBe('failed');
    await acknowledges(shopper, 20);
    await shopper.stop();
    expect(shopper.faultsIn(await scene.ordersAt(scene.foreign.shop))).toEqual({ lost: [], doubled: [] });
  }, LIMIT_MS);

  it('after the point of no return of a roll-back, the source is opened by repeating it', async () => {
    const fence = `revoke connect on database shop from public, shop; comment on database shop is 'Closed by a Holdfast migration. CONNECT was granted to: {"public": false}'`;
    await (scene.foreign as ForeignPostgresql).sql(fence);
    await isFenced();
    await scene.run('roll-back');
    shopper = await scene.shop(1_000_000);
    await acknowledges(shopper, 5);
  }, LIMIT_MS);

  it('in the hand-over of a roll-back, a replica takes over and is opened', async () => {
    await shopper?.stop();
    scene = await newScene(`${name}-back`, { nodes: 2, replication: 'sync' });
    await scene.configure();
    await scene.run('start', await scene.validate());
    for (const verb of ['compare', 'cut-over']) await scene.run(verb);
    shopper = await scene.shop(1);
    await acknowledges(shopper, 5);
    const primary = servingPrimaryOf(await readCluster(stack, scene.name));
    const login = { ...scene.foreign.shop, host: String(primary.address), port: primary.port ?? 5432 };
    const client = await connectAs(login);
    process.kill(Number((await client.query('select pg_backend_pid() as pid')).rows[0].pid), 'SIGSTOP');
    const operationId = await scene.request('roll-back');
    await holdsSoon(() => expect(connectAs(login).then((other) => other.end())).rejects.toThrow(/permission denied/), SOON_MS);
    await loseMachine(stack, primary, 'local');
    expect(await stack.ended(operationId, SOON_MS)).toBe('failed');
    await acknowledges(shopper, 20);
    await shopper.stop();
    expect(shopper.faultsIn(await scene.orders())).toEqual({ lost: [], doubled: [] });
    await scene.run('finish');
  }, LIMIT_MS);
});
