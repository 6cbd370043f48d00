// What applications find in a new cluster. HOLDFAST_TEST_BACKUPS chooses the server: see postgresql-ordinary.scene.ts.
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { type EngineNode, knowsOnlyAsciiLetters } from '@holdfast/domain';
import { POSTGRESQL_MONITOR } from '../../../../engines/src/postgresql/streaming.js';
import { NEW_CREDENTIALS } from '../../backups/backups-engines.scene.js';
import { TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { admin, app, engine, MAJOR, OrdinaryScene, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(TEST_TIMEOUT_MS);

const scene = new OrdinaryScene();
let primary: EngineNode;

beforeAll(async () => {
  await scene.open();
  primary = await scene.primary('defaults-1');
  await run(primary, app, 'create extension pg_trgm');
});
afterAll(() => scene.close());

const LETTERS = String.raw`select similarity('Москва', 'москва'), to_tsvector('english', 'the “quick” fox’s den')::text,
  upper('ёжé'), 'ΑΘΗΝΑ' ilike 'αθηνα', 'ж' ~ '^\w$'`;
const KNOWN_LETTERS = [1, `'den':5 'fox':3 'quick':2`, 'ЁЖÉ', true, true];
const ORDER = `select string_agg(word, ' ' order by word) from unnest('{Zebra,äpfel,birne}'::text[]) as word`;
const STEMS = `select to_tsvector('running foxes') @@ to_tsquery('run & fox')`;

describe('a new cluster', () => {
  it('knows the letters of all scripts, also in later databases, and sorts by code point', async () => {
    await run(primary, admin, 'create database later template template0');
    await run(primary, admin, 'create extension pg_trgm', 'later');
    expect([await run(primary, app, LETTERS), await run(primary, admin, LETTERS, 'later')]).toEqual([KNOWN_LETTERS, KNOWN_LETTERS]);
    expect(await run(primary, app, ORDER)).toEqual(['Zebra birne äpfel']);
  });

  it('stems English words, and so do its replicas and its restored copies', async () => {
    const [replica, restored] = [await scene.replica('defaults-2', primary), await scene.installed('defaults-3')];
    await scene.restore(restored, await scene.take(primary), { credentials: { ...NEW_CREDENTIALS, superuser } });
    await engine.startAsPrimary(restored, { ...NEW_CREDENTIALS, superuser });
    for (const node of [primary, replica, restored])
      expect([await run(node, superuser, STEMS), await run(node, superuser, LETTERS)]).toEqual([[true], KNOWN_LETTERS]);
    await scene.remove(replica, restored);
  });

  it('reports a database with LC_CTYPE=C, and not the one that the advice creates', async () => {
    await run(primary, admin, `create database old template template0 lc_ctype 'C'`);
    await run(primary, admin, `CREATE DATABASE new OWNER app TEMPLATE template0 LC_CTYPE 'C.UTF-8'`);
    const locales = (await POSTGRESQL_MONITOR.locales?.(primary, superuser)) ?? [];
    expect(locales.filter(knowsOnlyAsciiLetters).map(({ database }) => database)).toEqual(['old']);
    expect(locales).toContainEqual({ database: 'new', encoding: 'UTF8', collation: MAJOR >= 17 ? 'C.UTF-8' : 'C', characterType: 'C.UTF-8' });
  });

  it('has the chosen encoding and language, except in Holdfast’s own database', async () => {
    const node = await scene.primary('defaults-4', { encoding: 'LATIN1', ...(MAJOR >= 15 && { locale: 'de-DE' }) });
    const settings = `select current_setting('server_encoding'), current_setting('default_text_search_config'), (${ORDER})`;
    expect(await run(node, app, settings)).toEqual([
      'LATIN1',
      ...(MAJOR >= 15 ? ['pg_catalog.german', 'äpfel birne Zebra'] : ['pg_catalog.english', 'Zebra birne äpfel']),
    ]);
    expect(await run(node, superuser, 'show server_encoding', 'postgres')).toEqual(['UTF8']);
    await scene.remove(node);
  });

  it('keeps the text search configuration of an earlier release, which stored values depend on', async () => {
    await primary.machine.removePath('pgdata/holdfast-initial.conf');
    await engine.configure(primary, {}, credentials);
    await engine.halt(primary);
    await engine.start(primary, credentials);
    expect(await run(primary, app, 'show default_text_search_config')).toEqual(['pg_catalog.simple']);
  });
});

describe('after a rotation', () => {
  const alternate = { user: 'app_alt', password: 'next-secret' };
  /** pgAdmin follows memberships like this when it connects, and a circle would never let it end. */
  const MEMBERSHIPS = `
    with recursive joined as (
      select oid, 0 as depth from pg_roles where rolname = current_user
      union all select r.oid, depth + 1 from joined join pg_auth_members on member = joined.oid join pg_roles r on r.oid = roleid where depth < 9)
    select max(depth) from joined`;

  beforeAll(async () => {
    await run(primary, app, 'create schema app; alter default privileges grant select on tables to public; alter role app set work_mem = 777');
    for (let again = 0; again < 2; again += 1) await engine.passwords.set(primary, 'app', [alternate, app], credentials);
  });

  it('owners, default privileges, settings and "$user" are as before', async () => {
    const sql = `create table made (); select current_user, relowner::regrole::text, relnamespace::regnamespace::text,
      has_table_privilege('public', oid, 'select'),
      current_setting('work_mem') from pg_class where relname = 'made'`;
    expect([await run(primary, alternate, sql), await run(primary, alternate, MEMBERSHIPS)]).toEqual([['app', 'app', 'app', true, '777kB'], [0]]);
  });

  it('sessions see and end those of their account, and no others', async () => {
    const asAccount = (sql: string): Promise<unknown> => run(primary, alternate, `${MAJOR < 16 ? 'set role none;' : ''} ${sql}`);
    const clients = await Promise.all([alternate, app, admin].map((login) => connectTo(primary, { ...login, database: 'app' })));
    try {
      const [own, former, foreign] = await Promise.all(
        clients.map(async (client) => (await client.query<{ pid: number }>('select pg_backend_pid() as pid')).rows[0]?.pid),
      );
      const look = (pid?: number): Promise<unknown> =>
        asAccount(`select query, pg_cancel_backend(pid), pg_terminate_backend(pid) from pg_stat_activity where pid = ${pid}`);
      for (const pid of [own, former]) expect(await look(pid)).toEqual(['select pg_backend_pid() as pid', true, true]);
      await expect(look(foreign)).rejects.toMatchObject({ code: '42501' });
    } finally {
      await Promise.all(clients.map((client) => client.end()));
    }
  });

  it('the roles can be dumped and restored', async () => {
    const { machine } = primary;
    const { binDirectory } = await machine.ensureSoftware('postgresql', String(MAJOR));
    const argv = [`${binDirectory}/pg_dumpall`, '-h', machine.address, '-U', admin.user, '--roles-only', '--no-role-passwords'] as const;
    const { stdout } = await machine.run({ argv, env: { PGPASSWORD: admin.password }, timeoutMs: TEST_TIMEOUT_MS });
    expect(stdout.match(/^GRANT .*(?:app_alt|"").*/gm)).toEqual([expect.stringMatching(/^GRANT app TO app_alt/)]);
  });
});
