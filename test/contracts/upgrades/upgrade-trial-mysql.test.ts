// What an upgrade in place finds beforehand, and what it leaves as it was, for every pair of versions.
import type { EngineNode, InPlaceJob } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { GaleraEngine } from '@holdfast/engines/mysql';
import { ask, inOneSession, MYSQL_CREDENTIALS as credentials, mysqlHarness } from '../engines/mysql/engine-mysql.harness.js';
import { deploy, type EngineHarness, join, never, PATIENCE_MS } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';

const TIMEOUT_MS = 400_000;
let harness: EngineHarness;
let node: EngineNode;
let software: 'mysql' | 'mariadb';

const upgrader = () => ENGINE_DRIVERS[software]![0]!.inPlace!;
const jobTo = (to: string): InPlaceJob => ({ node, from: node.engineVersion, to, credentials, signal: never() });
const run = (...statements: string[]) => inOneSession(node, ['USE app', ...statements]);

const open = async (name: typeof software, version: string) => {
  const local = await localHarness();
  software = name;
  harness = mysqlHarness(name, version, (machine, port) => local.provider.create(request([port], machine)), local.destroy);
};

const convert = async (job: InPlaceJob) => {
  await upgrader().convert?.(job);
  await upgrader().commit(job);
  node = { ...node, engineVersion: job.to };
};

const upgradeTo = async (to: string) => {
  const job = jobTo(to);
  await harness.engine.stop(node, credentials, PATIENCE_MS);
  await convert(job);
  await harness.engine.start(node, credentials);
  await upgrader().finish?.(job);
};

/** The node as a host would have it: with the new version only as unpacked packages. */
const onHost = (job: InPlaceJob): InPlaceJob => {
  const { machine } = node;
  const unpackSoftware = async (name: string, version: string, folder: string) => {
    const { binDirectory } = await machine.ensureSoftware(name, version);
    const script = 'mkdir $1 && cp -rs "$0/../usr" $1 && cd $1/usr && if [ -d programs ]; then mv programs/mariadbd sbin && mv programs/* bin; fi';
    await machine.run({ argv: ['sh', '-c', script, binDirectory, folder], timeoutMs: PATIENCE_MS });
  };
  return { ...job, node: { ...node, machine: Object.assign(Object.create(machine) as typeof machine, { unpackSoftware }) } };
};

/** Adds to the definitions a statement that only a superuser may run, and notes what the first trial is given and answers. */
const watched = (job: InPlaceJob) => {
  const [{ machine }, seen] = [job.node, { input: '', errors: [] as string[] }];
  const exec: typeof machine.exec = async (command) => {
    const delimiter = /^DELIMITER (.*)/m.exec(command.stdin as string)?.[1];
    if (delimiter === undefined || seen.input !== '') return machine.exec(command);
    seen.input = `${command.stdin as string}SET GLOBAL max_connections = 50${delimiter}\n`;
    const result = await machine.exec({ ...command, stdin: seen.input });
    seen.errors = result.stdout.match(/(?<=^ERROR )\d+/gm) ?? [];
    return result;
  };
  return { seen, job: { ...job, node: { ...job.node, machine: Object.assign(Object.create(machine) as typeof machine, { exec }) } } };
};
const [NEEDS_PRIVILEGE, UNKNOWN_VARIABLE, NO_SUCH_TABLE] = ['1227', '1193', '1146'];
const COMMENT = "COMMENT 'Was DEFINER=`app` once'";

/** None of these may be held against an upgrade. */
const HARMLESS = [
  'CREATE TABLE parent (id INT, KEY (id))',
  'CREATE TABLE child (id INT, FOREIGN KEY (id) REFERENCES parent (id))',
  'CREATE TRIGGER counted BEFORE INSERT ON child FOR EACH ROW SET NEW.id = 1',
  "CREATE FUNCTION hashed() RETURNS TEXT BEGIN -- it's;\nRETURN MD5('SHOW MASTER STATUS'); END",
  'CREATE DEFINER = app VIEW z_inner AS SELECT hashed() AS hash, MD5(CONCAT(id)) AS other FROM child',
  'CREATE VIEW a_outer AS SELECT * FROM z_inner',
  'CREATE EVENT daily ON SCHEDULE EVERY 1 DAY DO DO 1',
  'CREATE DATABASE `odd_%\\name`',
  `CREATE TABLE \`odd_%\\name\`.noted (id INT ${COMMENT})`,
  'CREATE DEFINER = `odd`` name`@localhost PROCEDURE orphan() DO 1',
  'CREATE VIEW sizes AS SELECT sys.format_bytes(DATA_LENGTH) AS size FROM information_schema.TABLES',
];
const BROKEN_ALREADY = ['CREATE TABLE gone (id INT)', 'CREATE VIEW broken AS SELECT * FROM gone', 'DROP TABLE gone'];

