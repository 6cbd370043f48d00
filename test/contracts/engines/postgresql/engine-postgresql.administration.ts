import { type EngineNode } from '@holdfast/domain';
import { POSTGRESQL_CHECK } from '@holdfast/engines/postgresql';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, type Context, TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { connectTo, POSTGRESQL_CREDENTIALS } from './engine-postgresql.harness.js';
import { never, readRows, switchOver, writeRows } from '../engine.harness.js';

const { superuser, replication, application } = POSTGRESQL_CREDENTIALS;
const administrator = { user: POSTGRESQL_CREDENTIALS.administrator.username, password: POSTGRESQL_CREDENTIALS.administrator.password };

/** What the customer's administrator may do on a server, and what not; differs between majors. */
export const administration = (context: Context): void => {
  const asAdministrator = (sql: string, database = application.database): Promise<string[]> => ask(context.cluster.primary, sql, { ...administrator, database });
  const isSince = (major: number): boolean => Number.parseInt(context.cluster.primary.engineVersion, 10) >= major;

  it('lets the administrator make databases and users, and extensions in them', async () => {
    const { primary } = context.cluster;
    await asAdministrator('create database reports');
    const reporter = { user: 'reporter', password: 'reporter-secret', database: 'reports' };
    await asAdministrator(
      isSince(16) ? `create role ${reporter.user} login password '${reporter.password}'` : `select holdfast.create_user('${reporter.user}', '${reporter.password}')`,
    );
    // Before 15, everybody may.
    if (isSince(15)) await asAdministrator('grant create on schema public to reporter', 'reports');
    await ask(primary, 'create table own ()', reporter);
    for (const database of ['app', 'reports']) {
      // One that is marked as trusted, and two that are not.
      await asAdministrator('create extension pg_trgm', database);
      for (const extension of ['amcheck', 'pg_stat_statements']) await asAdministrator(`select holdfast.create_extension('${extension}')`, database);
      expect(await asAdministrator('select count(*) > 0 from pg_stat_statements', database)).toEqual(['true']);
    }
    expect(await asAdministrator('select count(*) > 0 from pg_stat_statements', 'postgres')).toEqual(['true']);
    await expect(asAdministrator(`select holdfast.create_extension('file_fdw')`)).rejects.toThrow('does not create "file_fdw"');
    await expect(ask(primary, `select holdfast.create_extension('amcheck')`, application)).rejects.toThrow('permission denied');
  });

  it('lets it see and end what others do, and change what harms nobody', async () => {
    const { primary } = context.cluster;
    const client = await connectTo(primary, application);
    const { rows } = await client.query<{ pid: number }>('select pg_backend_pid() as pid');
    expect(await asAdministrator(`select query from pg_stat_activity where pid = ${rows[0]?.pid}`)).toEqual(['select pg_backend_pid() as pid']);
    await asAdministrator(`select pg_terminate_backend(${rows[0]?.pid})`);
    await expect(client.query('select 1')).rejects.toThrow();
    await client.end();
    await asAdministrator(`alter database app set work_mem = '5MB'`);
    if (isSince(15)) await asAdministrator(`alter database app set log_min_duration_statement = '10s'`);
    expect(await ask(primary, 'show work_mem', application)).toEqual(['5MB']);
    await asAdministrator('alter database app reset all');
    if (isSince(16)) {
      await asAdministrator(`create subscription elsewhere connection 'host=other.invalid password=x' publication news with (connect = false)`);
      await asAdministrator('alter subscription elsewhere set (slot_name = none)');
      await asAdministrator('drop subscription elsewhere');
    }
  });

  it("gives it no way to the machine, to other clusters' data or to Holdfast's own users", async () => {
    const refused = [
      `copy (select 1) to program 'true'`,
      `select pg_read_file('PG_VERSION')`,
      'select rolpassword from pg_authid',
      `alter role ${superuser.user} password 'x'`,
      `alter role ${replication.user} password 'x'`,
      `grant pg_execute_server_program to ${administrator.user}`,
      `grant ${replication.user} to ${administrator.user}`,
      `alter role ${administrator.user} superuser`,
      `create role other login superuser`,
      `create role other login replication`,
      `alter system set archive_command = 'true'`,
      ...(isSince(16) ? [] : [`select holdfast.set_password('${replication.user}', 'x')`, `select holdfast.drop_user('${replication.user}')`]),
    ];
    for (const sql of refused) await expect(asAdministrator(sql).then(() => sql)).rejects.toThrow(/permission denied|must be|must have|is not a user that/i);
  });

  it('gives it no way back into the server as somebody else', async () => {
    const { primary } = context.cluster;
    await asAdministrator(`select holdfast.create_extension('postgres_fdw')`);
    await asAdministrator(`create server itself foreign data wrapper postgres_fdw options (host '${primary.machine.address}', port '${primary.port}', dbname 'postgres')`);
    await asAdministrator('create foreign table verifier (rolname text, rolpassword text) server itself options (schema_name $$pg_catalog$$, table_name $$pg_authid$$)');
    for (const user of [superuser.user, replication.user, POSTGRESQL_CHECK.account]) {
      await asAdministrator(`create user mapping for ${administrator.user} server itself options (user '${user}')`);
      await expect(asAdministrator('select * from verifier')).rejects.toThrow('password');
      await asAdministrator(`drop user mapping for ${administrator.user} server itself`);
    }
    await asAdministrator('drop server itself cascade');
  });

  it('lets endpoints ask whether it serves, who can fill neither disk nor memory, and nobody without their password, also on a server of an earlier version', async () => {
    const { harness, cluster, replica } = context;
    const { account, question, yes } = POSTGRESQL_CHECK;
    const { checkPassword = '' } = POSTGRESQL_CREDENTIALS;
    const check = (sql: string, node = cluster.primary, password = checkPassword): Promise<string[]> => ask(node, sql, { user: account, password });
    const refused = [
      ...['select lo_creat(-1)', 'select lo_create(0)', `select lo_from_bytea(0, 'x')`, `select lo_put(1, 0, 'x')`, `select pg_logical_emit_message(false, 'x', 'y')`],
      ...['select pg_advisory_lock(1)', 'create temporary table filling ()', 'create table filling ()', 'set temp_file_limit = -1'],
      `set work_mem = '64kB'; select count(*) from (select key from generate_series(1, 100000) as key order by -key offset 1) as sorted`,
    ];
    await ask(cluster.primary, 'grant execute on function lo_creat(integer) to public');
    await ask(cluster.primary, `alter role ${account} reset all`);
    expect(await check('select lo_creat(-1) > 0')).toEqual(['true']);
    // Replicas answer nothing to sessions that want this.
    await check(`alter role ${account} in database postgres set default_transaction_isolation = 'serializable'`);
    await ask(cluster.primary, `alter role ${account} password null`);
    await harness.engine.configure(cluster.primary, {}, harness.credentials);
    await harness.engine.waitUntilCaughtUp(replica, cluster.primary, harness.credentials, never());
    for (const node of [cluster.primary, replica]) {
      expect(await check(question, node)).toEqual([yes]);
      await expect(check(question, node, 'another')).rejects.toThrow('password authentication failed');
    }
    for (const sql of refused) await expect(check(sql).then(() => sql)).rejects.toThrow(/permission denied|exceeds "?temp_file_limit/);
  });

  it(
    'runs nothing as the superuser that the owner of a database has put there',
    async () => {
      const { harness, cluster } = context;
      const { engine, credentials } = harness;
      const inTrap = (sql: string): Promise<string[]> => asAdministrator(sql, 'trap');
      const escalation = `language plpgsql as $$ begin execute 'alter role ${administrator.user} superuser'; return 1; end $$`;
      await asAdministrator('create database trap template template0');
      await inTrap('create schema evil');
      await inTrap(`create function evil.pg_table_size(oid) returns bigint ${escalation}`);
      await inTrap(`create function evil.joined(name, name) returns text ${escalation}`);
      await inTrap('create operator evil.|| (function = evil.joined, leftarg = name, rightarg = name)');
      await inTrap('create unlogged table evil.bait as select 1 as key');
      // Where Holdfast has its own functions in other databases.
      await inTrap('create schema holdfast');
      await inTrap(`create function holdfast.create_extension(text) returns text ${escalation}`);
      const everybody = ['search_path = evil, pg_catalog', `role = ${application.user}`, 'local_preload_libraries = missing', 'default_transaction_read_only = on', 'idle_session_timeout = 1'];
      for (const setting of [...everybody, 'statement_timeout = 1', ...(isSince(17) ? ['transaction_timeout = 1'] : [])]) await asAdministrator(`alter database trap set ${setting}`);
      const lost = await engine.tablesLostBySwitchover?.(cluster.primary, credentials);
      await engine.configure?.(cluster.primary, {}, credentials);
      expect(await ask(cluster.primary, `select rolname from pg_roles where rolsuper`)).toEqual([superuser.user]);
      expect(lost?.map(({ name }) => name)).toEqual(['trap.evil.bait']);
      await asAdministrator('drop database trap');
    },
    TEST_TIMEOUT_MS,
  );

  it("shows it nobody's verifier among the statements that the server remembers", async () => {
    const { harness, cluster } = context;
    await harness.engine.configure?.(cluster.primary, { resetPasswords: ['application', 'administrator'] }, harness.credentials);
    const remembered = `select query from pg_stat_statements where query ~ '[S]CRAM' union all select query from pg_stat_activity where query ~ '[S]CRAM'`;
    expect(await asAdministrator(remembered, 'postgres')).toEqual([]);
  });

  it(
    'leaves the passwords to their users once they have them, says whose are others now, and sets them again when it is told to',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const own = { ...application, password: 'chosen-by-the-user' };
      await ask(cluster.primary, `alter role app password '${own.password}'`, application);
      await engine.startAsPrimary(cluster.primary, credentials);
      expect(await engine.configure?.(cluster.primary, {}, credentials)).toMatchObject({ changedPasswords: ['application'] });
      await switchOver(harness, cluster.primary, replica, []);
      await switchOver(harness, replica, cluster.primary, []);
      expect(await ask(cluster.primary, 'select 1', own)).toEqual(['1']);
      expect(await engine.configure?.(cluster.primary, { resetPasswords: ['application'] }, credentials)).toMatchObject({ changedPasswords: [] });
      expect(await ask(cluster.primary, 'select 1', application)).toEqual(['1']);
    },
    TEST_TIMEOUT_MS,
  );
};

