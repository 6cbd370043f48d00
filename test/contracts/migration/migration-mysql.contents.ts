// Whatever would differ after a cut-over is carried over, or named by the validation.
import { connectTo } from '../engines/mysql/engine-mysql.harness.js';
import { expectAlike, runOn, type Scene, TEST_MS } from './migration-mysql.scene.js';

/** The check with its level, one of its objects, the statements that cause it, and those that remove it. */
type Finding = readonly [check: string, object: string, causing: string, removing: string];

const user = (name: string, options = '', grant = 'SELECT ON shop.*'): string => `CREATE USER ${name} IDENTIFIED BY 'pw' ${options}; GRANT ${grant} TO ${name}`;
const setting = (name: string, value: string): Finding => [
  'settings amber',
  `${name} = ${value}`,
  `SET GLOBAL ${name} = ${value}`,
  `SET GLOBAL ${name} = DEFAULT`,
];

const FINDINGS: readonly Finding[] = [
  ['views red', 'shop.broken', 'CREATE TABLE gone (id INT); CREATE VIEW broken AS SELECT id FROM gone; DROP TABLE gone', 'DROP VIEW broken'],
  ['views red', 'shop.wide', 'CREATE DATABASE far; CREATE TABLE far.t (id INT); CREATE VIEW wide AS SELECT id FROM far.t', 'DROP VIEW wide; DROP DATABASE far'],
  ['account-logins amber', 'u@%: client certificate', user('u', 'REQUIRE X509'), 'DROP USER u'],
  ['account-logins amber', 'u@%: password age', user('u', 'PASSWORD EXPIRE INTERVAL 30 DAY'), 'DROP USER u'],
  ['account-privileges amber', 'u@%: PROCESS', user('u', '', 'PROCESS ON *.*'), 'DROP USER u'],
  ['account-privileges amber', 'u@%: GRANT OPTION', `${user('u')} WITH GRANT OPTION`, 'DROP USER u'],
  ['account-privileges amber', 'u@%: PROXY', user('u', '', 'PROXY ON shop'), 'DROP USER u'],
  ['account-privileges amber', 'u@%: privileges in mysql', user('u', '', 'SELECT ON mysql.*'), 'DROP USER u'],
  ['dormant-events amber', 'shop.nightly', 'SET GLOBAL event_scheduler = OFF', 'SET GLOBAL event_scheduler = DEFAULT'],
  setting('auto_increment_increment', '2'),
  setting('group_concat_max_len', '9000000'),
  setting('lc_time_names', 'de_DE'),
];
const FINDINGS_OF_MYSQL: readonly Finding[] = [
  ['json-columns amber', 'shop.odd', 'CREATE TABLE odd (doc JSON)', 'DROP TABLE odd'],
  ['table-options red', 'shop.odd', 'CREATE TABLESPACE own; CREATE TABLE odd (id INT PRIMARY KEY) TABLESPACE own', 'DROP TABLE odd; DROP TABLESPACE own'],
  ['other-engines amber', 'shop.odd', 'CREATE TABLE odd (id INT PRIMARY KEY) ENGINE = MyISAM', 'DROP TABLE odd'],
];

export const namedDifferences = (scene: Scene): void => {
  const named = async (): Promise<string[]> =>
    (await scene.migrator.validate(scene.job, 'live')).checks.flatMap(({ id, level, objects = [] }) => objects.map((object) => `${id} ${level}: ${object}`));

  it(
    'names nothing on a plain source but its stored programs',
    async () => {
      expect((await named()).filter((finding) => !/^(definers|dormant-events|unfenced-writers) /.test(finding))).toEqual([]);
    },
    TEST_MS,
  );

  it.each([...FINDINGS, ...(scene.isMariadb ? [] : FINDINGS_OF_MYSQL)])(
    'finds %s: %s',
    async (check, object, causing, removing) => {
      await scene.foreign.sql('USE shop', ...causing.split('; '));
      expect(await named().finally(() => scene.foreign.sql('USE shop', ...removing.split('; ')))).toContain(`${check}: ${object}`);
    },
    TEST_MS,
  );
};

