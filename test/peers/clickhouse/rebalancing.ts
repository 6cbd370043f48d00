import { expect, jest } from '@jest/globals';
import { Sql } from '@holdfast/engines/clickhouse';
import { holdsSoon } from '../../support/holds-soon.js';
import type { PeersContext } from '../peers.contract.js';
import { Writes } from '../writes.js';
import { runOn, valuesOn } from './statements.js';

const ROWS = 12_000;
const interrupt = () => Promise.reject(new Error('interrupted'));

/** Calls `then` after the work's first long statement that has the words. */
export const afterStatement = async (words: string, then: () => Promise<void>, work: () => Promise<void> | undefined): Promise<void> => {
  const spy = jest.spyOn(Sql.prototype, 'runLong').mockImplementation(async function (this: Sql, _id, statement) {
    await this.run(statement);
    if (!statement.includes(words)) return;
    spy.mockRestore();
    await then();
  });
  await work()?.finally(() => spy.mockRestore());
};

const tablesOf = (name: string, engine = 'MergeTree', key = ', rand()'): string[] => [
  `CREATE TABLE wide.${name}_local (id UInt32) ENGINE = ${engine} PARTITION BY intDiv(id, 1000) ORDER BY id`,
  `CREATE TABLE wide.${name} AS wide.${name}_local ENGINE = Distributed(default, wide, ${name}_local${key})`,
];

/** Leaves room for the ids of `Writes`. */
const filling = (name: string, rows: number): string => `INSERT INTO wide.${name}_local SELECT number FROM numbers(100000, ${rows})`;

/** On three shards, before the fourth is added. */
export const beforeRebalancing = ({ scene, change }: PeersContext): void =>
  change('takes a table with a random sharding key', async () => {
    await runOn(scene, scene.members, 'CREATE DATABASE wide', ...tablesOf('early'), filling('early', 4_000));
  });

export const rebalancing = ({ scene, change }: PeersContext): void => {
  const rebalance = (peers = scene.peers) => scene.driver.rebalance?.(peers, scene.wait());
  const spreadOf = (name: string): Promise<number[]> =>
    Promise.all(scene.members.map(async (_, at) => Number(await valuesOn(scene, at, `SELECT count() FROM wide.${name}_local WHERE id >= 100000`))));
  const expectOnce = async (rows: number): Promise<void> =>
    expect(await valuesOn(scene, 0, 'SELECT count(), uniqExact(id) FROM wide.late')).toEqual([rows, rows]);

  change('has rebalanced existing rows onto the new shard', async () => {
    expect(await spreadOf('early')).toEqual([3_000, 3_000, 3_000, 3_000]);
  });

  change('rebalances no table whose key, engine or definition forbids it', async () => {
    const staying = { keyed: ['MergeTree', ', id'], keyless: ['MergeTree', ''], replacing: ['ReplacingMergeTree'], unlike: [], refreshed: [] };
    for (const [name, [engine, key]] of Object.entries<string[]>(staying)) {
      await runOn(scene, scene.members, ...tablesOf(name, engine, key));
      await runOn(scene, [scene.member()], filling(name, 2_000));
    }
    const view = 'CREATE MATERIALIZED VIEW wide.job REFRESH EVERY 1 YEAR TO wide.refreshed_local EMPTY AS SELECT 1 AS id';
    await runOn(scene, [scene.member(1)], 'ALTER TABLE wide.unlike_local ADD COLUMN more UInt8', view);
    await rebalance();
    for (const name of Object.keys(staying)) expect([name, await spreadOf(name)]).toEqual([name, [2_000, 0, 0, 0]]);
  });

  change('has each row once when it is interrupted while it rebalances, and spares a drained shard', async () => {
    await runOn(scene, scene.members, ...tablesOf('late'));
    await runOn(scene, [scene.member()], filling('late', ROWS));
    const drained = { ...scene.peers, members: scene.members.map((node, at) => ({ ...node, isDrained: at === 1 })) };
    for (const words of ['INSERT INTO', 'DETACH PART', 'MOVE PARTITION', 'DROP DETACHED', 'DROP TABLE']) {
      await expect(afterStatement(words, interrupt, () => rebalance(drained))).rejects.toThrow('interrupted');
      await scene.settled();
      await expectOnce(ROWS);
    }
    expect(await spreadOf('late')).toEqual([8_000, 0, 2_000, 2_000]);
  });

  change('rebalances without loss when the receiver is given up, or an earlier attempt detaches the part', async () => {
    await expect(afterStatement('DETACH PART', interrupt, rebalance)).rejects.toThrow('interrupted');
    await scene.driver.awaitSettled({ ...scene.peers, members: scene.members.toSpliced(1, 1) }, scene.wait());
    await expectOnce(ROWS);
    const spy = jest.spyOn(Sql.prototype, 'runLong').mockImplementation(async function (this: Sql, _id, statement) {
      const part = /_part = ('\w+')/.exec(statement)?.[1];
      if (part !== undefined) await runOn(scene, [scene.member()], `ALTER TABLE wide.late_local DETACH PART ${part}`);
      await this.run(statement);
      if (statement.includes('DROP TABLE')) await interrupt();
    });
    await expect(rebalance()?.finally(() => spy.mockRestore())).rejects.toThrow('interrupted');
    await expectOnce(ROWS);
  });

  change('rebalances the rest while a client writes, after both servers of a move were killed', async () => {
    const [both, writes] = [scene.members.slice(0, 2), new Writes('late')];
    const kill = async () => void (await Promise.all(both.map((node) => scene.kill(node))));
    await expect(afterStatement('DETACH PART', kill, rebalance)).rejects.toMatchObject({ name: 'NodeNotAnswering' });
    await Promise.all(both.map((node) => scene.driver.start(node, scene.peers, 'restart', scene.wait())));
    await holdsSoon(async () => void (await spreadOf('late')), 120_000);
    const admin = { user: 'admin', password: scene.credentials.administrator?.password ?? '', database: 'wide' };
    const { errors, count } = await scene.connected((client) => writes.during(client, () => scene.twice(rebalance)), admin);
    expect([errors, count > 0, await spreadOf('late')]).toEqual([[], true, [3_000, 3_000, 3_000, 3_000]]);
    await expectOnce(ROWS + count);
    await runOn(scene, scene.members, 'DROP DATABASE wide SYNC');
  });
};