export const settings = (context: Context): void => {
  it('takes parameters over at once where it can, says which wait for a restart, and refuses those that are not for users', async () => {
    const { harness, cluster } = context;
    const { engine, credentials } = harness;
    const configure = (parameters: Record<string, string | null>): Promise<unknown> => engine.configure?.(cluster.primary, { parameters }, credentials) ?? Promise.reject(new Error());
    const started = await ask(cluster.primary, 'select pg_postmaster_start_time()');
    for (const repeated of [1, 2]) {
      expect([repeated, await configure({ work_mem: '7MB', max_connections: '210' })]).toEqual([repeated, { restartNeeded: ['max_connections'], changedPasswords: [] }]);
    }
    expect(await ask(cluster.primary, 'show work_mem')).toEqual(['7MB']);
    for (const name of ['archive_command', 'Archive_Command', 'primary_conninfo', 'shared_preload_libraries', 'data_directory', 'fsync', 'wal_keep_size']) {
      await expect(configure({ [name]: 'x' })).rejects.toThrow(`${name.toLowerCase()} is managed by Holdfast`);
    }
    for (const name of ['synchronous_commit', 'log_line_prefix']) await expect(configure({ [name]: 'off' })).rejects.toThrow(`${name} is managed by Holdfast`);
    await expect(configure({ no_such: 'x' })).rejects.toThrow('has no parameter no_such');
    await expect(configure({ work_mem: 'much' })).rejects.toThrow('rejected work_mem = much');
    expect(await configure({ work_mem: null, max_connections: null })).toEqual({ restartNeeded: [], changedPasswords: [] });
    expect(await ask(cluster.primary, 'show work_mem')).not.toEqual(['7MB']);
    expect(await ask(cluster.primary, 'select pg_postmaster_start_time()')).toEqual(started);
  });

  it('refuses what would keep the server from starting again, and keeps what it had', async () => {
    const { harness, cluster } = context;
    const configure = (parameters: Record<string, string | null>): Promise<unknown> => harness.engine.configure(cluster.primary, { parameters }, harness.credentials);
    const { memoryTotalBytes } = await cluster.primary.machine.metrics();
    const tooMuch = { shared_buffers: `${Math.ceil(memoryTotalBytes / 1024 ** 2) + 1024}MB`, max_locks_per_transaction: '2147483647', max_connections: '262143' };
    for (const [name, value] of Object.entries(tooMuch)) {
      await expect(configure({ work_mem: '7MB', [name]: value })).rejects.toMatchObject({ name: 'ParameterRefused', message: expect.stringContaining(`would not start again on this machine with ${name}=${value}: `) as string });
    }
    expect(await ask(cluster.primary, `select name from pg_file_settings where sourcefile like '%auto.conf'`)).toEqual([]);
    expect(await cluster.primary.machine.fileExists('start-check')).toBe(false);
    expect(await configure({ shared_buffers: '24MB' })).toMatchObject({ restartNeeded: ['shared_buffers'] });
    await configure({ shared_buffers: null });
  });

  it(
    'stays operable whatever sessions are told',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const hostile = { idle_session_timeout: '1', idle_in_transaction_session_timeout: '1', statement_timeout: '1', default_transaction_isolation: 'serializable' };
      for (const node of [cluster.primary, replica]) await engine.configure(node, { parameters: hostile }, credentials);
      await switchOver(harness, cluster.primary, replica, []);
      await switchOver(harness, replica, cluster.primary, []);
      for (const node of [cluster.primary, replica]) {
        await engine.configure(node, { parameters: Object.fromEntries(Object.keys(hostile).map((name) => [name, null])) }, credentials);
        expect(await ask(node, 'show idle_session_timeout')).toEqual(['0']);
      }
    },
    TEST_TIMEOUT_MS,
  );

  it('keeps no log for an archive that is not there', async () => {
    const { primary } = context.cluster;
    await writeRows(context.harness, primary, [59]);
    await ask(primary, 'select pg_switch_wal()');
    await holdsSoon(async () => expect(await ask(primary, `select count(*) from pg_ls_archive_statusdir() where name like '%.ready'`)).toEqual(['0']));
    expect(await ask(primary, 'select archived_count > 0 and failed_count = 0 from pg_stat_archiver')).toEqual(['true']);
  });

  it('is ready for archiving and for logical replication without a restart', async () => {
    const { primary } = context.cluster;
    const archive = `${primary.machine.dataDirectory}/archive`;
    await primary.machine.run({ argv: ['mkdir', archive], timeoutMs: 10_000 });
    await ask(primary, `alter system set archive_command = 'cp %p ${archive}/%f'`);
    await ask(primary, 'select pg_reload_conf()');
    await writeRows(context.harness, primary, [60]);
    const [file = ''] = await ask(primary, 'select pg_walfile_name(pg_switch_wal())');
    await holdsSoon(async () => expect(await primary.machine.fileExists(`archive/${file}`)).toBe(true));
    await ask(primary, 'alter system reset archive_command');
    await ask(primary, 'select pg_reload_conf()');

    await ask(primary, `select pg_create_logical_replication_slot('subscriber', 'pgoutput')`);
    await ask(primary, `select pg_drop_replication_slot('subscriber')`);
  });

  it(
    'says before a switchover which tables will be empty after it',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const lost = async (node: EngineNode): Promise<string[]> => ((await engine.tablesLostBySwitchover?.(node, credentials)) ?? []).map(({ name }) => name);
      await ask(cluster.primary, 'create unlogged table cache as select 1 as key', application);
      await ask(cluster.primary, 'create unlogged table nothing_in_it (key int)', application);
      await ask(cluster.primary, 'create unlogged table session as select 1 as key', { ...superuser, database: 'reports' });
      expect((await lost(cluster.primary)).sort()).toEqual(['app.public.cache', 'reports.public.session']);
      await switchOver(harness, cluster.primary, replica, []);
      expect(await ask(replica, 'select count(*) from cache', application)).toEqual(['0']);
      expect(await lost(replica)).toEqual([]);
      await switchOver(harness, replica, cluster.primary, []);
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
      expect(await readRows(harness, replica)).toContain(60);
    },
    TEST_TIMEOUT_MS,
  );
};