const TABLES = [
  'CREATE TABLE notes (id INT AUTO_INCREMENT PRIMARY KEY, note LONGTEXT)',
  'CREATE TABLE größe (id INT PRIMARY KEY)',
  'INSERT INTO größe VALUES (1)',
  'CREATE TABLE parts (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (10), PARTITION high VALUES LESS THAN MAXVALUE)',
  'INSERT INTO parts VALUES (2), (20)',
  `CREATE TABLE moods (id INT PRIMARY KEY, icon VARCHAR(8) NOT NULL DEFAULT 'a''👍' COMMENT ' DEFAULT ''?''',
    asked CHAR(2) DEFAULT '?', wide VARCHAR(4) CHARACTER SET utf16 DEFAULT '👍',
    mood ENUM('none', '🔥', 'it''s, (ok)?', '') COLLATE utf8mb4_bin NOT NULL DEFAULT '🔥',
    tags SET('a', '🔥', '🌊') COLLATE utf8mb4_bin DEFAULT 'a,🌊',
    hidden INT DEFAULT 3 INVISIBLE, shown VARCHAR(20) AS (CONCAT(icon, '👍')) STORED)`,
  "INSERT INTO moods (id, mood, tags, hidden) VALUES (1, '🔥', '🌊', 4), (2, 3, '🔥', 5)",
  `CREATE TABLE kinds (id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, d DOUBLE, n DECIMAL(65, 30), b BIT(64), y YEAR, t TIME(6),
    dt DATETIME(6), ts TIMESTAMP(6) NULL,
    e ENUM('a'), s SET('a'), bin BINARY(3), latin TEXT CHARACTER SET latin1, g GEOMETRY) AUTO_INCREMENT = 500`,
  "SET sql_mode = 'ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO'",
  `INSERT INTO kinds VALUES (0, 16777215, 0.1e0 + 0.2e0, 1 / 3, ~0, 0, '-838:59:58.5', '0000-00-00', 0, 'invalid',
    '', x'ff', x'81e9', ST_GeomFromText('POINT(1 2)', 4326))`,
  "CREATE TABLE dates (id INT PRIMARY KEY, day DATE DEFAULT '0000-00-00')",
  "INSERT INTO dates VALUES (1, '2026-02-31'), (2, '2026-00-00')",
  'CREATE TRIGGER later BEFORE INSERT ON dates FOR EACH ROW SET @a = 1',
  'CREATE TRIGGER sooner BEFORE INSERT ON dates FOR EACH ROW PRECEDES later SET @a = 2',
  "CREATE PROCEDURE commented() BEGIN /* why */ SELECT '👍' AS icon; -- so\nEND",
];
const JSON_VALUES = [
  'CREATE TABLE parts_of_json (bl BLOB, lo LONGBLOB, bi BIT(9), fixed BINARY(2), ts TIMESTAMP(3))',
  "INSERT INTO parts_of_json VALUES (x'ff01', REPEAT('ab', 99), 5, x'ff00', '2026-01-02 03:04:05.678')",
  'CREATE TABLE documents (id VARCHAR(9) PRIMARY KEY, doc JSON, touched TIMESTAMP DEFAULT 20200101 ON UPDATE CURRENT_TIMESTAMP)',
  `INSERT INTO documents (id, doc) VALUES ('price', JSON_OBJECT('price', CAST(10.50 AS DECIMAL(10, 2)),
    'a"é', JSON_ARRAY(1, JSON_ARRAY(-12345678901234567890.123456789, CAST(7 AS DECIMAL))))),
    ('times', JSON_ARRAY(NOW(6), CURDATE(), CURTIME(), '2026-01-02')), ('root', CAST(NOW() AS JSON)), ('plain', '{"a": [1, 2.5, null, {}]}'), ('none', NULL),
    ('numbers', JSON_ARRAY(CAST(5 AS UNSIGNED), 5000000000, 1.5, 0.9999999999999999e0, 7.4e-300)),
    ('bytes', (SELECT JSON_ARRAY(bl, lo, bi, fixed, ts, x'00', x'') FROM parts_of_json))`,
];
const ACCOUNTS = [
  user('certified', "REQUIRE SUBJECT '/CN=o''neil' AND ISSUER '/CN=ca'"),
  user('x509', 'REQUIRE X509'),
  user('expired', 'PASSWORD EXPIRE'),
  user('limited', 'WITH MAX_USER_CONNECTIONS 3 MAX_QUERIES_PER_HOUR 900 MAX_UPDATES_PER_HOUR 8 MAX_CONNECTIONS_PER_HOUR 70 PASSWORD EXPIRE INTERVAL 9 DAY'),
  user('leaving'),
  user('changing'),
  `CREATE ROLE reading_role; GRANT SELECT ON shop.* TO reading_role; ${user('manager', '', 'reading_role')} WITH ADMIN OPTION`,
];
const ACCOUNTS_OF = {
  mariadb: ['ALTER USER limited WITH MAX_STATEMENT_TIME 1.5'],
  mysql: [
    'ALTER USER limited FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME UNBOUNDED PASSWORD HISTORY 3',
    "ALTER USER limited PASSWORD REUSE INTERVAL 4 DAY PASSWORD REQUIRE CURRENT COMMENT 'it''s'",
    `${user('rotating')}; ALTER USER rotating IDENTIFIED BY 'next' RETAIN CURRENT PASSWORD`,
  ],
};

