import { existsSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { clusterStream, defaultVersionOf, findNode, type ClusterEvent, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { deployableEngines } from '@holdfast/engines/specs';
import { familyOf } from '../support/family-of.js';
import type { Writer } from '../../services/cli/src/demo/write-gap.js';
import { eventually } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { clusterIsAsFactsSay, writeTo } from '../support/mode-truth.js';
import { onServer } from '../support/servers/mysql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { shardsAreWhole } from '../support/servers/shards-truth.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted, targetOf } from '../support/truth.js';

/** Which engines to run: `valkey` and `redis` with shards, `mariadb` and `mysql` as groups. */
const ENGINES = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'valkey').split(',');
const LIMIT_MS = 300_000;

/** `victim`: of a group its first member, which clients write to and which is the first reference of a comparison. The key `b` lies in the first shard. */
const GROUP = {
  shape: { mode: 'multi-primary', nodes: 3 },
  victim: 0,
  prepare: ['create table cold (id int primary key, v text)', "insert into cold values (1, 'right')"],
  damage: ['/*M! set wsrep_on = 0 */', 'set sql_log_bin = 0', "update cold set v = 'wrong'"],
  damaged: 'app.cold',
  read: ['select v from cold'],
} as const;
const SHARDS = {
  shape: { mode: 'sharded', nodes: 6, shards: 3 },
  victim: 1,
  prepare: ['SET b right'],
  damage: ['CONFIG SET replica-read-only no', 'FLUSHALL', 'CONFIG SET replica-read-only yes'],
  damaged: 'db0',
  read: ['READONLY', 'GET b'],
} as const;

