// Shards on the makers' library, or on the server in HOLDFAST_CLICKHOUSE. See test/peers/clickhouse/stand-in.py for what the library cannot show.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, jest } from '@jest/globals';
import type { AcceptedLogins } from '@holdfast/domain';
import { Sql } from '@holdfast/engines/clickhouse';
import { traitsOf } from '@holdfast/engines/specs';
import { buffers } from '../../../peers/clickhouse/buffers.js';
import { SUBJECT } from '../../../peers/clickhouse/client.js';
import { closing } from '../../../peers/clickhouse/closing.js';
import { beforeLookups, lookupTables } from '../../../peers/clickhouse/lookups.js';
import { afterStatement, beforeRebalancing, rebalancing } from '../../../peers/clickhouse/rebalancing.js';
import { asAdministrator, runOn, SHOP, SHOP_SUMMARY, valuesOn } from '../../../peers/clickhouse/statements.js';
import { furtherSecrets } from '../../../peers/clickhouse/further-secrets.js';
import { lastBackup } from '../../../peers/last-backup.js';
import { expectWhole, peersContract, type PeersContext } from '../../../peers/peers.contract.js';
import { newPassword, seedsOf } from '../../../peers/peers.scene.js';

let summary: unknown[];

const accounts = ({ scene, check }: PeersContext): void => {
  check('keeps clients from the superuser, from files and from other databases', async () => {
    const [node, { application }] = [scene.member(), scene.credentials];
    for (const sql of [new Sql(node, application), asAdministrator(scene, node)]) {
      for (const statement of [
        "ALTER USER holdfast IDENTIFIED BY 'x'",
        "SELECT * FROM file('x', 'LineAsString')",
        'CREATE VIEW app.v DEFINER = holdfast AS SELECT 1',
      ]) {
        await expect(sql.run(statement)).rejects.toThrow(/ACCESS_DENIED|ACCESS_STORAGE_READONLY/);
      }
    }
    await expect(new Sql(node, application).run('SELECT * FROM shop.orders')).rejects.toThrow(/ACCESS_DENIED/);
    await expect(new Sql(node, application).run('SELECT * FROM cluster(default, shop.totals_local)')).rejects.toThrow(/ACCESS_DENIED/);
  });

  check('lets no client choose a disk or skip the check of a mutation', async () => {
    for (const statement of ["CREATE TABLE app.d (id UInt8) ORDER BY id SETTINGS disk = 'default'", 'SELECT 1 SETTINGS validate_mutation_query = 0']) {
      await expect(valuesOn(scene, 0, statement)).rejects.toThrow(/SETTING_CONSTRAINT_VIOLATION/);
    }
  });

  check('accepts two passwords during a grace period', async () => {
    const [node, passwords, { application }] = [scene.member(), scene.part('passwords'), scene.credentials];
    const both: AcceptedLogins = [application, { user: 'app', password: newPassword() }];
    await passwords.set(node, 'app', both, scene.credentials);
    expect(await passwords.compare(node, 'app', both, scene.credentials)).toEqual({ hasAll: true, hasOthers: false });
    expect(await passwords.compare(node, 'app', [{ user: 'app', password: 'other' }], scene.credentials)).toEqual({ hasAll: false, hasOthers: true });
  });

  check('has its parameter and memory limit in force, and refuses a bad value', async () => {
    const inForce = "SELECT getSetting('max_execution_time'), value FROM system.server_settings WHERE name = 'max_server_memory_usage'";
    expect(await valuesOn(scene, 0, inForce)).toEqual([600, String(Math.floor(0.9 * scene.member().memoryBytes))]);
    await expect(scene.driver.configure(scene.member(), { parameters: { max_threads: 'many' } }, scene.credentials)).rejects.toThrow(/whole number/);
  });

  // The library is built without the reporter and its settings, so it cannot be asked.
  check('is configured to send no crash reports', async () => {
    for (const { machine } of scene.members) {
      const config = (await machine.readFile('etc/config.xml')).replaceAll(/\s/g, '');
      expect(config).toContain('<send_crash_reports><enabled>false</enabled><send_logical_errors>false</send_logical_errors></send_crash_reports>');
    }
  });

  check('gives a snippet that connects', async () => {
    const { machine, authority = '' } = scene.member();
    await machine.writeFile('ca.pem', authority);
    const snippet = traitsOf('clickhouse').client.snippet?.text({ ...scene.credentials.application, seeds: seedsOf(scene.members), isEncrypted: true });
    const running = promisify(execFile)(process.execPath, ['--input-type=module']);
    running.child.stdin?.end(`process.chdir(${JSON.stringify(machine.dataDirectory)});
${snippet}
const answer = await client.query({ query: 'SELECT currentUser(), currentDatabase(), count() > 0 FROM kept', format: 'TabSeparated' });
process.stdout.write(await answer.text());
await client.close();`);
    expect((await running).stdout).toBe('app\tapp\t1\n');
  });
};

