import { expect, it } from '@jest/globals';
import { type EngineNode } from '@holdfast/domain';
import { MYSQL_REPLICA_CHECK } from '@holdfast/engines/mysql';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS } from './engine-mysql.harness.js';
import type { MysqlContext } from './engine-mysql.specifics.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { never } from '../engine.harness.js';

const { superuser, replication, application, administrator } = MYSQL_CREDENTIALS;

/** Passwords that people give themselves. */
export const OWN_PASSWORDS = ['chosen-by-a-person-5', 'chosen-by-a-person-6'] as const;

export const administration = (context: MysqlContext): void => {
  it('has an administrator who manages databases, users, rights, sessions and settings', async () => {
    const { cluster, replica, words } = context;
    const { machine, port } = cluster.primary;
    const admin = await connectTo(machine.address, port, { user: administrator.username, password: administrator.password });
    await admin.query(words.database);
    await admin.query('CREATE TABLE shop_1.item (id INT PRIMARY KEY)');
    await admin.query(`CALL holdfast.create_user('reporting', '${OWN_PASSWORDS[0]}')`);
    await admin.query("GRANT SELECT ON shop_1.* TO 'reporting'@'%'");
    const reporting = await connectTo(machine.address, port, { user: 'reporting', password: OWN_PASSWORDS[0], database: 'shop_1' });
    expect(await reporting.query('SELECT * FROM item')).toEqual([]);
    await expect(reporting.query('INSERT INTO item VALUES (1)')).rejects.toThrow(/denied/);
    const [session] = await reporting.query('SELECT CONNECTION_ID() AS id');
    expect(JSON.stringify(await admin.query('CALL holdfast.sessions()'))).toMatch(new RegExp(`"ID":${String(session?.['id'])},"USER":"reporting"`));
    await admin.query('CALL holdfast.kill_session(?)', [session?.['id']]);
    await expect(reporting.query('SELECT 1')).rejects.toThrow();
    await admin.query("CALL holdfast.set_variable('long_query_time', '2.5')");
    expect(await admin.query('SELECT @@global.long_query_time + 0 AS seconds')).toEqual([{ seconds: 2.5 }]);
    admin.close();
    await context.harness.engine.waitUntilCaughtUp(replica, cluster.primary, context.harness.credentials, never());
    expect(await ask(replica, 'SELECT COUNT(*) AS items FROM shop_1.item')).toEqual([{ items: 0 }]);
  }, TEST_TIMEOUT_MS);

  it('keeps the administrator from replication, from the accounts of Holdfast, and from becoming more', async () => {
    const { cluster, words } = context;
    const { machine, port } = cluster.primary;
    // What earlier versions gave it.
    await inOneSession(cluster.primary, ["ALTER PROCEDURE holdfast.variables COMMENT 'earlier'", `GRANT ${words.listsPasswords ? 'PROCESS' : 'CREATE USER, CREATE ROLE'} ON *.* TO admin`]);
    await context.harness.engine.configure(cluster.primary, {}, context.harness.credentials);
    const admin = await connectTo(machine.address, port, { user: administrator.username, password: administrator.password });
    const sender = (await ask(cluster.primary, 'SHOW PROCESSLIST')).find((row) => String(row['User']).startsWith('replica:'));
    const refused = [
      ...[superuser.user, replication.user, `replica:${context.replica.name}`].flatMap((name) => [
        ...[`CALL holdfast.set_password('${name}', 'mine')`, `ALTER USER '${name}'@'%' IDENTIFIED BY 'mine'`, `DROP USER '${name}'@'%'`, `RENAME USER '${name}'@'%' TO 'mine'@'%'`, `GRANT '${name}'@'%' TO 'admin'@'%'`],
        // Whoever comes from there would be this account, and not Holdfast's.
        ...[`CREATE USER '${name}'@'127.0.0.0/255.0.0.0'`, `CREATE ROLE '${name}'@'127.0.0.0/255.0.0.0'`, `GRANT SELECT ON app.* TO '${name}'@'127.0.0.0/255.0.0.0' IDENTIFIED BY 'mine'`],
      ]),
      ...["CREATE USER ''@'127.%'", "CALL holdfast.create_user('', 'mine')"],
      ...["SET GLOBAL read_only = 1", 'STOP REPLICA', 'RESET MASTER', 'RESET BINARY LOGS AND GTIDS', 'SET sql_log_bin = 0', 'SHUTDOWN', 'FLUSH TABLES WITH READ LOCK', `SELECT * FROM ${words.accounts}`],
      ...['GRANT ALL PRIVILEGES ON *.* TO admin', 'GRANT ALL PRIVILEGES ON mysql.* TO admin', 'DROP DATABASE holdfast', 'DROP PROCEDURE holdfast.set_variable', "DELETE FROM mysql.db WHERE Db = 'app'"],
      `CREATE DEFINER = '${superuser.user}'@'%' PROCEDURE app.mine() SQL SECURITY DEFINER SET GLOBAL read_only = 1`,
      ...["CALL holdfast.set_variable('read_only', '1')", "CALL holdfast.set_variable('wait_timeout = 1, GLOBAL read_only', '1')", `CALL holdfast.kill_session(${String(sender?.['Id'])})`],
    ];
    // A name with a wildcard, which may stand for the server's own tables. Where it is taken as it is, it gives nothing.
    await admin.query('GRANT SELECT ON `mysq_`.* TO admin').catch(() => undefined);
    for (const sql of refused) expect({ sql, answer: await admin.query(sql).then(() => 'done', () => 'refused') }).toEqual({ sql, answer: 'refused' });
    expect(sender).toBeDefined();
    const lists = ['CALL holdfast.sessions()', ...(words.listsPasswords ? ['SHOW PROCESSLIST'] : [])];
    for (const sql of lists) expect(JSON.stringify(await admin.query(sql))).not.toMatch(/"(holdfast|replica:)/);
    admin.close();
    expect(await context.harness.engine.health(cluster.primary, context.harness.credentials)).toMatchObject({ role: 'primary', replicas: [{ streaming: true }] });
  }, TEST_TIMEOUT_MS);

  it('leaves passwords that people have given themselves', async () => {
    const { harness, cluster, replica, words } = context;
    const { machine, port } = cluster.primary;
    const person = await connectTo(machine.address, port);
    await person.query(words.ownPassword(OWN_PASSWORDS[1]));
    person.close();
    await harness.engine.startAsPrimary(cluster.primary, harness.credentials);
    const changed = { ...application, password: OWN_PASSWORDS[1] };
    (await connectTo(machine.address, port, changed)).close();
    await harness.engine.waitUntilCaughtUp(replica, cluster.primary, harness.credentials, never());
    (await connectTo(replica.machine.address, replica.port, changed)).close();
    const { engine, credentials } = harness;
    expect(await engine.configure(cluster.primary, {}, credentials)).toEqual({ restartNeeded: [], changedPasswords: ['application'] });
    expect(await engine.configure(cluster.primary, { resetPasswords: ['application'] }, credentials)).toEqual({ restartNeeded: [], changedPasswords: [] });
    (await connectTo(machine.address, port, application)).close();
  }, TEST_TIMEOUT_MS);

  it('admits nobody to the account that endpoints ask with but by its password, and restores that after a change', async () => {
    const { harness, cluster, replica, words } = context;
    const asking = { user: MYSQL_REPLICA_CHECK.account, password: harness.credentials.checkPassword ?? '' };
    for (const { machine, port } of [cluster.primary, replica]) await expect(connectTo(machine.address, port, { ...asking, password: '' })).rejects.toThrow(/denied/);
    const asChecker = async ({ machine, port }: EngineNode, statement?: string): Promise<void> => {
      const client = await connectTo(machine.address, port, asking);
      try {
        await client.query(statement ?? MYSQL_REPLICA_CHECK.question);
      } finally {
        client.close();
      }
    };
    await expect(asChecker(replica, words.ownPassword('mine'))).rejects.toThrow(/read-only/);
    await asChecker(cluster.primary, words.ownPassword('mine'));
    await expect(asChecker(cluster.primary)).rejects.toThrow(/denied/);
    await harness.engine.waitUntilCaughtUp(replica, cluster.primary, harness.credentials, never());
    for (const node of [cluster.primary, replica]) {
      await harness.engine.configure(node, {}, harness.credentials);
      await asChecker(node);
    }
  }, TEST_TIMEOUT_MS);
};
