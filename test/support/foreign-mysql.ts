import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { findSoftware } from '@holdfast/engines/programs';
import { createConnection, type RowDataPacket } from 'mysql2/promise';
import type { ForeignServer, Login, ShopClient } from './foreign-server.js';
import { freePort } from './free-ports.js';
import { REPOSITORY_ROOT } from './repository-root.js';

export interface ForeignMysql extends ForeignServer {
  /** Runs statements as root in one session, and returns the rows of the last. */
  sql(...statements: string[]): Promise<Record<string, unknown>[]>;
  /** A clean shutdown. */
  stop(): Promise<void>;
  /** Starts the server, with further options for this run. */
  restart(...options: string[]): Promise<void>;
}

const START_TIMEOUT_MS = 180_000;
const MOVER = { user: 'mover', password: 'mover \'"\\#-secret-8' };
const SHOP = { user: 'shop', password: 'shop-secret-9' };

/** The grants that docs/reference/engines/mysql-migration.md gives for a plain server. */
export const MOVER_PRIVILEGES = {
  mariadb: 'SELECT, SHOW VIEW, TRIGGER, EVENT, PROCESS, CREATE USER, CONNECTION ADMIN, READ_ONLY ADMIN, REPLICATION SLAVE, BINLOG MONITOR, BINLOG REPLAY, INSERT, UPDATE, DELETE, CREATE, DROP',
  mysql: 'SELECT, SHOW VIEW, TRIGGER, EVENT, PROCESS, CREATE USER, CONNECTION_ADMIN, SYSTEM_USER, SYSTEM_VARIABLES_ADMIN, REPLICATION SLAVE, REPLICATION CLIENT, LOCK TABLES, REPLICATION_APPLIER, INSERT, UPDATE, DELETE, CREATE, DROP',
} as const;

const SHOP_DATABASE = [
  'CREATE DATABASE shop CHARACTER SET utf8mb4',
  'USE shop',
  'CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, number BIGINT NOT NULL, placed TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6), KEY (number))',
  'CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(50) UNIQUE, photo BLOB, details JSON, credit DECIMAL(10, 2), weight DOUBLE, initial CHAR(1) AS (LEFT(name, 1)) STORED)',
  'CREATE TABLE addresses (customer INT, label VARCHAR(20), line TEXT, PRIMARY KEY (customer, label), FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE)',
  'CREATE TABLE changes (id INT AUTO_INCREMENT PRIMARY KEY, customer INT)',
  'CREATE TABLE filler (id BIGINT AUTO_INCREMENT PRIMARY KEY, body VARCHAR(1000))',
  'CREATE VIEW names AS SELECT name FROM customers',
  'CREATE TRIGGER noted AFTER INSERT ON customers FOR EACH ROW INSERT INTO changes (customer) VALUES (NEW.id)',
  'CREATE FUNCTION doubled (value INT) RETURNS INT DETERMINISTIC RETURN value * 2',
  'CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS CURRENT_TIMESTAMP + INTERVAL 1 DAY DO DELETE FROM changes WHERE id < 0',
  `INSERT INTO customers (id, name, photo, details, credit, weight) VALUES (1, 'Zoë 🙂', x'00ff0a5c27', '{"a": [1, null]}', 12.5, 0.1), (2, 'O''Neil', NULL, NULL, NULL, NULL)`,
  "INSERT INTO addresses VALUES (1, 'home', 'First line\\nsecond line'), (2, 'work', '')",
];

const open = async ({ host, port, user, password }: Login) => {
  const connection = await createConnection({ host, port, user, password, connectTimeout: 30_000, allowPublicKeyRetrieval: true });
  connection.on('error', () => undefined); // The next query reports it.
  return connection;
};

const connect = async (login: Login): Promise<ShopClient> => {
  const connection = await open(login);
  return {
    order: async (number) => void (await connection.query('INSERT INTO shop.orders (number) VALUES (?)', [number])),
    orders: async () => (await connection.query<RowDataPacket[]>('SELECT number FROM shop.orders ORDER BY number'))[0].map((row) => Number(row['number'])),
    close: async () => connection.destroy(),
  };
};