const refusals = (context: PeersContext): void => {
  const { scene, check, change } = context;
  const spread = 'CREATE TABLE odd.spread AS odd.t ENGINE = Distributed(default, odd, t)';
  const cases: [string, string[], RegExp][] = [
    ['Log', [], /engine Log/],
    ['MergeTree ORDER BY id', [], /no Distributed table/],
    ['ReplacingMergeTree ORDER BY id', [spread], /without a version column/],
    ['MergeTree ORDER BY id', [spread], /is missing on/],
    ['MergeTree ORDER BY id', ['ALTER TABLE odd.t DETACH PARTITION tuple()'], /detached parts/],
  ];
  change('refuses to remove a shard whose rows would be lost, doubled or reordered', async () => {
    for (const [engine, more, why] of cases) {
      await runOn(scene, [scene.member()], 'CREATE DATABASE odd', `CREATE TABLE odd.t (id UInt8) ENGINE = ${engine}`, 'INSERT INTO odd.t VALUES (1)', ...more);
      expect(await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers)).toMatch(why);
      await expect(scene.driver.drain?.(scene.member(), scene.peers, scene.wait())).rejects.toThrow(why);
      await runOn(scene, [scene.member()], 'DROP DATABASE odd SYNC');
    }
  });

  check('refuses to remove a shard with a partition that fits on no other', async () => {
    const metrics = { ...(await scene.member().machine.metrics()), diskFreeBytes: 1_000 };
    const spies = scene.members.map(({ machine }) => jest.spyOn(machine, 'metrics').mockResolvedValue(metrics));
    const why = await scene.driver.whyUnsafeToRemove(scene.member(), scene.peers).finally(() => spies.forEach((spy) => spy.mockRestore()));
    expect(why).toMatch(/left for the partition/);
  });

  check('refuses to remove the last shard', async () => {
    expect(await scene.driver.whyUnsafeToRemove(scene.member(), { ...scene.peers, members: [scene.member()] })).toMatch(/No other shard/);
  });

  change('reports a killed shard, acknowledges no row for it, and changes no member meanwhile', async () => {
    const lost = scene.member(-1);
    await scene.kill(lost);
    expect(await scene.health(scene.member())).toMatchObject({ data: 'unavailable', detail: '2 of 3 shards answer' });
    await expect(valuesOn(scene, 0, 'INSERT INTO shop.orders VALUES (2)')).rejects.toThrow();
    expect(await scene.driver.whyUnsafeToRemove(lost, scene.peers)).toMatch(/only copy/);
    expect(await scene.driver.whyUnsafeToAdd?.(scene.peers)).toMatch(/does not answer/);
    await scene.start(lost);
    await expectWhole(context);
  });
};

/** Drains the founder, and calls `then` after the first statement that has the words. */
const drainWith = ({ scene }: PeersContext, words: string, then: () => Promise<void>): Promise<void> =>
  afterStatement(words, then, () => scene.driver.drain?.(scene.member(), scene.peers, scene.wait()));

const expectEachRowOnce = async ({ scene, writes }: PeersContext): Promise<void> => {
  const ids = await scene.connected((client) => client.read(writes.name));
  expect([ids.length, writes.acknowledged.filter((id) => !ids.includes(id))]).toEqual([new Set(ids).size, []]);
  expect(await valuesOn(scene, -1, SHOP_SUMMARY)).toEqual(summary);
};

