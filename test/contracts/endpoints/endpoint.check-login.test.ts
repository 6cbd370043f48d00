import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import type { EngineNode, InternalPasswords, PasswordLogin, Routing, SqlCheck } from '@holdfast/domain';
import { MARIADB, MARIADB_REPLICA_CHECK, MYSQL, MYSQL_REPLICA_CHECK } from '@holdfast/engines/mysql';
import { POSTGRESQL_CHECK } from '@holdfast/engines/postgresql';
import { HaproxyEndpoint } from '@holdfast/infra/endpoints/haproxy';
import { replicatedPasswords } from '../../../engines/src/mysql/internal-passwords.js';
import { POSTGRESQL_INTERNAL_PASSWORDS } from '../../../engines/src/postgresql/internal-passwords.js';
import { deploy, type EngineHarness, PATIENCE_MS } from '../engines/engine.harness.js';
import { connectTo as connectToMysql, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { connectTo as connectToPostgresql, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { eventually, request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';

const PORTS = { readWrite: 24_316, readOnly: 24_317 };

interface Case {
  readonly engine: string;
  readonly check: SqlCheck;
  /** Part of the server's answer to the check's question. */
  readonly answer: string;
  readonly internalPasswords: InternalPasswords;
  makeHarness(local: LocalHarness): EngineHarness;
  logIn(node: EngineNode, login: PasswordLogin): Promise<void>;
}

const ofMysql = (software: 'mysql' | 'mariadb', version: string): Pick<Case, 'internalPasswords' | 'makeHarness' | 'logIn'> => ({
  internalPasswords: replicatedPasswords(software === 'mysql' ? MYSQL : MARIADB),
  makeHarness: ({ provider, destroy }) => mysqlHarness(software, version, (name, port) => provider.create(request([port], name)), destroy),
  logIn: async ({ machine, port }, login) => (await connectToMysql(machine.address, port, login)).close(),
});

const CASES: readonly Case[] = [
  {
    engine: 'PostgreSQL',
    check: POSTGRESQL_CHECK,
    answer: 'SELECT 1',
    internalPasswords: POSTGRESQL_INTERNAL_PASSWORDS,
    makeHarness: ({ provider, destroy }) => postgresqlHarness('18', (name, port) => provider.create(request([port], name)), destroy),
    logIn: async (node, login) => (await connectToPostgresql(node, login)).end(),
  },
  { engine: 'MariaDB', check: MARIADB_REPLICA_CHECK, answer: 'Slave_IO_Running', ...ofMysql('mariadb', '10.11') },
  { engine: 'MySQL', check: MYSQL_REPLICA_CHECK, answer: 'Replica_IO_Running', ...ofMysql('mysql', '9.7') },
];

/** Passes connections on to the server, and keeps all that crosses it. */
const tapOn = async ({ machine, port }: EngineNode): Promise<{ port: number; seen: string; close(): void }> => {
  const server = createServer((client) => {
    const upstream = connect(port, machine.address);
    for (const [from, to] of [[client, upstream] as const, [upstream, client] as const]) {
      from.on('data', (bytes: Buffer) => (tap.seen += bytes.toString('latin1')));
      from.on('error', () => to.destroy()).pipe(to);
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const tap = { port: (server.address() as AddressInfo).port, seen: '', close: () => void server.close() };
  return tap;
};

it.each(CASES)(
  'secures the check of an older $engine cluster: its password is required, cannot be read on the network, and can be replaced',
  async ({ check, answer, internalPasswords, makeHarness, logIn }) => {
    const local = await localHarness();
    const harness = makeHarness(local);
    const { engine, credentials } = harness;
    const [user, password] = [check.account, credentials.checkPassword ?? ''];
    const driver = new HaproxyEndpoint();
    const { primary } = await deploy({ ...harness, credentials: { ...credentials, isCheckOpen: true } }, 'check', 0);
    const tap = await tapOn(primary);
    try {
      const endpoint = await local.provider.create(request(Object.values(PORTS)));
      const routing = (asked: SqlCheck): Routing => ({ readWrite: { name: 'tap', host: '127.0.0.1', port: tap.port }, readOnly: [], check: asked });
      const sees = async (text: string): Promise<string> => {
        const from = tap.seen.length;
        await eventually(`${text} crosses the network`, () => tap.seen.includes(text, from), PATIENCE_MS);
        return tap.seen.slice(from);
      };

      await driver.open(endpoint, PORTS, routing({ ...check, password }));
      await sees(answer);
      if (check.protocol === 'postgresql') expect(tap.seen).toContain(password);
      else await logIn(primary, { user, password: '' });

      expect(await internalPasswords.isCheckOpen?.(primary)).toBe(true);
      await engine.configure(primary, {}, credentials);
      expect(await internalPasswords.isCheckOpen?.(primary)).toBe(false);
      await expect(logIn(primary, { user, password: '' })).rejects.toThrow(/denied|password/);
      await driver.open(endpoint, PORTS, routing({ ...check, password: 'former', provesPassword: true }));
      tap.seen = '';
      await sees(user);
      // A check that is refused leaves the server in service.
      const passes = async (): Promise<boolean> => /^read_only,primary,.*,UP,.*L7OK/m.test(await endpoint.exchange('admin.sock', 'show stat -1 4 -1\n', 5_000));
      await eventually('the check has passed', passes, PATIENCE_MS);
      const { pid } = await endpoint.serviceStatus('haproxy');
      await driver.route(endpoint, routing({ ...check, password, provesPassword: true }));
      await sees(answer);

      // The first check after each change of the password is answered.
      const [rule = ''] = /ask-member .*(?=\\n")/.exec(await endpoint.readFile('haproxy.cfg')) ?? [];
      const ask = (): Promise<string> => endpoint.exchange('admin.sock', `${rule.replace('%[be_name] %[srv_name]', 'read_only primary')}\n`, 5_000);
      await driver.setCheckPasswords(endpoint, { password, otherPassword: 'next-check' });
      for (const checkPassword of ['next-check', password]) {
        await (internalPasswords.accept ?? internalPasswords.use)(primary, { ...credentials, checkPassword }, AbortSignal.timeout(PATIENCE_MS));
        expect(await ask()).toContain(answer);
        await expect(logIn(primary, { user, password: checkPassword === password ? 'next-check' : password })).rejects.toThrow(/denied|password/);
      }
      expect((await endpoint.serviceStatus('haproxy')).pid).toBe(pid);

      // As after a reboot: from the server's files alone.
      const { pid: server = NaN } = await primary.machine.serviceStatus(check.protocol === 'postgresql' ? 'postgresql' : 'mysql');
      process.kill(server, 'SIGKILL');
      await eventually(
        'the server is back',
        () =>
          logIn(primary, credentials.application).then(
            () => true,
            () => false,
          ),
        PATIENCE_MS,
      );
      await sees(answer);
      await expect(logIn(primary, { user, password: '' })).rejects.toThrow(/denied|password/);
      expect(tap.seen).not.toContain(password);
    } finally {
      await local.destroy();
      tap.close();
    }
  },
  300_000,
);