export const carriedContents = (scene: Scene): void => {
  const { migrator, isMariadb } = scene;
  const differences = async (): Promise<unknown> => (await migrator.compare(scene.job, 'source', () => undefined)).differences;
  const trust = (): Promise<unknown> => runOn(scene, 'target', 'SELECT @@global.log_bin_trust_function_creators');
  let trustBefore: unknown;
  beforeAll(async () => void (trustBefore = await trust()));

  it(
    'takes a routine that was created with ANSI_QUOTES',
    async () => {
      await scene.foreign.sql('CREATE DATABASE ansi', "SET sql_mode = 'ANSI'", 'CREATE PROCEDURE ansi."p"() SELECT 1 AS "one"');
      const job = { ...scene.job, method: 'offline', source: { ...scene.job.source, databases: ['ansi'] } } as const;
      try {
        await migrator.copy(job, () => undefined);
        await expectAlike(scene, "SELECT SQL_MODE, ROUTINE_DEFINITION FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = 'ansi'");
      } finally {
        await migrator.erase(job);
        await scene.foreign.sql('DROP DATABASE ansi');
      }
    },
    TEST_MS,
  );

  it(
    'leaves no difference in rows of any type',
    async () => {
      const accounts = [...ACCOUNTS, ...ACCOUNTS_OF[isMariadb ? 'mariadb' : 'mysql']].flatMap((statements) => statements.split('; '));
      await scene.foreign.sql('USE shop', ...accounts, ...(isMariadb ? [] : JSON_VALUES), ...TABLES);
      await migrator.copy(scene.job, () => undefined);
      expect(await differences()).toEqual([]);
      expect(await trust()).toEqual(trustBefore);
    },
    TEST_MS,
  );

  it(
    'keeps four-byte characters in defaults and in members of ENUM and SET, and sees when they differ',
    async () => {
      const adding = ['BEGIN', 'INSERT INTO shop.moods (id) VALUES (3)', "INSERT INTO shop.moods (id, mood, tags) VALUES (4, 'it''s, (ok)?', '🔥,🌊')"];
      await expectAlike(scene, ...adding, 'SELECT *, hidden, mood + 0, tags + 0 FROM shop.moods');
      await expectAlike(scene, 'SHOW FULL COLUMNS FROM shop.moods WHERE Field = "icon"');
      const changeTo = (last: string): Promise<unknown> =>
        runOn(scene, 'target', `ALTER TABLE shop.moods MODIFY mood ENUM('none', '🔥', 'it''s, (ok)?', '') COLLATE utf8mb4_bin NOT NULL DEFAULT '${last}'`);
      await changeTo('none');
      expect(await differences().finally(() => changeTo('🔥'))).toMatchObject([{ table: 'shop.moods', problem: 'Its columns differ.' }]);
    },
    TEST_MS,
  );

  it(
    "keeps invalid dates, counters, comments in routines, and triggers' order and modes",
    async () => {
      await expectAlike(scene, 'SELECT CAST(day AS CHAR) AS day FROM shop.dates');
      await expectAlike(scene, "SELECT AUTO_INCREMENT FROM information_schema.TABLES WHERE TABLE_NAME = 'kinds'");
      await expectAlike(scene, "SELECT ROUTINE_DEFINITION, COLLATION_CONNECTION FROM information_schema.ROUTINES WHERE ROUTINE_NAME = 'commented'");
      await expectAlike(scene, "SELECT TRIGGER_NAME, ACTION_ORDER, SQL_MODE FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_TABLE = 'dates' ORDER BY 1");
    },
    TEST_MS,
  );

  if (!isMariadb) {
    it(
      'keeps the types and digits of values in JSON, and sees when a type differs',
      async () => {
        const values = "JSON_TABLE(JSON_EXTRACT(doc, '$', '$**[*]', '$.*'), '$[*]' COLUMNS (n FOR ORDINALITY, v JSON PATH '$')) AS j";
        await expectAlike(scene, `SELECT id, n, JSON_TYPE(v), CAST(v AS CHAR), YEAR(touched) FROM shop.documents, ${values} ORDER BY 1, 2`);
        const change = (to: string): Promise<unknown> =>
          runOn(scene, 'target', `UPDATE shop.documents SET touched = touched, doc = CAST(${to} AS JSON) WHERE id = 'root'`);
        await change('CAST(doc AS CHAR)');
        expect(await differences().finally(() => change('CAST(JSON_UNQUOTE(doc) AS DATETIME(6))'))).toMatchObject([{ table: 'shop.documents' }]);
      },
      TEST_MS,
    );
  }
};