const moving = (context: PeersContext): void => {
  const { scene, writes, change } = context;
  const rowsOn = async (index: number): Promise<number> => Number(await valuesOn(scene, index, 'SELECT count() FROM app.kept_local'));

  change('gives the new shard the schema and new rows', async () => {
    await scene.connected((client) => writes.add(client, 4));
    expect(await rowsOn(-1)).toBeGreaterThan(0);
    await expectEachRowOnce(context);
  });

  change('has each row once when a drain is interrupted after any statement of a move', async () => {
    for (const words of ['INSERT INTO', 'DETACH PART', 'MOVE PARTITION', 'DROP DETACHED', 'DROP TABLE']) {
      await expect(drainWith(context, words, () => Promise.reject(new Error('interrupted')))).rejects.toThrow('interrupted');
      await scene.settled();
      await expectEachRowOnce(context);
    }
  });

  change('has each row once when a part is merged while it is copied, and fills a drained shard only when it is resumed', async () => {
    await runOn(scene, [scene.member()], 'INSERT INTO app.kept_local VALUES (1000000)');
    await drainWith(context, '`kept_local` WHERE _part', () => runOn(scene, [scene.member()], 'OPTIMIZE TABLE app.kept_local FINAL'));
    await scene.connected((client) => writes.add(client, 4));
    expect(await rowsOn(0)).toBe(0);
    await expectEachRowOnce(context);
    await scene.driver.resume?.(scene.peers, scene.wait());
    await scene.connected((client) => writes.add(client, 8));
    expect(await rowsOn(0)).toBe(2);
  });

  change('keeps a shard’s rows visible when its removal fails, and takes writes again when it is resumed', async () => {
    const node = scene.member();
    const spy = jest.spyOn(node.machine, 'stopService').mockImplementationOnce(async () => {
      await new Sql(node, scene.credentials.superuser).run('INSERT INTO app.kept_local VALUES (2000000)');
      throw new Error('interrupted');
    });
    await expect(scene.driver.decommission(node, scene.peers, scene.wait()).finally(() => spy.mockRestore())).rejects.toThrow('interrupted');
    expect(await valuesOn(scene, -1, 'SELECT max(id) FROM app.kept')).toEqual([2_000_000]);
    await scene.driver.resume?.(scene.peers, scene.wait());
    await scene.connected((client) => writes.add(client, 8));
  });

  change('gives up a node that never started', async () => {
    const node = await scene.newMember();
    await scene.twice((peers, wait) => scene.driver.decommission(node, peers, wait));
    scene.leaveOut(node);
    await expectWhole(context);
  });
};

const hiddenRows = ({ scene, writes, check }: PeersContext): void => {
  // The check does not ask Keeper, so four shards can stand in for replicas.
  const whyReplicaStays = () => scene.driver.whyUnsafeToRemove(scene.member(), { ...scene.peers, mode: 'multi-primary' });
  for (const [problem, statement] of Object.entries({
    'is detached': 'VERB TABLE app.own',
    'has detached parts': 'ALTER TABLE app.own VERB PARTITION tuple()',
  })) {
    check(`refuses to remove a replica with a table that ${problem}`, async () => {
      await scene.driver.drain?.(scene.member(), scene.peers, scene.wait());
      expect(await whyReplicaStays()).toBeUndefined();
      await runOn(scene, [scene.member()], 'CREATE TABLE app.own ENGINE = MergeTree ORDER BY id AS SELECT 1 AS id', statement.replace('VERB', 'DETACH'));
      const why = await whyReplicaStays();
      await runOn(scene, [scene.member()], statement.replace('VERB', 'ATTACH'), 'DROP TABLE app.own SYNC');
      expect(why).toContain(`app.own ${problem}`);
    });
  }

  check('fills the drained shard again', async () => {
    await scene.driver.resume?.(scene.peers, scene.wait());
    await scene.connected((client) => writes.add(client, 8));
  });
};

peersContract({
  subject: SUBJECT,
  furtherSecrets,
  specifics: (context) => {
    const { scene, change } = context;
    change('lets the administrator create a database with views', async () => {
      await runOn(scene, scene.members, ...SHOP);
      await runOn(scene, [scene.member()], 'INSERT INTO shop.orders SELECT number FROM numbers(1500)');
      summary = await valuesOn(scene, 0, SHOP_SUMMARY);
      expect(summary).toEqual([1500, 1500, expect.any(Number), 4]);
    });
    accounts(context);
    refusals(context);
    closing(context);
    lastBackup(context);
    beforeRebalancing(context);
    beforeLookups(context);
  },
  afterAdding: (context) => {
    rebalancing(context);
    lookupTables(context);
    moving(context);
    buffers(context);
    hiddenRows(context);
  },
  afterReplacing: (context) => context.check('has each row once after the founder was removed', () => expectEachRowOnce(context)),
  restored: async (copy) => expect(await valuesOn(copy, 0, SHOP_SUMMARY)).toEqual(summary),
});
