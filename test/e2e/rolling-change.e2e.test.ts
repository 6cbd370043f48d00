import { afterAll, afterEach, beforeAll, describe, expect, it } from '@jest/globals';
import { clusterStream, servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { leftovers } from '../support/leftovers.js';
import { clusterIsAsFactsSay, writeTo } from '../support/mode-truth.js';
import { underPooledClients } from '../support/pooled-clients.js';
import type { ServerTarget } from '../support/servers/index.js';
import { onServer as onMysql } from '../support/servers/mysql-asker.js';
import { onServer } from '../support/servers/postgresql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { signalAll } from '../support/signal-all.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted, stopWriters, targetOf } from '../support/truth.js';

const PATIENCE_MS = 600_000;
const MODES: Readonly<Record<string, object>> = {
  group: { mode: 'multi-primary' },
  sharded: { mode: 'sharded', nodes: 6, shards: 3, replicasPerShard: 1 },
};

/** Asks a primary whether its writes need a replica. */
const needsReplica = async (engine: string, target: ServerTarget): Promise<boolean> => {
  if (engine === 'postgresql')
    return onServer(target, async (client) => (await client.query(`select from pg_stat_replication where sync_state = 'quorum'`)).rowCount !== 0);
  if (engine === 'valkey') return onRedisServer(target, async (ask) => ((await ask('CONFIG', 'GET', 'min-replicas-to-write')) as string[])[1] === '1');
  const sql = `show global status where variable_name in ('Rpl_semi_sync_master_status', 'Rpl_semi_sync_source_status')`;
  return onMysql(target, async (connection) => JSON.stringify((await connection.query(sql))[0]).includes('"ON"'));
};

let stack: TestStack;
beforeAll(async () => {
  stack = await TestStack.start();
}, PATIENCE_MS);
afterEach(stopWriters);
afterAll(() => stack.stop(), PATIENCE_MS);

describe.each((process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql').split(' '))('%s', (name) => {
  const [engine = '', mode = ''] = name.split('-');
  const provider = (): LocalProvider => new LocalProvider({ rootDirectory: stack.configuration.machinesDirectory, toolsDirectory: stack.configuration.tools });
  const nodes = async (): Promise<readonly ClusterNode[]> => (await readCluster(stack, name)).nodes;
  const stepOf = (verb: string, node: ClusterNode): string => `${verb}-node-${node.name.split('-').at(-1)}`;
  // The watcher may be repairing.
  const begin = (path: string, body = {}): Promise<string> =>
    eventually(`${path} is accepted`, 60_000, () => stack.api.accepted('POST', `/clusters/${name}${path}`, body));
  const countOf = async (operationId: string, type: string): Promise<number> => {
    const facts = await stack.store.readStream(clusterStream((await readCluster(stack, name)).id));
    return facts.filter((fact) => fact.meta.correlationId === operationId && fact.type === type).length;
  };
  const withoutLoss = async (work: () => Promise<unknown>): Promise<void> => {
    const writer = await writeTo(stack, name);
    await work();
    await writer.nextAcknowledged(60_000);
    expect((await writer.stop()).missingIds).toEqual([]);
  };
  const setReplication = async (to: string): Promise<void> => {
    await stack.succeeded(await begin('/replication', { to }));
    const cluster = await readCluster(stack, name);
    for (const node of cluster.nodes.filter(({ role }) => role.endsWith('primary'))) {
      expect(await needsReplica(engine, await targetOf(stack, cluster, node))).toBe(to === 'sync');
    }
    await eventually('the API shows it', 30_000, async () => (await stack.api.get(`/clusters/${name}`)).body['replication'] === to || undefined);
  };
  const reboot = async (): Promise<void> => {
    const id = await begin('/reboot');
    await stack.succeeded(id);
    const all = await nodes();
    expect([await countOf(id, 'NodeRebooted'), await countOf(id, 'NodePromoted')]).toEqual([
      all.length,
      all.filter(({ role }) => role.endsWith('primary')).length,
    ]);
    await clusterIsAsFactsSay(stack, name);
  };
  const testIf = (holds: boolean, title: string, work: () => Promise<unknown>): void => {
    if (holds) it(title, async () => void (await work()), PATIENCE_MS);
  };

  beforeAll(() => stack.deploy(name, { engine, version: findEngine(engine)?.defaultVersion ?? findEngine(engine)?.versions[0], ...MODES[mode] }), PATIENCE_MS);
  afterAll(async () => {
    await Promise.all((await nodes()).map(({ id }) => provider().destroy(id)));
  }, PATIENCE_MS);

  testIf(mode === '' || mode === 'sharded', 'becomes synchronous and asynchronous under a writer', () =>
    withoutLoss(async () => {
      for (const to of mode === '' ? ['sync', 'async', 'sync'] : ['sync', 'async']) await setReplication(to);
    }),
  );

  testIf(name !== 'postgresql', 'reboots every node with one switchover for each primary', () => withoutLoss(() => reboot()));

  testIf(name === 'postgresql', 'reboots every node with one switchover, and no error for pooled clients', async () => {
    expect((await stack.cli('clusters', 'enable-pool', name, '--yes', '--wait')).exitCode).toBe(0);
    const url = clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body, 'pooled');
    expect(await underPooledClients(url, () => reboot())).toMatchObject({ errors: [], missingCount: 0 });
  });

  testIf(name === 'postgresql', 'makes way for a failover if the primary hangs while a replica is down', () =>
    withoutLoss(async () => {
      const before = await readCluster(stack, name);
      const primary = servingPrimaryOf(before);
      const id = await begin('/reboot');
      await stepStarted(
        stack,
        id,
        stepOf(
          'reboot',
          before.nodes.find(({ role }) => role === 'replica')!,
        ),
        120_000,
      );
      signalAll((await leftovers(stack, primary.id)).processes, 'SIGSTOP');
      expect(['failed', 'cancelled']).toContain(await stack.ended(id, 120_000));
      await eventually('a replica takes over', 120_000, async () => servingPrimaryOf(await readCluster(stack, name)).id !== primary.id || undefined);
      await stack.succeeded(await begin('/repair'));
      await clusterIsAsFactsSay(stack, name);
    }),
  );

  it(
    'stops at a node that does not come back, and keeps serving',
    () =>
      withoutLoss(async () => {
        const all = await nodes();
        // PostgreSQL loses its last node, past the point of no return. The others lose their first.
        const lost = mode === 'group' ? all[1]! : all.find(({ role }) => role.endsWith(name === 'postgresql' ? 'primary' : 'replica'))!;
        const id = await begin('/reboot');
        await stepStarted(stack, id, stepOf('reboot', lost), 120_000);
        // Otherwise the node could be back before it is destroyed.
        await stack.kill('worker');
        await provider().destroy(lost.id);
        await stack.startPart('worker');
        expect(await stack.ended(id, 120_000)).toBe('failed');
        const problem = await eventually('the problem shows', 30_000, async () => (await stack.api.get(`/operations/${id}`)).body['problem']);
        expect(problem).toMatchObject({ code: 'node-not-back', message: expect.stringContaining(`${lost.name} did not come back`) });
        if (name !== 'postgresql') expect(await countOf(id, 'NodeRebooted')).toBeLessThan(2);
        if (mode === '') await setReplication('async');
      }),
    PATIENCE_MS,
  );
});
