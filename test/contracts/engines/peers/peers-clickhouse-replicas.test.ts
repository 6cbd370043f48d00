// The steps of a joining replica that an old server can run. It shows nothing of Keeper, Replicated databases or SYSTEM DROP REPLICA.
import { afterAll, describe, expect } from '@jest/globals';
import type { PeerWait } from '@holdfast/domain';
import { awaitFetched, copyTables, KeeperClient, replicaNameOf, type Sql } from '@holdfast/engines/clickhouse';
import { OldServers } from '../../../peers/clickhouse/old-servers.js';
import { inOrder, STEP_MS } from '../../../peers/in-order.js';
import { holdsSoon } from '../../../support/holds-soon.js';

const patiently = (ms = 60_000): PeerWait => ({ signal: AbortSignal.timeout(ms), onProgress: () => undefined });
const idsOn = (sql: Sql): Promise<number[]> => sql.column('SELECT id FROM a_view ORDER BY id');

describe('replicas of ClickHouse 18.16', () => {
  const servers = new OldServers();
  const { change } = inOrder(async () =>
    JSON.stringify(await Promise.all(['replicas', 'replication_queue'].map((table) => third.run(`SELECT * FROM system.${table}`)))),
  );
  const start = (number: number): Promise<Sql> => servers.start(replicaNameOf({ number }));
  let founder: Sql, second: Sql, third: Sql;
  afterAll(() => servers.close(), STEP_MS);

  change('gives a new replica the tables, also when repeated', async () => {
    await servers.startKeeper();
    [founder, second, third] = [await start(1), await start(2), await start(3)];
    await founder.run("CREATE TABLE kept (id UInt32) ENGINE = ReplicatedMergeTree('/tables/kept', '{replica}') ORDER BY id");
    await founder.run('CREATE VIEW a_view AS SELECT id FROM kept');
    await copyTables(founder, second);
    await copyTables(founder, second);
    await awaitFetched(second, patiently());
    for (const id of [1, 2, 3]) await founder.run(`INSERT INTO kept VALUES (${id})`);
    expect(await idsOn(second)).toEqual([1, 2, 3]);
  });

  change('waits for a replica that answers queries before it has the rows', async () => {
    servers.signal(second, 'SIGSTOP');
    await founder.run('SYSTEM STOP REPLICATED SENDS');
    await copyTables(founder, third);
    await expect(awaitFetched(third, patiently(3_000))).rejects.toMatchObject({ name: 'TimeoutError' });
    expect(await idsOn(third)).toEqual([]);
    servers.signal(second, 'SIGCONT');
    for (const verb of ['DETACH', 'ATTACH']) await founder.run(`${verb} TABLE kept`);
    await awaitFetched(third, patiently());
    expect(await idsOn(third)).toEqual([1, 2, 3]);
  });

  change('keeps what a killed founder has acknowledged with a quorum, and takes more', async () => {
    await founder.run('INSERT INTO kept VALUES (4)');
    await servers.kill(founder);
    await second.run('INSERT INTO kept VALUES (5)');
    await awaitFetched(third, patiently());
    expect(await idsOn(third)).toEqual([1, 2, 3, 4, 5]);
  });

  change('cannot replace a lost disk under its former name, and does under a new one', async () => {
    await expect(copyTables(second, await start(1))).rejects.toThrow(/already exists/);
    const successor = await start(4);
    await copyTables(second, successor);
    await awaitFetched(successor, patiently());
    expect(await idsOn(successor)).toEqual([1, 2, 3, 4, 5]);
  });

  const read = (path) => new KeeperClient({ name: 'keeper', port: servers.keeperPort, machine: { address: '127.0.0.1' } }).read(path);

  change('reads a path over the ZooKeeper protocol', async () => {
    const [columns] = await second.column("SELECT value FROM system.zookeeper WHERE path = '/tables/kept' AND name = 'columns'");
    expect([await read('/tables/kept/columns'), await read('/tables')]).toEqual([columns, '']);
    await expect(read('/missing')).rejects.toThrow(/error -101/);
  });

  change('still answers without its coordinator, which only is_readonly shows', async () => {
    await servers.kill('keeper');
    expect(await read('/tables')).toBeUndefined();
    await holdsSoon(async () => expect(await second.column('SELECT is_readonly FROM system.replicas')).toEqual([1]), 120_000);
    expect(await idsOn(second)).toHaveLength(5);
  });
});