/** A server with its defaults, apart from a binary log of rows and small buffers. */
export const startForeignMysql = async ({ engine, version }: { readonly engine: 'mariadb' | 'mysql'; readonly version: string }): Promise<ForeignMysql> => {
  const { binDirectory } = await findSoftware(engine, version, process.env['HOLDFAST_TOOLS'] ?? join(REPOSITORY_ROOT, '.holdfast', 'tools'));
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-foreign-'));
  const address = { host: '127.0.0.1', port: await freePort() };
  const common = ['--no-defaults', `--datadir=${folder}/data`, `--tmpdir=${folder}`, `--user=${userInfo().username}`];
  const program = join(binDirectory, engine === 'mariadb' ? 'mariadbd' : 'mysqld');
  const own = engine === 'mariadb' ? ['--binlog-format=ROW', '--character-set-server=utf8mb4'] : ['--mysqlx=0', '--performance-schema=OFF', '--secure-file-priv=NULL'];
  const options = [...common, ...own, `--bind-address=${address.host}`, `--port=${address.port}`, '--socket=s.sock', '--log-bin=shop-bin', '--server-id=1', '--innodb-buffer-pool-size=64M', `--log-error=${folder}/log.err`];
  let server: ChildProcess;
  const sql: ForeignMysql['sql'] = async (...statements) => {
    const connection = await open({ ...address, user: 'root', password: '' });
    try {
      let rows: unknown = [];
      for (const statement of statements) [rows] = await connection.query(statement);
      return Array.isArray(rows) ? (rows as Record<string, unknown>[]) : [];
    } finally {
      connection.destroy();
    }
  };
  const restart = async (...further: string[]): Promise<void> => {
    server = spawn(program, [...options, ...further], { stdio: 'ignore' });
    for (const deadline = performance.now() + START_TIMEOUT_MS; !(await sql('SELECT 1').then(Boolean, () => false)); await sleep(100)) {
      if (server.exitCode !== null || performance.now() > deadline) throw new Error(`The foreign server does not start: ${readFileSync(`${folder}/log.err`, 'utf8').slice(-2_000)}`);
    }
  };
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    if (server.kill(signal)) await once(server, 'exit');
  };
  const crash = (): Promise<void> => end('SIGKILL');
  if (engine === 'mysql') await promisify(execFile)(program, [...common, '--initialize-insecure']);
  else await promisify(execFile)(join(binDirectory, 'mariadb-install-db'), [...common, '--auth-root-authentication-method=normal', '--skip-test-db', '--skip-name-resolve', '--force']);
  await restart();
  const create = ({ user, password }: typeof SHOP): string => `CREATE USER ${user}@'%' IDENTIFIED BY '${password.replaceAll(/['\\]/g, '\\$&')}'`;
  await sql(...SHOP_DATABASE, create(SHOP), "GRANT ALL ON shop.* TO shop@'%'", create(MOVER), `GRANT ${MOVER_PRIVILEGES[engine]} ON *.* TO mover@'%'`);
  const locked = engine === 'mariadb' ? `mysql.global_priv WHERE Priv LIKE '%"account_locked":true%'` : "mysql.user WHERE account_locked = 'Y'";
  return {
    source: { ...address, ...MOVER, tls: 'disable', databases: [], excludedTables: [] },
    shop: { ...address, ...SHOP },
    sql, connect, crash, restart,
    stop: () => end('SIGTERM'),
    fill: async (bytes) => {
      const digits = '(SELECT 0 UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 UNION SELECT 6 UNION SELECT 7 UNION SELECT 8 UNION SELECT 9)';
      const insert = `INSERT INTO shop.filler (body) SELECT REPEAT(SHA2(RAND(), 256), 3) FROM ${digits} a, ${digits} b, ${digits} c, ${digits} d`;
      await sql(...Array<string>(Math.ceil(bytes / 2_000_000)).fill(insert), 'ANALYZE TABLE shop.filler');
    },
    addTables: async (count) => {
      await sql('CREATE DATABASE many', ...Array.from({ length: count }, (_, at) => `CREATE TABLE many.t${at} (id INT AUTO_INCREMENT PRIMARY KEY, note VARCHAR(50))`));
      return () => sql('DROP DATABASE many');
    },
    leftovers: async () => {
      const rows = await sql(`SELECT SCHEMA_NAME AS name FROM information_schema.SCHEMATA WHERE SCHEMA_NAME LIKE 'holdfast%' UNION ALL SELECT 'read_only' FROM DUAL WHERE @@global.read_only
        UNION ALL SELECT CONCAT('locked ', User) FROM ${locked} AND User NOT LIKE '%.%' AND User NOT LIKE '%role'`);
      return rows.map((row) => String(row['name']));
    },
    destroy: async () => {
      await crash();
      rmSync(folder, { recursive: true, force: true });
    },
  };
};
