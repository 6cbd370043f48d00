// Who may speak on the port of a group's messages.
import { once } from 'node:events';
import { connect } from 'node:tls';
import { expect, it } from '@jest/globals';
import { createConnection } from 'mysql2/promise';
import type { EngineNode, Identity } from '@holdfast/domain';
import { MYSQL, mysqlMonitor } from '@holdfast/engines/mysql';
import { toolPassword } from '../../../../engines/src/mysql/accounts.js';
import { holdsSoon } from '../../../support/holds-soon.js';
import { never } from '../engine.harness.js';
import { expectWhole, type GroupContext, LEAVE_MS, look, TEST_TIMEOUT_MS, third, write } from '../multi-primary-engine.contract-context.js';
import { deployGroup } from '../multi-primary-engine.harness.js';
import { identityFor, installWithCertificate } from '../node-identity.js';
import { ask, type Client, connectTo, inOneSession, MYSQL_CREDENTIALS } from './engine-mysql.harness.js';

const DENIED = 'ER_ACCESS_DENIED_ERROR';

const groupPortOf = async (node: EngineNode): Promise<{ host: string; port: number }> => {
  const [row] = await ask(node, 'SELECT @@global.group_replication_local_address AS address');
  const [host = '', port] = String(row?.['address']).split(':');
  return { host, port: Number(port) };
};

/** Logs in as a member does. Returns the error's code, or `admitted`. */
const logIn = async (at: EngineNode, name: string, identity?: Identity, password: string = toolPassword(MYSQL_CREDENTIALS)): Promise<unknown> => {
  const ssl = { rejectUnauthorized: false, ...(identity && { key: identity.key, cert: identity.certificate }) };
  try {
    (await createConnection({ ...(await groupPortOf(at)), user: `replica:${name}`, password, ssl })).destroy();
    return 'admitted';
  } catch (error) {
    return (error as { code?: string }).code;
  }
};

/** A port that asks for no login begins with TLS, and then takes the group's messages. */
const acceptsBareTls = async (node: EngineNode): Promise<boolean> => {
  const socket = connect({ ...(await groupPortOf(node)), rejectUnauthorized: false, maxVersion: 'TLSv1.2' });
  return once(socket, 'secureConnect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
};

const expectOpen = async (members: readonly EngineNode[], isOpen: boolean): Promise<void> => {
  for (const node of members) {
    expect(await acceptsBareTls(node)).toBe(isOpen);
    expect(await mysqlMonitor(MYSQL).isOpenToPeers?.(node, MYSQL_CREDENTIALS.superuser)).toBe(isOpen);
  }
};

export const admittingMembers = (context: GroupContext): void => {
  it(
    'admits to the group only a member with its own certificate and the password, and no removed one',
    async () => {
      const { harness, members } = context;
      const { engine, credentials } = harness;
      const [node, other, away] = third(context);
      await expectOpen(members, false);
      const own = await identityFor(other);
      expect(await logIn(node, other.name, own)).toBe('admitted');
      expect(await logIn(node, other.name)).toBe(DENIED);
      expect(await logIn(node, other.name, own, 'wrong')).toBe(DENIED);
      expect(await logIn(node, other.name, await identityFor(away))).toBe(DENIED);
      expect(await logIn(node, other.name, await identityFor(other, { isForeign: true }))).not.toBe('admitted');

      const removed = await harness.createNode('removed');
      const identity = await identityFor(removed);
      for (const each of members) await engine.rememberMembers(each, [...members, removed], credentials);
      expect(await logIn(away, removed.name, identity)).toBe('admitted');
      await harness.cutPower(away);
      for (const each of members) await engine.rememberMembers(each, members, credentials);
      await harness.powerOn(away);
      await expectWhole(context, members);
      for (const each of members) expect(await logIn(each, removed.name, identity)).toBe(DENIED);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'lets the group itself copy a member whose log is gone',
    async () => {
      const { harness, members } = context;
      const [first, second, away] = third(context);
      await harness.engine.leaveGroup(away, harness.credentials, LEAVE_MS);
      await write(context, first);
      await expectWhole(context, [first, second]);
      for (const node of [first, second]) {
        const logs = await inOneSession(node, ['FLUSH LOCAL BINARY LOGS', 'SHOW BINARY LOGS']);
        await ask(node, `PURGE BINARY LOGS TO '${String(logs.at(-1)?.['Log_name'])}'`);
      }
      await harness.engine.joinGroup(away, members, harness.credentials, never());
      await expectWhole(context, members);
      expect(await ask(away, 'SELECT STATE FROM performance_schema.clone_status')).toEqual([{ STATE: 'Completed' }]);
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'reaches a member whose connections are all taken',
    async () => {
      const [node] = third(context);
      const clients: Client[] = [await connectTo(node.machine.address, node.port, MYSQL_CREDENTIALS.superuser)];
      const [own] = clients as [Client];
      try {
        await own.query('SET GLOBAL max_connections = 1');
        await holdsSoon(async () => {
          const refusal = await connectTo(node.machine.address, node.port, MYSQL_CREDENTIALS.superuser).then(
            (client) => clients.push(client),
            (error: unknown) => error,
          );
          expect(refusal).toMatchObject({ code: 'ER_CON_COUNT_ERROR' });
        });
        expect(await look(context, node)).toMatchObject({ writable: true });
      } finally {
        await own.query('SET GLOBAL max_connections = 500');
        for (const client of clients) client.close();
      }
    },
    TEST_TIMEOUT_MS,
  );

  it(
    'keeps a group without logins as it is while it grows and is repaired, and gives it logins when a person starts it',
    async () => {
      const { harness } = context;
      const { engine, credentials } = harness;
      const [first] = (await deployGroup(harness, ['open-1'], true)) as [EngineNode];
      const identity = await identityFor(first);
      await engine.certify?.(first, identity, credentials);
      Object.assign(first, { authority: identity.authority, onlyEncrypted: true });
      const late = await harness.createNode('open-2');
      const members = [first, late];
      const open: GroupContext = { harness, members, written: [] };
      await write(open, first);
      await installWithCertificate(engine, late);
      await engine.rememberMembers(first, members, credentials);
      await engine.joinGroup(late, members, credentials, never());
      await expectOpen(members, true);

      for (const node of [late, first]) await engine.stop(node, credentials, LEAVE_MS);
      await engine.startGroup([first], credentials, never(), { lost: [late.name] });
      await expectOpen([first], true);
      await engine.stop(first, credentials, LEAVE_MS);
      await engine.startGroup([first], credentials, never(), { lost: [late.name], mayConvert: true });
      await write(open, first);
      // It comes back with its former settings.
      await harness.powerOn(late);
      await engine.rememberMembers(first, members, credentials);
      await engine.joinGroup(late, members, credentials, never());
      await expectWhole(open, members);
      await expectOpen(members, false);
      for (const node of members) await harness.cutPower(node);
    },
    TEST_TIMEOUT_MS,
  );
};
