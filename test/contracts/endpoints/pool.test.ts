// The pool's driver with a real PostgreSQL, the newest PgBouncer, and Debian 12's.
import { POOL_PORT, type EngineNode, type Machine, type PoolSettings } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { PGBOUNCER_PROBE, PgbouncerPool } from '@holdfast/infra/endpoints/pgbouncer';
import type pg from 'pg';
import { holdsSoon } from '../../support/holds-soon.js';
import { connectTo, queryOnce } from '../../support/pooled-clients.js';
import { POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { TEST_TIMEOUT_MS } from '../engines/engine.contract-context.js';
import { deploy, PATIENCE_MS, type EngineHarness } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';

const pool = new PgbouncerPool();
const ann = { user: 'ann', password: 'ann-secret' };
/** PgBouncer itself gives up after one or two minutes. */
const NO_HANG = { connectionTimeoutMillis: 15_000 };

let harness: EngineHarness;
let primary: EngineNode;
let machine: Machine;

const urlOf = (database: string, { user, password } = ann, port = POOL_PORT): string =>
  `postgresql://${user}:${encodeURIComponent(password)}@${machine.address}:${port}/${database}`;
const direct = (sql: string): Promise<unknown> => queryOnce(urlOf('postgres', credentials.superuser, primary.port), sql);
const pooled = (sql: string, database = 'app', config: pg.ClientConfig = {}): Promise<unknown> => queryOnce(urlOf(database), sql, { ...NO_HANG, ...config });
const connect = (config: pg.ClientConfig = {}): Promise<pg.Client> => connectTo(urlOf('app'), { ...NO_HANG, ...config });
const valueOf = async (client: pg.Client, sql: string): Promise<unknown> => Object.values((await client.query<object>(sql)).rows[0] ?? {})[0];
const open = (settings: Partial<PoolSettings> = {}, on = machine): Promise<string | undefined> =>
  pool.open(on, { port: POOL_PORT, readWritePort: primary.port, password: 'pool-secret', clients: [], ...settings });
const probe = (): Promise<string | undefined> => PGBOUNCER_PROBE.whyNotServing(machine, POOL_PORT);
const check = (title: string, body: () => Promise<void>): void => it(title, body, TEST_TIMEOUT_MS);

const pgbench = async (): Promise<string> => {
  const { binDirectory } = await machine.ensureSoftware('postgresql', '18');
  await machine.writeFile('bench.sql', 'select 1;\n');
  const options = ['-n', '-M', 'prepared', '-c', '4', '-t', '25', '-f', 'bench.sql', '-h', machine.address, '-p', String(POOL_PORT), '-U', ann.user, 'app'];
  return (await machine.run({ argv: [`${binDirectory}/pgbench`, ...options], env: { PGPASSWORD: ann.password }, timeoutMs: PATIENCE_MS })).stdout;
};

/** The machine while the source of the newest PgBouncer is down. */
const withoutSource = (answer = (): Promise<never> => Promise.reject(new Error('The mirror is down.'))): Machine => {
  const ensureSoftware: Machine['ensureSoftware'] = (software, version) =>
    ['newest', 'any'].includes(version) ? answer() : machine.ensureSoftware(software, version);
  return new Proxy(machine, { get: (target, key) => (key === 'ensureSoftware' ? ensureSoftware : Reflect.get(target, key)) as unknown });
};

beforeAll(async () => {
  const { provider, destroy } = await localHarness();
  harness = postgresqlHarness('18', (name, port) => provider.create(request([port, POOL_PORT], name)), destroy);
  ({ primary } = await deploy(harness, 'pool', 0));
  ({ machine } = primary);
  await direct(`create role ann login password '${ann.password}'; grant connect on database app to ann`);
  await new PostgresqlEngine({ flavour: 'postgresql' }).admitPool(primary, 'pool-secret', credentials);
}, TEST_TIMEOUT_MS);
afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

describe('with only PgBouncer 1.18', () => {
  afterEach(() => pool.close(machine), TEST_TIMEOUT_MS);

  check('the pool serves, tells what will not work and why, and is replaced only by an update', async () => {
    await pool.install(withoutSource());
    expect(await open({ update: true }, withoutSource())).toMatch(/PgBouncer 1\.18.*template0.*prepared statements.*PGOPTIONS.*The mirror is down/);
    await pool.verify(machine);
    await pool.install(machine);
    await pool.disconnect(machine);
    const client = await connect();
    expect(await open()).toContain('PgBouncer 1.18');
    expect(await valueOf(client, 'select 1')).toBe(1);
    expect(await open({ update: true })).toMatch(/restarted as PgBouncer .* disconnected once/);
    await expect(client.query('select 1')).rejects.toThrow();
    expect(await pgbench()).toContain('processed: 100/100');
  });

  check('the probe finds a pool that is absent or hangs, and closing ends one that hangs', async () => {
    expect(await probe()).toBe('it is not running');
    await pool.install(withoutSource());
    await open({}, withoutSource());
    expect(await probe()).toBeUndefined();
    process.kill(Number((await machine.serviceStatus('pgbouncer')).pid), 'SIGSTOP');
    expect(await probe()).toContain('no answer');
  });

  check('after a source that does not answer, session mode serves prepared statements, and does not hold up a pause', async () => {
    await pool.install(
      withoutSource(() => new Promise(() => undefined)),
      100,
    );
    expect(await open({ mode: 'session' })).toMatch(/PgBouncer 1\.18.*took more than 0\.1 s/);
    expect(await pgbench()).toContain('processed: 100/100');
    await (await connect()).query('listen news');
    expect(await pool.whilePaused(machine, async () => undefined)).toBe('idle');
  });
});

describe('in transaction mode', () => {
  beforeAll(async () => {
    expect(await open()).toBeUndefined();
    await pool.verify(machine);
  }, TEST_TIMEOUT_MS);

  check('the probe finds a pool that the primary refuses', async () => {
    expect(await probe()).toBeUndefined();
    await direct('alter role holdfast_pool nologin');
    await pool.disconnect(machine);
    expect(await probe()).toBeDefined();
    await direct('alter role holdfast_pool login');
    await holdsSoon(async () => expect(await probe()).toBeUndefined());
  });

  check('serves a database from template0', async () => {
    await direct('create database bare template template0');
    expect(await pooled('select current_database()', 'bare')).toEqual([{ current_database: 'bare' }]);
  });

  check('serves a database that is closed to PUBLIC, to those who may connect', async () => {
    await direct('create database closed');
    await direct('revoke connect on database closed from public');
    await expect(pooled('select 1', 'closed')).rejects.toThrow('permission denied for database');
    await direct('grant connect on database closed to ann');
    expect(await pooled('select current_database()', 'closed')).toEqual([{ current_database: 'closed' }]);
  });

  check('refuses a database that does not exist, and its own', async () => {
    await expect(pooled('select 1', 'missing')).rejects.toThrow('does not exist');
    await expect(pooled('select 1', 'holdfast_lookup')).rejects.toThrow('login rejected');
    await expect(pooled('show version', 'pgbouncer')).rejects.toThrow(/not allowed|login rejected/);
  });

  check('serves named prepared statements, also on another connection after a pause', async () => {
    expect(await pgbench()).toContain('processed: 100/100');
    const client = await connect();
    const backend = async (): Promise<unknown> => (await client.query({ name: 'backend', text: 'select pg_backend_pid()' })).rows;
    const before = await backend();
    expect(await pool.whilePaused(machine, async () => undefined)).toBe('idle');
    expect(await backend()).not.toEqual(before);
    await client.end();
  });

  check('applies PGOPTIONS to their client alone, and refuses those that it cannot apply', async () => {
    const [one, other] = [await connect({ options: '-c statement_timeout=7s -c search_path=shop -c extra_float_digits=3' }), await connect()];
    const shown = `select current_setting('statement_timeout') || ' ' || current_setting('search_path')`;
    for (let round = 0; round < 2; round++) expect([await valueOf(one, shown), await valueOf(other, shown)]).toEqual(['7s shop', '0 "$user", public']);
    await expect(pooled('select 1', 'app', { options: '-c enable_seqscan=off' })).rejects.toThrow('unsupported startup parameter in options: enable_seqscan');
    await Promise.all([one.end(), other.end()]);
  });

  check('keeps its clients in an update that changes nothing, and then gives new ones the new defaults of their role', async () => {
    const client = await connect();
    await direct('alter role ann set search_path = later');
    expect(await open({ update: true })).toBeUndefined();
    expect(await valueOf(client, 'select 1')).toBe(1);
    expect(await pooled('show search_path')).toEqual([{ search_path: 'later' }]);
    await client.end();
  });

  check('forgets that a database was read-only when its clients are disconnected, as after a migration', async () => {
    await direct('create database copied');
    await direct('alter database copied set default_transaction_read_only = on');
    expect(await pooled('show transaction_read_only', 'copied')).toEqual([{ transaction_read_only: 'on' }]);
    await direct('alter database copied reset default_transaction_read_only');
    await pool.disconnect(machine);
    expect(await pooled('show transaction_read_only', 'copied')).toEqual([{ transaction_read_only: 'off' }]);
  });
});

describe('in session mode', () => {
  let notice: string | undefined;
  beforeAll(async () => {
    await open();
    notice = await open({ mode: 'session', update: true });
  }, TEST_TIMEOUT_MS);

  check('gives each client a session of its own, and cleans it for the next', async () => {
    const [one, other] = [await connect(), await connect()];
    await one.query(`set app.owner = 'one'; select pg_advisory_lock(1)`);
    expect(await valueOf(other, 'select pg_try_advisory_lock(1)')).toBe(false);
    expect(await valueOf(one, 'show app.owner')).toBe('one');
    await one.end();
    await holdsSoon(async () => expect(await valueOf(other, 'select pg_try_advisory_lock(1)')).toBe(true));
    await other.end();
    expect(notice).toContain('in session mode, and its clients were disconnected once');
  });

  check('keeps the role that a login acts as, as the alternate login of a rotation does', async () => {
    await direct(`create role ann_alt login password '${ann.password}' in role ann; alter role ann_alt set role = ann`);
    const backends = new Set<unknown>();
    await holdsSoon(async () => {
      const [row] = await queryOnce(urlOf('app', { ...ann, user: 'ann_alt' }), 'select current_user, pg_backend_pid() as pid');
      const isReused = backends.has(row?.['pid']);
      backends.add(row?.['pid']);
      expect({ isReused, user: row?.['current_user'] }).toEqual({ isReused: true, user: 'ann' });
    });
  });

  check('a pause ends idle sessions, lets a transaction commit, and holds new clients', async () => {
    const [idle, busy] = [await connect(), await connect()];
    await idle.query('listen news');
    await busy.query('begin');
    let waiting: Promise<unknown> | undefined;
    const paused = pool.whilePaused(machine, async () => void (waiting = pooled('select 1 as one')));
    await new Promise((resolve) => idle.once('end', resolve));
    await busy.query('commit');
    expect(await paused).toBe('idle');
    expect(await waiting).toEqual([{ one: 1 }]);
  });

  check('a pause gives up on a transaction that does not end; afterwards sessions outlast an update again', async () => {
    const busy = await connect();
    await busy.query('begin');
    expect(await pool.whilePaused(machine, async () => undefined)).toBe('timed-out');
    await busy.end();
    const client = await connect();
    const backend = await valueOf(client, 'select pg_backend_pid()');
    await open({ mode: 'session', update: true });
    // PgBouncer closes connections in its maintenance, three times a second.
    await direct('select pg_sleep(1)');
    expect(await valueOf(client, 'select pg_backend_pid()')).toBe(backend);
    await client.end();
  });
});
