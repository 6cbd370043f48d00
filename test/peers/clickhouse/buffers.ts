import { expect, jest } from '@jest/globals';
import { Sql } from '@holdfast/engines/clickhouse';
import type { PeersContext } from '../peers.contract.js';
import { STOP_MS } from '../peers.scene.js';
import { runOn, valuesOn } from './statements.js';

/** A Buffer table that does not flush by itself during a test. */
const bufferOf = (name: string, target: string): string =>
  `CREATE TABLE held.${name} (id UInt32) ENGINE = Buffer(held, ${target}, 1, 9000, 9000, 9000, 9000, 9000000, 9000000)`;

const TABLES = [
  'CREATE DATABASE held',
  'CREATE TABLE held.stored (id UInt32, CONSTRAINT small CHECK id < 100) ENGINE = MergeTree ORDER BY id',
  'CREATE TABLE held.spread (id UInt32) ENGINE = Distributed(default, held, stored, id)',
  bufferOf('broken', 'stored'),
  bufferOf('direct', 'stored'),
  bufferOf('indirect', 'direct'),
  bufferOf('spreading', 'spread'),
];

export const buffers = ({ scene, check }: PeersContext): void => {
  const run = (...statements: string[]): Promise<void> => runOn(scene, [scene.member()], ...statements);
  const stored = (): Promise<unknown[]> => valuesOn(scene, 0, 'SELECT id FROM held.spread ORDER BY id');
  const withTables = (title: string, work: () => Promise<void>): void =>
    check(title, async () => {
      await runOn(scene, scene.members, ...TABLES);
      await work().finally(() => runOn(scene, scene.members, 'DROP DATABASE held SYNC'));
    });

  check('closes idle connections before a shutdown gives up on them and on Buffer tables', async () => {
    const settings = "SELECT toUInt32(value) FROM system.server_settings WHERE name IN ('keep_alive_timeout', 'shutdown_wait_unfinished') ORDER BY name";
    expect(await valuesOn(scene, 0, settings)).toEqual([10, 20]);
  });

  withTables('flushes chained Buffer tables before a stop, and stops although another cannot be flushed', async () => {
    await run('INSERT INTO held.broken VALUES (100)', 'INSERT INTO held.direct VALUES (1)', 'INSERT INTO held.indirect VALUES (2)');
    await scene.restart(scene.member());
    expect(await stored()).toEqual([1, 2]);
  });

  withTables('keeps each row of a Buffer table once when it is flushed while another shard is down', async () => {
    await run('INSERT INTO held.spreading SELECT number FROM numbers(4)');
    await scene.driver.stop(scene.member(-1), scene.credentials, STOP_MS);
    await scene.driver.stop(scene.member(), scene.credentials, STOP_MS);
    await scene.start(scene.member(), scene.member(-1));
    await run('SYSTEM FLUSH DISTRIBUTED held.spread');
    expect(await stored()).toEqual([0, 1, 2, 3]);
  });

  withTables('flushes what a Buffer table gets just before its shard is closed', async () => {
    const { machine } = scene.member();
    let written = 0;
    const own = new Sql(scene.member(), scene.credentials.superuser);
    const spies = [
      // Rows arrive after each reload, since the stand-in restarts for one. The superuser writes as a session that is still open would.
      jest.spyOn(Sql.prototype, 'reload').mockImplementation(async function (this: Sql) {
        await this.run('SYSTEM RELOAD CONFIG');
        if (this.server.name === own.server.name) await own.run(`INSERT INTO held.direct VALUES (${++written})`);
      }),
      jest.spyOn(machine, 'stopService').mockImplementation(() => {
        jest.restoreAllMocks();
        return Promise.reject(new Error('interrupted'));
      }),
    ];
    const removal = scene.driver.decommission(scene.member(), scene.peers, scene.wait());
    await expect(removal.finally(() => spies.forEach((spy) => spy.mockRestore()))).rejects.toThrow('interrupted');
    await scene.driver.resume?.(scene.peers, scene.wait());
    expect(written).toBeGreaterThan(0);
    expect(await stored()).toEqual(Array.from({ length: written }, (_, at) => at + 1));
  });
};
