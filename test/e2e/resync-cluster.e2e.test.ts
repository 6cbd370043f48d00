import { once } from 'node:events';
import { copyFileSync, existsSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { clusterStream, defaultVersionOf, servingPrimaryOf, type ClusterEvent, type ClusterNode } from '@holdfast/domain';
import { deployableEngines } from '@holdfast/engines/specs';
import { familyOf, type EngineFamily } from '../support/family-of.js';
import type { Writer } from '../../services/cli/src/demo/write-gap.js';
import { eventually } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import type { ServerTarget } from '../support/servers/index.js';
import { onServer as onMysql } from '../support/servers/mysql-asker.js';
import { onServer as onPostgresql } from '../support/servers/postgresql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, serversSayWhatFactsSay, stepStarted, targetOf, writeThroughEndpoint } from '../support/truth.js';

/** Which engines to run, such as `valkey,mariadb`. */
const ENGINES = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(',');
const LIMIT_MS = 300_000;

interface Family {
  readonly run: (target: ServerTarget, statements: readonly string[]) => Promise<unknown>;
  readonly prepare: readonly string[];
  /** Leaves the data as it was, so that the primary looks unchanged while a replica shows a state in between. */
  readonly churn: readonly string[];
  /** Changes a value on a replica, without a trace in its log. */
  readonly damage: (target: ServerTarget, restart: () => Promise<void>) => Promise<unknown>;
  readonly damaged: string;
  readonly diverge: readonly string[];
  readonly diverged: RegExp;
}

const inTurn = async (statements: readonly string[], run: (statement: string) => Promise<unknown>): Promise<void> => {
  for (const statement of statements) await run(statement);
};
const TABLES = ['create table cold (id int primary key, v text)', "insert into cold values (1, 'right'), (2, null)", 'create table hot (id int primary key, v int)', 'insert into hot values (1, 0)'];
const CHURN = ['insert into hot values (2, 0)', 'update hot set v = 1', 'delete from hot where id = 2', 'update hot set v = 0'];
/** MariaDB ignores these. */
const [WRITABLE, READ_ONLY] = ['/*!80000 set global super_read_only = 0 */', '/*!80000 set global super_read_only = 1 */'];

const FAMILIES: Readonly<Record<EngineFamily, Family>> = {
  postgresql: {
    run: (target, statements) => onPostgresql(target, (client) => inTurn(statements, (sql) => client.query(sql))),
    prepare: [...TABLES, `create table "Other one" as select id, replace(v, 'right', 'wrong') as t from cold`, 'vacuum freeze cold, "Other one"', 'checkpoint'],
    churn: CHURN,
    damage: async (target, restart) => {
      await onPostgresql(target, async (client) => {
        const fileOf = async (table: string): Promise<string> => (await client.query<{ path: string }>(`select current_setting('data_directory') || '/' || pg_relation_filepath($1) as path`, [table])).rows[0]?.path ?? '';
        await client.query('checkpoint');
        copyFileSync(await fileOf('"Other one"'), await fileOf('cold'));
      });
      await restart();
    },
    damaged: 'app.holdfast.cold',
    diverge: ['select pg_promote()', 'set synchronous_commit = local', "insert into cold values (3, 'errant')"],
    diverged: /timeline that has diverged/,
  },
  mysql: {
    run: (target, statements) => onMysql(target, (connection) => inTurn(statements, (sql) => connection.query(sql)), 'app'),
    prepare: TABLES,
    churn: CHURN,
    damage: (target) => FAMILIES.mysql.run(target, [WRITABLE, 'set sql_log_bin = 0', "update cold set v = '' where id = 2", READ_ONLY]),
    damaged: 'app.cold',
    diverge: [WRITABLE, "insert into cold values (3, 'errant')", READ_ONLY],
    diverged: /it has transactions that/,
  },
  redis: {
    run: (target, statements) => onRedisServer(target, (ask) => inTurn(statements, (command) => ask(...command.split(' ')))),
    prepare: ['HSET cold v right', 'SET hot 0', 'RPUSH list a b', 'ZADD ranks 1.5 a', 'XADD stream * a b', "EVAL redis.call('SET','\\255\\0',1) 0"],
    churn: ['SET job 1', 'INCR hot', 'DEL job', 'DECR hot', 'SET brief 1 PX 3'],
    damage: (target) => FAMILIES.redis.run(target, ['CONFIG SET replica-read-only no', 'HSET cold v wrong', 'CONFIG SET replica-read-only yes']),
    damaged: 'db0',
    diverge: ['REPLICAOF NO ONE'],
    diverged: /history has diverged/,
  },
};

describe.each(deployableEngines().filter(({ id }) => ENGINES.includes(id)))('a resync of synchronous $id under writes', (engine) => {
  const name = `resync-${engine.id}`;
  const family = FAMILIES[familyOf(engine.id)];
  const posted: string[] = [];
  const receiver = createServer((request, response) => void text(request).then((body) => response.end(String(posted.push(body)))));
  let stack: TestStack;
  let writer: Writer;
  let primary: ClusterNode, second: ClusterNode, third: ClusterNode;

  const target = async (node: ClusterNode): Promise<ServerTarget> => targetOf(stack, await readCluster(stack, name), node);
  /** After the failover, a repair by the watcher may hold the cluster. */
  const begin = (input: object): Promise<string> => eventually('the resync is accepted', 120_000, () => stack.api.accepted('POST', `/clusters/${name}/resync`, { confirm: name, ...input }));
  /** Returns the facts that it recorded. */
  const resync = async (input: object): Promise<ClusterEvent[]> => {
    const operation = await begin(input);
    await stack.succeeded(operation);
    return (await stack.store.readStream(clusterStream((await readCluster(stack, name)).id))).filter(({ meta }) => meta.correlationId === operation) as unknown as ClusterEvent[];
  };
  const differencesIn = (facts: readonly ClusterEvent[]): unknown => facts.find((fact) => fact.type === 'ClusterResynced' || fact.type === 'ClusterCompared')?.data.differences;

  beforeAll(async () => {
    await once(receiver.listen(0, '127.0.0.1'), 'listening');
    stack = await TestStack.start({ HOLDFAST_WEBHOOK_URL: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`, HOLDFAST_WEBHOOK_SECRET: `whsec_${'a'.repeat(32)}` });
    await stack.deploy(name, { engine: engine.id, version: defaultVersionOf(engine), replication: 'sync' });
    [primary, second, third] = (await readCluster(stack, name)).nodes as [ClusterNode, ClusterNode, ClusterNode];
    await family.run(await target(primary), family.prepare);
    writer = await writeThroughEndpoint(stack, name);
  }, LIMIT_MS);
  afterAll(async () => {
    await stack.stop();
    receiver.close();
  }, LIMIT_MS);

  it('finds no difference in rows that change all the time, and touches no node', async () => {
    const [server, over] = [await target(primary), new AbortController()];
    const churn = async (): Promise<void> => {
      while (!over.signal.aborted) await family.run(server, Array.from({ length: 50 }, () => family.churn).flat());
    };
    const [facts] = await Promise.all([resync({ rows: true }).finally(() => over.abort()), churn()]);
    expect(differencesIn(facts)).toEqual([]);
    expect(facts.map(({ type }) => type)).toEqual(['OperationAccepted', 'ClusterResynced', 'OperationSucceeded']);
  }, LIMIT_MS);

  it('finds one wrong value, and reports it on the command line and by webhook', async () => {
    await family.damage(await target(second), async () => stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/nodes/${second.name}/reboot`, {})));
    const finding = expect.stringMatching(`${second.name}: .*differs.*${family.damaged}`);
    expect(await stack.cli('clusters', 'resync', name, '--node', second.name, '--rows', '--check-only', '--confirm', name, '--wait')).toMatchObject({ exitCode: 0, stdout: finding });
    await holdsSoon(async () => expect(posted).toContainEqual(finding));
  }, LIMIT_MS);

  it('aligns that replica and one that has diverged, one at a time, and keeps their former data', async () => {
    await family.run(await target(third), family.diverge);
    const facts = await resync({ rows: true });
    expect(differencesIn(facts)).toContainEqual(expect.objectContaining({ nodeId: third.id, problem: expect.stringMatching(family.diverged) }));
    expect(facts.map(({ type }) => type).filter((type) => /^(Node|Sync)/.test(type))).toEqual(['NodeCompared', 'NodeFenced', 'NodeReturning', 'NodeRejoined', 'NodeFenced', 'NodeReturning', 'NodeRejoined']);
    const rejoined = facts.filter((fact) => fact.type === 'NodeRejoined').map(({ data }) => [data.nodeId, { way: data.way, isKept: existsSync(data.kept?.path ?? '') }]);
    expect(Object.fromEntries(rejoined)).toEqual({ [second.id]: { way: 'clone', isKept: true }, [third.id]: { way: family === FAMILIES.postgresql ? 'rewind' : 'clone', isKept: true } });
    expect((await readCluster(stack, name)).nodes[2]?.kept?.upstreamPosition !== undefined).toBe(family === FAMILIES.mysql);
    expect(differencesIn(await resync({ rows: true, checkOnly: true }))).toEqual([]);
    await serversSayWhatFactsSay(stack, name);
  }, LIMIT_MS);

  it('leaves the next replica alone when it is cancelled', async () => {
    const operation = await begin({ copy: true });
    await stepStarted(stack, operation, 'align-replica-1', LIMIT_MS);
    await stack.api.post(`/operations/${operation}/cancel`, {});
    expect(await stack.ended(operation, LIMIT_MS)).toBe('cancelled');
    const facts = await stack.store.readStream(clusterStream((await readCluster(stack, name)).id));
    expect(facts.filter(({ type, meta }) => type === 'NodeFenced' && meta.correlationId === operation).length).toBeLessThan(2);
    await writer.nextAcknowledged(60_000);
    // Refused while a repair runs that has begun by itself.
    await holdsSoon(async () => void (await resync({})), 120_000);
    await serversSayWhatFactsSay(stack, name);
  }, LIMIT_MS);

  it('makes way for a failover when the primary is lost during a copy', async () => {
    const operation = await begin({ copy: true });
    await stepStarted(stack, operation, 'align-replica-1', LIMIT_MS);
    await loseMachine(stack, primary, 'local');
    expect(['failed', 'cancelled']).toContain(await stack.ended(operation, LIMIT_MS));
    await holdsSoon(async () => {
      const cluster = await readCluster(stack, name);
      expect([servingPrimaryOf(cluster).id === primary.id, cluster.busyWith]).toEqual([false, undefined]);
    }, 120_000);
    await writer.nextAcknowledged(60_000);
    // The next resync finishes what was half done, and leaves the lost machine out.
    await resync({});
    expect((await readCluster(stack, name)).nodes.map(({ status }) => status)).toEqual(['fenced', 'active', 'active']);
  }, LIMIT_MS);

  it('copies the last replica only when that is allowed, and commits do not wait for it', async () => {
    const refused = await begin({ copy: true });
    expect(await stack.ended(refused, LIMIT_MS)).toBe('failed');
    expect((await stack.api.get(`/operations/${refused}`)).body['problem']).toMatchObject({ code: 'last-replica' });
    const facts = await resync({ copy: true, allowNoReplica: true });
    expect(facts.filter(({ type }) => /^(Node|Sync)/.test(type))).toMatchObject([{ data: { required: 0 } }, { type: 'NodeFenced' }, { type: 'NodeReturning' }, { type: 'NodeRejoined' }, { data: { required: 1 } }]);
  }, LIMIT_MS);

  it('has lost no acknowledged write', async () => {
    await writer.nextAcknowledged(60_000);
    const { missingIds, acknowledgedCount, longestGapMs } = await writer.stop();
    console.log(`${engine.id}: ${acknowledgedCount} writes, longest gap ${longestGapMs} ms.`);
    // Valkey and Redis acknowledge a write before they send it.
    expect(missingIds.length).toBeLessThanOrEqual(family === FAMILIES.redis ? 1 : 0);
  }, LIMIT_MS);
});
