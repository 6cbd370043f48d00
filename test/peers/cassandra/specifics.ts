import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect } from '@jest/globals';
import { specOf } from '@holdfast/engines/specs';
import { bytesHandled } from '../../../engines/src/cassandra/progress.js';
import { withSession } from '../../../engines/src/cassandra/session.js';
import { holdsSoon } from '../../support/holds-soon.js';
import type { PeersContext } from '../peers.contract.js';
import { newPassword, seedsOf, type PeersScene } from '../peers.scene.js';
import { adminOf, clientOf, cql } from './cql.js';

const READER = { user: 'reader', password: newPassword() };

export const specifics = ({ scene, check }: PeersContext): void => {
  check('never has the default role, and keeps the others away from the superuser', async () => {
    const { superuser, application } = scene.credentials;
    await expect(cql(scene, { user: 'cassandra', password: 'cassandra' })).rejects.toThrow(/incorrect/);
    expect((await cql(scene, superuser, 'LIST ROLES')).map((row) => row['role'])).toEqual(['admin', 'admin_alt', 'app', 'app_alt', 'holdfast']);
    const forbidden = [
      "ALTER ROLE holdfast WITH PASSWORD = 'x'",
      "DELETE FROM system_auth.roles WHERE role = 'holdfast'",
      'GRANT holdfast TO admin',
      "DELETE FROM holdfast_views.sessions WHERE name = 'holdfast'",
    ];
    for (const login of [adminOf(scene), application]) {
      const client = await clientOf(scene, login);
      const results = await Promise.allSettled(forbidden.map((statement) => client.execute(statement))).finally(() => client.shutdown());
      expect(results).toMatchObject(forbidden.map(() => ({ reason: { code: 0x2100 } })));
    }
  });

  check('answers the queries for the progress of streams and validations', async () => {
    expect(await bytesHandled(scene.peers)).toBeGreaterThanOrEqual(0);
  });

  check('changes its limits of throughput while it runs', async () => {
    const node = scene.member();
    await scene.driver.configure(node, { parameters: { compaction_throughput: '33MiB/s', stream_throughput_outbound: '44MiB/s' } }, scene.credentials);
    const statement = "SELECT value FROM system_views.settings WHERE name IN ('compaction_throughput', 'stream_throughput_outbound')";
    const rows = await withSession(node, scene.credentials.superuser, (session) => session.rows<{ value: string }>(statement));
    expect(rows.map(({ value }) => value).sort()).toEqual(['33MiB/s', '44MiB/s']);
  });

  check('has a snippet that runs', async () => {
    const snippet = specOf('cassandra').traits.client.snippet?.text({ ...scene.credentials.application, seeds: seedsOf(scene.members), isEncrypted: true });
    const running = promisify(execFile)(process.execPath, ['--input-type=module']);
    running.child.stdin?.end(snippet?.replace('ca.pem', `${scene.member().machine.dataDirectory}/authority.pem`));
    expect((await running).stdout).toMatch(/release_version: '5\./);
  });

  check('has JMX on loopback only, with a password', async () => {
    const { machine } = scene.member();
    const [{ pid }, port] = [await machine.serviceStatus(scene.service), await machine.readFile('jmx.port')];
    const script = `ls -l /proc/$1/fd | sed -n 's/.*socket:\\[\\(.*\\)]/\\1/p' | grep -hwFf - /proc/net/tcp* | awk '$4 == "0A" { print $2 }'`;
    const listening = (await machine.run({ argv: ['sh', '-c', script, 'sh', String(pid)], timeoutMs: 60_000 })).stdout.trim().split('\n');
    expect(listening.filter((address) => !address.includes('7F:'))).toEqual([]);
    const { stdout, stderr } = await machine.exec({
      argv: ['sh', 'java-tool.sh', 'org.apache.cassandra.tools.NodeTool', '-p', port, 'version'],
      timeoutMs: 120_000,
    });
    expect(stdout + stderr).toMatch(/Credentials required/);
  });

  check('keeps what the administrator created under its second name, and ends its sessions', async () => {
    const [passwords, first, second] = [scene.part('passwords'), adminOf(scene), { user: 'admin_alt', password: newPassword() }];
    await passwords.set(scene.member(), 'admin', [second, first], scene.credentials);
    await cql(
      scene,
      second,
      `CREATE ROLE reader WITH LOGIN = true AND PASSWORD = '${READER.password}'`,
      "CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    );
    const open = await clientOf(scene, second);
    try {
      await passwords.set(scene.member(), 'admin', [first], scene.credentials);
      await open.execute('SELECT * FROM system.local');
      for (const node of scene.members) await passwords.endSessions(node, 'admin', scene.credentials);
      await expect(open.execute('SELECT * FROM system.local')).rejects.toThrow();
    } finally {
      await open.shutdown();
    }
    await cql(
      scene,
      first,
      `CREATE TABLE shop."Items" (id int PRIMARY KEY, colour text, former text) WITH comment = 'it''s; fine' AND gc_grace_seconds = 900000`,
      `CREATE INDEX ON shop."Items" (colour) USING 'sai'`,
      `INSERT INTO shop."Items" (id, colour, former) VALUES (1, 'red', 'x')`,
      'ALTER TABLE shop."Items" DROP former',
      'GRANT SELECT ON KEYSPACE shop TO reader',
    );
  });
};

/** Has the index, the dropped column, the role and its permission of `specifics`. */
export const restored = async (copy: PeersScene): Promise<void> => {
  await holdsSoon(async () => expect(await cql(copy, READER, `SELECT * FROM shop."Items" WHERE colour = 'red'`)).toEqual([{ id: 1, colour: 'red' }]));
  const grace = await cql(copy, READER, "SELECT gc_grace_seconds FROM system_schema.tables WHERE keyspace_name = 'shop' AND table_name = 'Items'");
  expect(grace).toEqual([{ gc_grace_seconds: 900_000 }]);
};