describe.each(deployableEngines().filter(({ id }) => ENGINES.includes(id)))('a group or shards of $id under writes', (engine) => {
  const name = `mended-${engine.id}`;
  const isSharded = familyOf(engine.id) === 'redis';
  const mode = isSharded ? SHARDS : GROUP;
  let stack: TestStack;
  let writer: Writer;
  let victim: ClusterNode;

  /** Returns the last answer, as JSON. */
  const run = async (node: ClusterNode, statements: readonly string[]): Promise<string> => {
    const target = await targetOf(stack, await readCluster(stack, name), node);
    const inTurn = async (ask: (statement: string) => Promise<unknown>): Promise<string> => {
      let answer: unknown;
      for (const statement of statements) answer = await ask(statement);
      return JSON.stringify(answer);
    };
    return isSharded ? onRedisServer(target, (ask) => inTurn((command) => ask(...command.split(' ')))) : onServer(target, (connection) => inTurn(async (sql) => (await connection.query(sql))[0]), 'app');
  };
  const begin = (input: object): Promise<string> => stack.api.accepted('POST', `/clusters/${name}/resync`, { confirm: name, ...input });
  const resync = async (input: object): Promise<unknown> => {
    await stack.succeeded(await begin(input), LIMIT_MS);
    const facts = (await stack.store.readStream(clusterStream((await readCluster(stack, name)).id))) as unknown as ClusterEvent[];
    return facts.findLast((fact) => fact.type === 'ClusterResynced' || fact.type === 'ClusterCompared')?.data.differences;
  };
  const failsWith = async (operation: string, code: string): Promise<void> => {
    expect(await stack.ended(operation, LIMIT_MS)).toBe('failed');
    expect((await stack.api.get(`/operations/${operation}`)).body['problem']).toMatchObject({ code });
  };
  const settles = (what: string, holds: (cluster: ExistingCluster) => boolean): Promise<ExistingCluster> =>
    eventually(what, 180_000, () => readCluster(stack, name).then((cluster) => (cluster.busyWith === undefined && holds(cluster) ? cluster : undefined)));
  const isWhole = async (): Promise<void> => {
    await (isSharded ? shardsAreWhole : clusterIsAsFactsSay)(stack, name);
    await holdsSoon(async () => expect((await stack.api.get(`/clusters/${name}`)).body['health']).toEqual({ state: 'healthy' }), 60_000);
  };

  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.succeeded(await stack.api.accepted('POST', '/clusters', { name, engine: engine.id, version: defaultVersionOf(engine), provider: 'local', ...mode.shape }), LIMIT_MS);
    const nodes = (await readCluster(stack, name)).nodes as [ClusterNode, ClusterNode];
    victim = nodes[mode.victim];
    await run(nodes[0], mode.prepare);
    await holdsSoon(async () => expect(await run(victim, mode.read)).toContain('right'));
    writer = await writeTo(stack, name);
  }, 2 * LIMIT_MS);
  afterAll(() => stack.stop(), LIMIT_MS);

  it('finds the one node whose data is wrong, and is degraded', async () => {
    await run(victim, mode.damage);
    expect(await resync({ rows: true, checkOnly: true })).toEqual([{ nodeId: victim.id, needsCopy: true, problem: expect.stringContaining(mode.damaged) }]);
    await holdsSoon(async () => expect((await stack.api.get(`/clusters/${name}`)).body['health']).toMatchObject({ state: 'degraded', evidence: expect.stringContaining(`${victim.name} differs`) }));
  }, LIMIT_MS);

  it('copies that node again although the worker is restarted meanwhile, and keeps its former data', async () => {
    if (isSharded) await failsWith(await begin({}), 'last-replica');
    const operation = await begin({ allowNoReplica: true });
    await stepStarted(stack, operation, 'align-node-1', LIMIT_MS);
    await stack.stopPart('worker');
    await stack.startPart('worker');
    await stack.succeeded(operation, LIMIT_MS);
    expect(await run(victim, mode.read)).toContain('right');
    const [, kept = ''] = /is preserved in (\S+)/.exec(JSON.stringify((await stack.api.get(`/operations/${operation}`)).body)) ?? [];
    expect(existsSync(kept)).toBe(true);
    await isWhole();
    expect(await resync({ rows: true })).toEqual([]);
  }, LIMIT_MS);

  if (isSharded) {
    it('finishes the node that it has begun when it is cancelled', async () => {
      const operation = await begin({ copy: true, allowNoReplica: true });
      await stepStarted(stack, operation, 'align-node-1', LIMIT_MS);
      expect((await stack.api.request('POST', `/operations/${operation}/cancel`, { reason: 'A test.' })).status).toBeLessThan(300);
      expect(await stack.ended(operation, LIMIT_MS)).toBe('cancelled');
      await isWhole();
    }, LIMIT_MS);

    it('records a takeover that the servers made while both nodes answered', async () => {
      await run(victim, ['CLUSTER FAILOVER']);
      await settles('the new primary is recorded', (cluster) => findNode(cluster, victim.id)?.role === 'shard-primary');
      await isWhole();
    }, LIMIT_MS);
  }

  it('does not replace a node whose machine answers', async () => {
    const replace = (await readCluster(stack, name)).nodes.at(-1)?.name;
    await failsWith(await stack.api.accepted('POST', `/clusters/${name}/nodes`, { replace }), 'machine-answers');
  }, LIMIT_MS);

  it('fails over from a machine that clients wrote to, and replaces it by itself', async () => {
    await loseMachine(stack, victim, 'local');
    expect(await stack.cli('clusters', 'auto-replace', name, 'on', '--after', '5s')).toMatchObject({ exitCode: 0 });
    const { nodes } = await settles('the node is replaced', (cluster) => findNode(cluster, victim.id) === undefined);
    expect(nodes).toHaveLength(mode.shape.nodes);
    await isWhole();
    expect(await run(nodes.at(-1) as ClusterNode, mode.read)).toContain('right');
  }, LIMIT_MS);

  it('has lost no acknowledged write', async () => {
    await writer.nextAcknowledged(60_000);
    const { missingIds, acknowledgedCount, longestGapMs } = await writer.stop();
    console.log(`${engine.id}: ${acknowledgedCount} writes, ${missingIds.length} lost, longest gap ${longestGapMs} ms.`);
    // Valkey and Redis acknowledge a write before they send it.
    expect(missingIds.length).toBeLessThanOrEqual(isSharded ? 1 : 0);
  }, LIMIT_MS);

  if (!isSharded) {
    it('is not stopped without the member that would stop last', async () => {
      await stack.api.request('PUT', `/clusters/${name}/settings`, { replaceAfterMs: 0 });
      await loseMachine(stack, (await readCluster(stack, name)).nodes.at(-1) as ClusterNode, 'local');
      await failsWith(await stack.api.accepted('POST', `/clusters/${name}/stop`, { confirm: name }), 'member-not-serving');
    }, LIMIT_MS);
  }
});
