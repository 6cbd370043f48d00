// HOLDFAST_TEST_ENGINES: postgresql (default), mariadb or mysql, or with a version: `mysql 8.4`.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { clusterStream, LOGINS, operationStream, replicasOf, secretReference, servingPrimaryOf, type ClusterNode, type Machine } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { createConnection } from 'mysql2/promise';
import pg from 'pg';
import { familyOf } from '../support/family-of.js';
import { eventually } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster } from '../support/truth.js';

const [engine = '', chosenVersion] = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(' ');
const version = chosenVersion ?? { postgresql: '18', mariadb: '10.11', mysql: '9.7' }[engine];
const [family, { inspectionPort }] = [familyOf(engine), traitsOf(engine)];
const isPostgresql = family === 'postgresql';
const NAME = 'ledger';
const PATIENCE_MS = 300_000;
/** More events than one page of the binary log holds. */
const LOST_ROWS = 1_000;
const LEAVER = { user: 'leaver', password: 'dropped-after-the-failover' };

describe(`a failover of ${engine} that loses writes`, () => {
  let stack: TestStack;
  let old: ClusterNode;
  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.deploy(NAME, { engine, version, nodes: isPostgresql ? 3 : 2 });
    old = servingPrimaryOf(await readCluster(stack, NAME));
  }, 2 * PATIENCE_MS);
  afterAll(() => stack.stop(), 120_000);

  const cli = async (...argv: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await stack.cli(...argv);
    if (exitCode !== 0) throw new Error(`${stdout}${stderr}`);
    return stdout;
  };
  const psql = async (sql: string, ...options: string[]): Promise<string> => (await cli('psql', NAME, ...options, '--', isPostgresql ? '-Atc' : '-Ne', sql)).trim();
  const inspect = (sql: string, ...options: string[]): Promise<string> => psql(sql, '--inspection', old.name, ...options);
  const post = (path: string, body: object = {}): Promise<string> => stack.api.accepted('POST', `/clusters/${NAME}/${path}`, body);
  const reportOf = async (operation: string): Promise<Record<string, unknown>> => (await stack.api.get(`/operations/${operation}/failover-report`)).body;
  const machineOf = ({ id }: ClusterNode): Promise<Machine> => new LocalProvider({ rootDirectory: stack.configuration.machinesDirectory, toolsDirectory: stack.configuration.tools }).get(id);
  const stop = async (node: ClusterNode): Promise<void> => (await machineOf(node)).stopService(family, { timeoutMs: 30_000, killAfterTimeout: true, signal: 'SIGQUIT' });
  const seenAs = ({ id }: ClusterNode, condition: string, lastedMs = 0): Promise<true> =>
    eventually(`${id} is ${condition}`, PATIENCE_MS, async () => {
      const nodes: { id: string; health?: Record<string, string> }[] = (await stack.api.get(`/clusters/${NAME}`)).body['nodes'];
      const health = nodes.find((node) => node.id === id)?.health;
      return (health?.['condition'] === condition && Date.now() - Date.parse(String(health['since'])) >= lastedMs) || undefined;
    });

  /** As the superuser, unless a login is given. */
  const direct = async ({ address: host, port }: ClusterNode, statements: readonly string[], login?: typeof LEAVER): Promise<void> => {
    const password = await stack.secrets.get(secretReference((await readCluster(stack, NAME)).id, 'superuser'));
    const options = { host, port, ...(login ?? { ...LOGINS.superuser, password }) };
    const client = isPostgresql ? new pg.Client({ ...options, database: 'postgres' }) : await createConnection({ ...options, allowPublicKeyRetrieval: true });
    try {
      if (client instanceof pg.Client) await client.connect();
      for (const sql of statements) await (client instanceof pg.Client ? client.query(sql) : client.query(sql));
    } finally {
      await client.end();
    }
  };

  it('is refused, and the report says why no replica may take over', async () => {
    await expect(cli('clusters', 'failover-report', NAME)).rejects.toThrow(/No failover.*ledger/);
    await cli('clusters', 'maintenance', NAME, 'on', '--for', '1h', '--reason', 'no repair in between');
    await psql("create table orders (id int primary key, note text); insert into orders values (0, 'replicated')");
    await holdsSoon(async () => expect(await psql('select count(*) from orders', '--read-only').catch(String)).toBe('1'));
    const replicas = replicasOf(await readCluster(stack, NAME));
    for (const node of replicas) await direct(node, isPostgresql ? ["alter system set primary_conninfo = ''", 'select pg_reload_conf()'] : ['STOP REPLICA IO_THREAD']);
    // A replica counts as behind when it stopped more than 3 s before the primary.
    for (const node of replicas) await seenAs(node, 'replication-broken', 3_100);
    await direct(old, [`create user ${LEAVER.user} ${isPostgresql ? 'password' : 'identified by'} '${LEAVER.password}'`]);
    await direct(old, [], LEAVER);
    await psql(Array.from({ length: LOST_ROWS }, (_, at) => `insert into orders values (${at + 1}, 'confidential');`).join(''));
    await stop(old);
    await seenAs(old, 'unreachable');

    const operation = await post('fail-over', { confirm: NAME });
    await stack.ended(operation, PATIENCE_MS);
    const report = await reportOf(operation);
    expect(report).toMatchObject({ state: 'failed', problem: { code: 'data-at-risk' }, rule: { code: 'requested' }, candidates: replicas.map(({ name }) => ({ node: name, chosen: false, code: 'stopped-following' })) });
    expect(report['readings']).toContainEqual(expect.objectContaining({ node: old.name, condition: 'unreachable' }));
    expect([report['fencing'], report['loss'], report['newPrimary']]).toEqual([undefined, undefined, undefined]);
    console.log(await cli('clusters', 'failover-report', NAME, '--operation', operation));
  }, PATIENCE_MS);

  it('goes on when the loss is accepted, and the report says where the lost writes are kept', async () => {
    const operation = await post('fail-over', { confirm: NAME, allowDataLoss: true });
    await stack.succeeded(operation);
    const repair = await post('repair');
    await stack.succeeded(repair);
    const newPrimary = servingPrimaryOf(await readCluster(stack, NAME)).name;
    expect(await reportOf(operation)).toMatchObject({ newPrimary, fencing: { code: 'server-stopped' }, loss: { possible: true, afterPosition: expect.any(String) }, kept: { contents: 'data' } });
    expect(await reportOf(repair)).toMatchObject({ status: 404, code: 'not-a-failover' });
    console.log(await cli('clusters', 'failover-report', NAME));
  }, PATIENCE_MS);

  it('shows the lost writes read-only and by current passwords, although the worker is killed half way', async () => {
    await cli('clusters', 'configure', NAME, '--reset-password', 'application', '--wait');
    const operation = await post(`nodes/${old.name}/inspect`);
    const machine = await machineOf(old);
    await eventually('the copy begins', PATIENCE_MS, async () => (await machine.fileExists('inspection')) || undefined);
    await stack.kill('worker');
    await stack.startPart('worker');
    await stack.succeeded(operation);

    expect(await inspect('select count(*) from orders')).toBe(String(1 + LOST_ROWS));
    await expect(inspect('start transaction read write; delete from orders; commit', '--administrator')).rejects.toThrow(/during recovery|read-only/);
    await expect(direct({ ...old, port: inspectionPort }, [], LEAVER)).rejects.toThrow(/pg_hba|locked/);
    if (!isPostgresql) {
      const inserts = "select statement from holdfast_inspection.lost_statements where statement like 'insert%' order by id";
      expect((await inspect(inserts, '--administrator')).split('\n')).toEqual(Array.from({ length: LOST_ROWS }, (_, at) => `insert into orders values (${at + 1}, 'confidential')`));
      await expect(inspect(inserts)).rejects.toThrow('denied');
    }
    const streams = [operationStream(operation), clusterStream((await readCluster(stack, NAME)).id)];
    expect(JSON.stringify(await Promise.all(streams.map((stream) => stack.store.readStream(stream))))).not.toContain('confidential');
  }, PATIENCE_MS);

  it('is followed by an automatic one, which names its rule and leads nobody to the inspection', async () => {
    await cli('clusters', 'maintenance', NAME, 'off');
    const cluster = await readCluster(stack, NAME);
    for (const node of cluster.nodes) await seenAs(node, 'healthy');
    await stop(servingPrimaryOf(cluster));
    const operation = await eventually('a failover succeeds', PATIENCE_MS, async () =>
      Object.values((await readCluster(stack, NAME)).operations).find(({ id, kind, outcome }) => kind === 'fail-over-cluster' && outcome === 'succeeded' && !(id in cluster.operations))?.id,
    );
    const report = await reportOf(operation);
    expect(report).toMatchObject({ actor: 'system:watcher', rule: { code: 'server-down' } });
    expect((report['phases'] as unknown[]).slice(0, 3)).toMatchObject(['detect', 'dispatch', 'preflight'].map((name) => ({ name, durationMs: expect.any(Number) })));
    expect(await psql('select count(*) from orders')).toBe('1');
    console.log(await cli('clusters', 'failover-report', NAME, '--operation', operation));
  }, PATIENCE_MS);

  it('leaves only the kept data when the inspection is ended', async () => {
    const servers = async (): Promise<string[]> => (await leftovers(stack, old.id)).processes.filter((line) => line.includes('/inspection/'));
    expect(await servers()).not.toEqual([]);
    await cli('nodes', 'end-inspection', old.name, '--wait');
    const machine = await machineOf(old);
    const kept = (await readCluster(stack, NAME)).nodes[0]?.kept;
    expect([await servers(), await machine.fileExists('inspection'), await machine.fileExists(String(kept?.path))]).toEqual([[], false, true]);
    await expect(inspect('select 1')).rejects.toThrow('has no inspection');
  }, PATIENCE_MS);
});
