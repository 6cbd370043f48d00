// What applications expect of a new server, and variables that they set. HOLDFAST_TEST_ENGINES: `mariadb`, `mysql`, both (the default), or one such as
// `mysql-8.4`.
import { type EngineNode, type ServerParameters } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { GaleraEngine, GroupReplicationEngine } from '@holdfast/engines/mysql';
import { holdsSoon } from '../../../support/holds-soon.js';
import { mysqlChoice } from '../../../support/mysql-versions.js';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS as credentials, mysqlHarness, PORT } from './engine-mysql.harness.js';
import { deploy, type EngineHarness, join, never, PATIENCE_MS, switchOver } from '../engine.harness.js';
import { request } from '../../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../../machines/machine.local-harness.js';
import { installWithCertificate } from '../node-identity.js';

const TIMEOUT_MS = 300_000;
const ENGINES = {
  mariadb: {
    Group: GaleraEngine,
    mode: 'ORACLE,NO_BACKSLASH_ESCAPES,EMPTY_STRING_IS_NULL',
    timeLimit: { max_statement_time: '0.001' },
  },
  mysql: {
    Group: GroupReplicationEngine,
    mode: 'ANSI,NO_BACKSLASH_ESCAPES,PAD_CHAR_TO_FULL_LENGTH',
    timeLimit: { max_execution_time: '1' },
  },
} as const;
const CHOSEN = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb,mysql').split(',').map(mysqlChoice);

/** Runs the statements as the application, and returns the first row of the last. */
const asApplication = async (node: EngineNode, ...statements: string[]): Promise<unknown[]> => {
  const client = await connectTo(node.machine.address, node.port);
  try {
    let rows: Record<string, unknown>[] = [];
    for (const statement of statements) rows = await client.query(statement);
    return Object.values(rows[0] ?? {}).map(String);
  } finally {
    client.close();
  }
};

const converted = (time: string, zone: string): string => `CAST(CONVERT_TZ('${time}', '+00:00', '${zone}') AS CHAR)`;
const ORDINARY = `SELECT ${converted('2026-01-01 12:00', 'Asia/Tokyo')} a, ${converted('2036-07-01 12:00', 'Europe/Berlin')} b,
  ${converted('1969-01-01 12:00', 'UTC')} c, ${converted('2026-01-01 12:00', 'US/Eastern')} d, MD5('a') e, LEFT(SHA1('a'), 8) f`;
const EXPECTED = ['2026-01-01 21:00:00', '2036-07-01 14:00:00', '1969-01-01 12:00:00', '2026-01-01 07:00:00', '0cc175b9c0f1b6a831c399e269772661', '86f7e437'];

/** Makes a server like one that an earlier release has deployed. */
const makeOld = (node: EngineNode, software: string, isReplica = false): Promise<unknown> =>
  inOneSession(node, [
    'SET sql_log_bin = 0',
    software === 'mariadb' ? 'SET wsrep_on = OFF' : 'SET GLOBAL super_read_only = 0',
    ...['time_zone', 'time_zone_name', 'time_zone_transition', 'time_zone_transition_type'].map((table) => `DELETE FROM mysql.${table}`),
    'SET GLOBAL log_bin_trust_function_creators = 0',
    ...(software === 'mysql' && !node.engineVersion.startsWith('8.') ? ["UNINSTALL COMPONENT 'file://component_classic_hashing'"] : []),
    ...(software === 'mysql' ? [`SET GLOBAL super_read_only = ${Number(isReplica)}`] : []),
  ]);