describe('MySQL', () => {
  beforeAll(async () => {
    await open('mysql', '8.0');
    node = (await deploy(harness, 'trial', 0)).primary;
    await run(...HARMLESS);
  }, TIMEOUT_MS);
  afterAll(() => harness.destroy(), TIMEOUT_MS);

  it(
    'names the known obstacles to 8.4',
    async () => {
      await run('CREATE PROCEDURE p() SHOW MASTER STATUS', 'CREATE TABLE t (a VARCHAR(99), b INT, PRIMARY KEY (a(9), b)) PARTITION BY KEY () PARTITIONS 2');
      const refusal = await upgrader().check(jobTo('8.4')).then(JSON.stringify, String);
      await run('DROP PROCEDURE p', 'DROP TABLE t');
      expect(refusal).toMatch(/UpgradeRefused.*\(app\.t\).*\(app\.p: SHOW MASTER\)/);
    },
    TIMEOUT_MS,
  );

  it(
    'lets 8.4 name what no rule knows, but not what was broken before',
    async () => {
      await run('CREATE PROCEDURE flushing() FLUSH HOSTS', ...BROKEN_ALREADY);
      const refusal = await upgrader().check(jobTo('8.4')).then(JSON.stringify, String);
      await run('DROP PROCEDURE flushing', 'DROP VIEW broken');
      expect(refusal).toContain("rejects: 1. (procedure app.flushing: syntax error near 'HOSTS')");
      expect(await node.machine.fileExists('upgrade-trial')).toBe(false);
    },
    TIMEOUT_MS,
  );

  it(
    'warns of spatial indexes, and says when it has no memory for a trial',
    async () => {
      await run('CREATE TABLE places (at POINT NOT NULL SRID 0, SPATIAL KEY (at))');
      const metrics = async () => ({ ...(await node.machine.metrics()), memoryAvailableBytes: 0 });
      const machine = Object.assign(Object.create(node.machine) as EngineNode['machine'], { metrics });
      const found = await upgrader().check({ ...jobTo('8.4'), node: { ...node, machine } });
      expect(found).toMatchObject({ risks: [{ id: 'spatial-indexes', level: 'amber', objects: ['app.places'] }], notice: expect.stringContaining('memory') });
    },
    TIMEOUT_MS,
  );

  it(
    'tries 9.7 from its packages, and gives the administrator no further privilege',
    async () => {
      const grants = await ask(node, 'SHOW GRANTS FOR admin');
      await upgradeTo('8.4');
      const { job, seen } = watched(onHost(jobTo('9.7')));
      expect(await upgrader().check(job)).toEqual({ work: expect.any(String), durationMs: expect.any(Number), risks: [] });
      expect(seen).toEqual({ input: expect.stringContaining(COMMENT), errors: [NEEDS_PRIVILEGE] });
      await upgradeTo('9.7');
      expect(await ask(node, 'SHOW GRANTS FOR admin')).toEqual(grants);
    },
    TIMEOUT_MS,
  );
});

describe('MariaDB', () => {
  beforeEach(() => open('mariadb', '10.11'), TIMEOUT_MS);
  afterEach(() => harness.destroy(), TIMEOUT_MS);
  const DEFAULTS = "SELECT @@innodb_snapshot_isolation AS snapshots, @@collation_server AS server, COLLATION(CONVERT('' USING utf8mb4)) AS implied";
  const KEPT = { snapshots: 0, server: 'utf8mb4_general_ci', implied: 'utf8mb4_general_ci' };

  it(
    'tries 11.8 from its packages, without a superuser’s rights',
    async () => {
      node = (await deploy(harness, 'trial', 0)).primary;
      await run(...HARMLESS, ...BROKEN_ALREADY, 'CREATE SEQUENCE numbers', 'CREATE PROCEDURE formats() SELECT @@date_format');
      const objects = [expect.stringMatching(/^procedure app.formats: Unknown system variable/)];
      const { job, seen } = watched(onHost(jobTo('11.8')));
      expect(await upgrader().check(job)).toMatchObject({ risks: [{ id: 'definitions', level: 'amber', objects }] });
      expect(seen).toEqual({ input: expect.stringContaining(COMMENT), errors: [UNKNOWN_VARIABLE, NO_SUCH_TABLE, NEEDS_PRIVILEGE] });
      const failing = onHost(jobTo('11.8'));
      Object.assign(failing.node.machine, { unpackSoftware: () => node.machine.run({ argv: ['false'], timeoutMs: PATIENCE_MS }) });
      expect(await upgrader().check(failing)).toMatchObject({ risks: [], notice: expect.stringContaining('did not try') });
    },
    TIMEOUT_MS,
  );

  it(
    'keeps its defaults, also on a later replica, until users set others',
    async () => {
      node = (await deploy(harness, 'kept', 0)).primary;
      await upgradeTo('11.8');
      const replica = { ...(await harness.createNode('kept-2')), engineVersion: '11.8' };
      await join(harness, replica, node);
      for (const each of [node, replica]) expect(await ask(each, DEFAULTS)).toEqual([KEPT]);
      await harness.engine.configure(node, { parameters: { innodb_snapshot_isolation: 'ON' } }, credentials);
      await harness.engine.stop(node, credentials, PATIENCE_MS);
      await harness.engine.start(node, credentials);
      expect(await ask(node, DEFAULTS)).toEqual([{ ...KEPT, snapshots: 1 }]);
    },
    TIMEOUT_MS,
  );

  it(
    'keeps them on a later member of a group',
    async () => {
      const group = new GaleraEngine();
      node = await harness.createNode('member-1');
      await group.bootstrapGroup(node, [node], credentials);
      const job = jobTo('11.8');
      await group.stop(node, credentials, PATIENCE_MS);
      await convert(job);
      await group.startGroup([node], credentials, never());
      await upgrader().finish?.(job);
      const added = { ...(await harness.createNode('member-2')), engineVersion: '11.8' };
      await group.rememberMembers(node, [node, added], credentials);
      await group.joinGroup(added, [node, added], credentials, never());
      for (const each of [node, added]) expect(await ask(each, DEFAULTS)).toEqual([KEPT]);
    },
    TIMEOUT_MS,
  );
});