/** Follows `carriedContents`, which makes the copy. */
export const carriedAccounts = (scene: Scene): void => {
  const { migrator, isMariadb } = scene;
  const logIn = async (name: string, password = 'pw'): Promise<unknown> => {
    const client = await connectTo(scene.job.target.machine.address, scene.job.target.port, { user: name, password });
    return client.query('SELECT COUNT(*) AS count FROM shop.customers').finally(() => client.close());
  };

  it(
    'keeps the requirements, limits and password rules of accounts',
    async () => {
      for (const name of ['certified', 'x509', 'expired', 'limited']) await expectAlike(scene, `SHOW CREATE USER ${name}`);
      await expect(logIn('x509')).rejects.toThrow(/denied/);
      await expect(logIn('expired')).rejects.toThrow(/password/i);
      expect(await logIn('manager')).toEqual([{ count: 2 }]);
      if (!isMariadb) for (const password of ['pw', 'next']) expect(await logIn('rotating', password)).toEqual([{ count: 2 }]);
    },
    TEST_MS,
  );

  it(
    'brings the accounts up to date before a cut-over',
    async () => {
      await scene.foreign.sql('DROP USER leaving', "ALTER USER changing IDENTIFIED BY 'new'", ...user('joining').split('; '));
      await migrator.prepare(scene.job, 'source', { reverse: false });
      for (const name of ['leaving', 'changing']) await expect(logIn(name)).rejects.toThrow(/denied/);
      expect([await logIn('changing', 'new'), await logIn('joining')]).toEqual([[{ count: 2 }], [{ count: 2 }]]);
    },
    TEST_MS,
  );
};