describe.each(CHOSEN)('$software $version', ({ software, version }) => {
  const { Group, mode, timeLimit } = ENGINES[software];
  let local: LocalHarness;

  describe('with a replica', () => {
    let harness: EngineHarness;
    let primary: EngineNode;
    let replica: EngineNode;
    const configure = async (parameters: ServerParameters): Promise<void> => {
      for (const node of [primary, replica]) await harness.engine.configure(node, { parameters }, credentials);
    };
    const restart = async (node: EngineNode): Promise<void> => {
      await harness.engine.stop(node, credentials, PATIENCE_MS);
      await harness.engine.start(node, credentials);
    };
    const caughtUp = (): Promise<void> => harness.engine.waitUntilCaughtUp(replica, primary, credentials, never());

    beforeAll(async () => {
      local = await localHarness();
      harness = mysqlHarness(software, version, (name, port) => local.provider.create(request([port], name)), local.destroy);
      const cluster = await deploy(harness, 'parameters', 1);
      [primary, replica] = [cluster.primary, cluster.replicas[0] as EngineNode];
    }, TIMEOUT_MS);
    afterAll(() => local.destroy(), TIMEOUT_MS);

    it('knows time zones, MD5 and SHA1 on every node', async () => {
      for (const node of [primary, replica]) expect(await asApplication(node, ORDINARY)).toEqual(EXPECTED);
    });

    it('lets the application create triggers and functions', async () => {
      const statements = [
        'CREATE TABLE hashed (id INT PRIMARY KEY, hash CHAR(32))',
        'CREATE FUNCTION twice (n INT) RETURNS INT RETURN 2 * n',
        'CREATE TRIGGER hashing BEFORE INSERT ON hashed FOR EACH ROW SET NEW.hash = MD5(CONCAT(twice(NEW.id)))',
        'INSERT INTO hashed (id) VALUES (1)',
      ];
      await asApplication(primary, ...statements);
      await caughtUp();
      expect(await asApplication(replica, 'SELECT hash FROM hashed')).toEqual(['c81e728d9d4c2f636f067f89cc14862c']);
    });

    it('gives all that to a cluster of an earlier release, once, and without transactions that only a replica has', async () => {
      for (const node of [primary, replica]) await makeOld(node, software, node === replica);
      await configure({ time_zone: 'Asia/Kolkata' });
      await caughtUp();
      for (const node of [primary, replica]) {
        expect(await asApplication(node, ORDINARY)).toEqual(EXPECTED);
        expect(await asApplication(node, 'SELECT CAST(FROM_UNIXTIME(0) AS CHAR), @@log_bin_trust_function_creators')).toEqual(['1970-01-01 05:30:00', '1']);
      }
      expect(await harness.engine.findDivergence(replica, primary, credentials)).toBeUndefined();
      const before = await harness.engine.health(primary, credentials);
      await configure({ time_zone: 'Asia/Kolkata' });
      expect(await harness.engine.health(primary, credentials)).toMatchObject({ position: before.reachable && before.position });
    });

    it(
      'has the same values before and after a restart, also of variables that depend on each other',
      async () => {
        const values = 'SELECT @@global.max_allowed_packet, @@global.character_set_server, @@global.collation_server, @@innodb_io_capacity';
        const isolation = `SELECT @@global.${software === 'mariadb' ? 'tx' : 'transaction'}_isolation`;
        await configure({ max_allowed_packet: '128M', collation_server: 'latin1_bin', innodb_io_capacity: '50000', transaction_isolation: 'READ-COMMITTED' });
        const expected = ['134217728', 'latin1', 'latin1_bin', '50000'];
        expect(await asApplication(replica, values)).toEqual(expected);
        await restart(replica);
        expect([await asApplication(replica, values), await asApplication(replica, isolation)]).toEqual([expected, ['READ-COMMITTED']]);
        await configure({ collation_server: null, character_set_server: 'ascii' });
        await configure({ collation_server: null, character_set_server: null });
        expect((await asApplication(replica, values)).slice(1, 3)).toEqual(['utf8mb4', expect.stringMatching(/^utf8mb4_/)]);
      },
      TIMEOUT_MS,
    );

    it("goes back to Holdfast's value of a variable that is unset", async () => {
      const trusted = (): Promise<unknown[]> => asApplication(primary, 'SELECT @@log_bin_trust_function_creators');
      await configure({ log_bin_trust_function_creators: 'OFF' });
      await configure({ long_query_time: '2' });
      const whileSet = await trusted();
      await configure({ log_bin_trust_function_creators: null });
      expect([whileSet, await trusted()]).toEqual([['0'], ['1']]);
    });

    it('sets a recorded value again that the administrator has changed', async () => {
      await configure({ long_query_time: '3' });
      await ask(primary, "CALL holdfast.set_variable('long_query_time', '7')");
      await configure({ long_query_time: '3' });
      expect(await asApplication(primary, 'SELECT @@global.long_query_time = 3')).toEqual(['1']);
    });

    it(
      'restarts, copies, switches over and compares whatever the sessions of applications are told',
      async () => {
        const parameters = { sql_mode: mode, wait_timeout: '1', transaction_isolation: 'SERIALIZABLE', collation_server: 'latin1_bin', ...timeLimit };
        await configure(parameters);
        expect(await asApplication(primary, 'SELECT @@global.sql_mode')).toEqual([expect.stringContaining('ANSI_QUOTES')]);
        await restart(replica);
        const added = await harness.createNode('parameters-3');
        await join(harness, added, primary);
        await switchOver(harness, primary, replica, [added]);
        [primary, replica] = [replica, primary];
        await harness.engine.configure(primary, { parameters, resetPasswords: ['application'] }, credentials);
        expect((await harness.engine.compareRows(replica, primary, credentials, never())).different).toEqual([]);
        await configure(Object.fromEntries(Object.keys(parameters).map((name) => [name, null])));
        expect(await asApplication(primary, 'SELECT @@global.sql_mode')).toEqual([expect.stringMatching(/^(?!.*ANSI).*STRICT_TRANS_TABLES/)]);
      },
      TIMEOUT_MS,
    );
  });

  describe('as a group', () => {
    beforeAll(async () => void (local = await localHarness()));
    afterAll(() => local.destroy(), TIMEOUT_MS);

    it(
      'knows time zones, MD5 and SHA1 on every member, new or of an earlier release, and rejoins with a zone and an SQL mode',
      async () => {
        const engine = new Group();
        const ports = [PORT, ...(traitsOf(software).peerPorts?.['multi-primary'] ?? [])];
        const create = async (name: string): Promise<EngineNode> => ({
          machine: await local.provider.create(request(ports, name)),
          name,
          port: PORT,
          engineVersion: version,
          memoryBytes: 128 * 1024 ** 2,
        });
        const members = [await create('zones-1'), await create('zones-2')] as const;
        const [first, second] = members;
        for (const node of members) await installWithCertificate(engine, node);
        await engine.bootstrapGroup(first, members, credentials);
        await ask(first, "SET GLOBAL collation_server = 'utf8mb4_bin'");
        await engine.joinGroup(second, members, credentials, never());
        for (const node of members) expect(await asApplication(node, ORDINARY)).toEqual(EXPECTED);

        for (const node of members) await makeOld(node, software);
        for (const node of members) await engine.configure(node, { parameters: { time_zone: 'Asia/Kolkata', sql_mode: mode } }, credentials);
        await engine.leaveGroup(second, credentials, PATIENCE_MS);
        await engine.joinGroup(second, members, credentials, never());
        await holdsSoon(async () => {
          for (const node of members) expect(await asApplication(node, "SET sql_mode = ''", `${ORDINARY}, @@time_zone`)).toEqual([...EXPECTED, 'Asia/Kolkata']);
        });
      },
      TIMEOUT_MS,
    );
  });
});
