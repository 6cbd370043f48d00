// MariaDB 11.4 changed defaults that the driver relies on: servers make their own certificates, and keep binary logs for replicas that never come.
import { readFile } from 'node:fs/promises';
import type { EngineNode } from '@holdfast/domain';
import { MARIADB } from '@holdfast/engines/mysql';
import { replicatedPasswords } from '../../../../engines/src/mysql/internal-passwords.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, connectTo } from './engine-mysql.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { type EngineHarness, type MakeEngineHarness, never, readRows, writeRows } from '../engine.harness.js';
import { identityFor } from '../node-identity.js';

const OWN_HOST = 'SELECT HOST FROM information_schema.PROCESSLIST WHERE ID = CONNECTION_ID()';

const oldestLog = async (node: EngineNode): Promise<unknown> => (await ask(node, 'SHOW BINARY LOGS'))[0]?.['Log_name'];

const replicationThreads = async (node: EngineNode): Promise<unknown[]> =>
  (await ask(node, "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND IN ('Slave_IO', 'Slave_SQL') ORDER BY ID")).map((row) => row['ID']);

export const mariadbDefaults = (name: string, make: MakeEngineHarness): void => {
  describe(`${name} without certificates`, () => {
    let harness: EngineHarness;
    let primary: EngineNode;
    let replica: EngineNode;

    beforeAll(async () => {
      harness = await make();
      const { engine, credentials } = harness;
      [primary, replica] = [await harness.createNode('plain-1'), await harness.createNode('plain-2')];
      for (const node of [primary, replica]) await engine.install(node);
      await engine.startAsPrimary(primary, credentials);
      await writeRows(harness, primary, [1]);
      await engine.reserveReplica(primary, replica.name, credentials);
      await engine.cloneFrom(replica, primary, credentials, never());
      await engine.followUpstream(replica, primary, credentials);
      await engine.waitUntilCaughtUp(replica, primary, credentials, never());
    }, TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

    it('leaves a replica alone that follows already', async () => {
      const before = await replicationThreads(replica);
      await harness.engine.followUpstream(replica, primary, harness.credentials);
      expect([before.length, await replicationThreads(replica)]).toEqual([2, before]);
    });

    it('does not disconnect a replica for a new password while it lags', async () => {
      await ask(replica, 'STOP REPLICA SQL_THREAD');
      await ask(primary, 'CREATE DATABASE lagging');
      const received = async () => (await ask(replica, 'SHOW REPLICA STATUS'))[0]?.['Gtid_IO_Pos'];
      await holdsSoon(async () => expect([{ position: await received() }]).toEqual(await ask(primary, 'SELECT @@gtid_binlog_pos AS position')));
      const before = await replicationThreads(replica);
      await expect(replicatedPasswords(MARIADB).use(replica, harness.credentials, never())).rejects.toThrow('lags by more');
      const after = await replicationThreads(replica);
      await ask(replica, 'START REPLICA');
      expect(after).toEqual(before);
    });

    it('probes an idle client within 10 s', async () => {
      const client = await connectTo(primary.machine.address, primary.port);
      const ends = [primary.port, Number(String((await client.query(OWN_HOST))[0]?.['HOST']).split(':')[1])];
      const [server, peer] = ends.map((port) => port.toString(16).toUpperCase().padStart(4, '0'));
      // The socket's timer: 02 for keepalive, and the hundredths of a second until it fires. See proc_net_tcp(5).
      const timer = new RegExp(`:${server} \\w+:${peer} 01 \\S+ 02:(\\w+)`);
      await holdsSoon(async () => {
        expect(parseInt(timer.exec(await readFile('/proc/net/tcp', 'utf8'))?.[1] ?? '', 16)).toBeLessThanOrEqual(1_000);
      }, 3_000).finally(client.close);
    });

    it('lets the binary log expire on a server that no replica reads from', async () => {
      const before = await oldestLog(replica);
      await ask(replica, 'SET GLOBAL binlog_expire_logs_seconds = 1');
      await holdsSoon(async () => {
        await ask(replica, 'FLUSH LOCAL BINARY LOGS');
        expect(await oldestLog(replica)).not.toBe(before);
      }, 15_000);
    });

    it(
      'takes its first certificate as a replica, and not yet as a primary',
      async () => {
        const { engine, credentials } = harness;
        const identity = await identityFor(replica);
        expect(await engine.certify?.(replica, identity, credentials)).toBe(true);
        expect(await engine.certify?.(primary, await identityFor(primary), credentials)).toBe(false);
        await writeRows(harness, primary, [2]);
        await engine.waitUntilCaughtUp({ ...replica, authority: identity.authority }, primary, credentials, never());
        expect(await readRows(harness, replica)).toEqual([1, 2]);
      },
      TEST_TIMEOUT_MS,
    );
  });
};
