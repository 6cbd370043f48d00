// Giving rows back lends no user the rights or rows of another. HOLDFAST_TEST_ROWS is as in rows.test.ts.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { createHash } from 'node:crypto';
import type { PastCopy, RowsJob, StagedTable } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { RowsScene } from './rows.scene.js';

const [software, version] = (process.env['HOLDFAST_TEST_ROWS'] ?? 'postgresql-18').split('-') as [string, string];
const scene = new RowsScene(software, version);
const { rows, credentials, isPostgresql } = scene;
const run = scene.run.bind(scene);
const asSuperuser = (...statements: string[]): Promise<string[]> => scene.runAs(credentials.superuser, ...statements);
const as = (role: string, ...statements: string[]): Promise<string[]> => asSuperuser(`set role ${role}`, ...statements);
const { user: app, database } = credentials.application;
const simple = (name: string, key = 'int'): string[] => [
  `create table ${name} (id ${key} primary key, note varchar(40))`,
  `insert into ${name} values ('1', 'old 1'), ('2', 'old 2')`,
];
const failing = (signature: string, type: string): string =>
  `create function ${signature} returns ${type} language plpgsql as $$ begin raise 'called as %', current_user; end $$`;

const fillPostgresql = async (): Promise<void> => {
  await asSuperuser(
    ...[
      'create role tenant admin admin',
      'create role hr admin admin',
      'grant create on schema public to tenant, hr',
      'create extension citext',
      'create database second',
    ],
    ...['create database closed', `grant create on database second to ${app}`],
  );
  await run(...simple('plain'), ...simple('"a\\b:c!ä"'), ...simple('shared'), 'create domain code as int', `create type level as enum ('low')`);
  await run(
    ...simple('parents', 'citext'),
    `insert into parents values ('Abc', 'x')`,
    'create table children (id citext references parents on delete cascade)',
  );
  await run('create domain word as citext', ...simple('words', 'word'));
  await as('hr', ...simple('salaries'), ...simple('handed'), ...simple('taken'), ...simple('overloaded'), ...simple('coded', 'code'));
  await run(...simple('referred'), 'grant references on referred to hr');
  await as('hr', 'create table referring (id int references referred on delete cascade)');
  await as('hr', 'create table levels (id int primary key, level level)');
  await as(
    'tenant',
    `create function is_alone(int) returns boolean language sql as $$ select not has_table_privilege(session_user, 'public.plain', 'select') $$`,
    'create domain checked as int',
    ...simple('tenants', 'checked'),
    'alter domain checked add check (is_alone(value)) not valid',
  );
  await run(
    ...['create schema aside', 'create table aside.calls (at text)', ...simple('noted')],
    `create function note_call() returns trigger language plpgsql as 'begin insert into calls values (tg_name); return new; end'`,
  );
  await scene.runAs({ ...credentials.application, database: 'second' }, 'create schema own', ...simple('own.plain'));
  // The owner of a table need not be a user who may connect.
  await asSuperuser('revoke connect on database second from public');
};

const fillMysql = async (): Promise<void> => {
  await run(...simple('plain'), ...simple('watched'), 'create table rights (name varchar(30))');
  await asSuperuser(
    'create database second',
    ...simple('second.plain'),
    `create table second.child (id int, foreign key (id) references ${database}.watched (id) on delete cascade)`,
  );
};

let before: string;
let copy: PastCopy;

jest.setTimeout(600_000);
beforeAll(async () => {
  await scene.open(isPostgresql ? fillPostgresql : fillMysql);
  await run(`insert into plain values (3, 'old 3')`);
  before = await scene.now();
  await run(`insert into plain values (4, 'new')`);
  copy = await scene.copyAt(before);
});
afterAll(() => scene.close());

const compare = async (name: string, job = scene.job()): Promise<[RowsJob, readonly StagedTable[]]> => [job, await rows.compare(job, copy, [name])];
const stageOf = ([table]: readonly StagedTable[]): string => (table?.details as { stage: string }).stage;
const leftIn = async (name: string): Promise<string[]> => {
  const names = `select schema_name from information_schema.schemata union all ${isPostgresql ? 'select rolname from pg_roles' : 'select cast(user as char) from mysql.user'}`;
  return (await scene.runAs({ ...credentials.superuser, database: name }, names)).filter((each) => each.startsWith('holdfast_rows'));
};

it.each([isPostgresql ? 'template0' : 'information_schema', 'x'.repeat(70)])('discards the rows of all databases, also for a job in %s', async (name) => {
  await compare('plain');
  await compare(isPostgresql ? 'own.plain' : 'plain', { ...scene.job(), database: 'second' });
  const job = { ...scene.job(), database: name };
  await rows.discard(job);
  expect([await leftIn(database), await leftIn('second')]).toEqual([[], []]);
  await expect(compare('plain', job)).rejects.toMatchObject({ code: 'no-such-table' });
});

if (isPostgresql) {
  it('gives psql no name with a backslash or a colon, which it could take for its own syntax', async () => {
    await run('delete from "a\\b:c!ä"');
    const writing = jest.spyOn(copy.server.machine, 'writeFile');
    await rows.restore(...(await compare('a\\b:c!ä')), 'keep');
    const texts = writing.mock.calls.filter(([path]) => /\.(?:sql|batch)$/.test(path)).map(([, text]) => String(text));
    writing.mockRestore();
    expect([texts.length, texts.filter((text) => /\\|b:c/.test(text)), await run('select count(*) from "a\\b:c!ä"')]).toEqual([4, [], ['2']]);
  });

  it('calls no function or operator that another user has put on the search path', async () => {
    await run(
      ...[failing('concat_ws(text, text, text)', 'text'), failing('md5(text)', 'text'), failing('same(varchar, varchar)', 'boolean')],
      ...['create operator = (leftarg = varchar, rightarg = varchar, function = same)', `alter database ${database} set search_path = public, pg_catalog`],
    );
    try {
      await as('hr', 'delete from overloaded where id = 1', `update overloaded set note = 'wrong'`);
      const [job, tables] = await compare('overloaded');
      expect((await rows.survey(job, tables[0] as StagedTable)).counts).toMatchObject({ missing: 1, conflict: 1 });
      await rows.restore(job, tables, 'overwrite');
      expect(await as('hr', 'select * from overloaded order by id')).toEqual(['1|old 1', '2|old 2']);
      await rows.undo(job, tables);
      expect(await as('hr', 'select * from overloaded')).toEqual(['2|wrong']);
    } finally {
      await run(`alter database ${database} reset search_path`, 'drop function public.concat_ws(text, text, text), public.md5(text), public.same cascade');
    }
  });

  it('gives triggers of every kind the search path of their owner', async () => {
    await run(
      'delete from noted where id = 1',
      'create trigger first before insert on noted execute function note_call()',
      'create trigger second before insert on noted for each row execute function note_call()',
      'create constraint trigger third after insert on noted initially deferred for each row execute function note_call()',
      `alter database ${database} set search_path = aside, public`,
    );
    await rows.restore(...(await compare('noted')), 'keep').finally(() => run(`alter database ${database} reset search_path`));
    expect(await run('select * from aside.calls')).toEqual(['first', 'second', 'third']);
  });

  it('finds referring rows with the equality of their foreign key', async () => {
    await run('delete from parents');
    const [job, tables] = await compare('parents');
    await rows.restore(job, tables, 'keep');
    await run(`insert into children values ('aBC')`);
    await rows.undo(job, tables);
    expect([await run('select id from parents'), await run('select id from children')]).toEqual([['Abc'], ['aBC']]);
  });

  it('takes no closer operator for that of the key’s index', async () => {
    await run(`update words set note = 'wrong'`);
    await as('tenant', failing('closer(word, word)', 'boolean'), 'create operator = (leftarg = word, rightarg = word, function = closer)');
    await rows.restore(...(await compare('words')), 'overwrite');
    expect(await run('select note from words order by 1')).toEqual(['old 1', 'old 2']);
  });

  it('refuses a table whose values another user’s code would convert', async () => {
    await expect(compare('coded')).rejects.toMatchObject({ code: 'table-not-supported', message: expect.stringContaining('type of its key') });
    await compare('levels');
    await run(failing('to_level(text)', 'level'), 'create cast (text as level) with function to_level');
    await expect(compare('levels')).rejects.toMatchObject({ code: 'table-not-supported', message: expect.stringContaining('cast') });
  });

  it('reads the copy with the rights of the table’s owner alone', async () => {
    await as('tenant', 'delete from tenants');
    await rows.restore(...(await compare('tenants')), 'keep');
    expect(await as('tenant', 'select count(*) from tenants')).toEqual(['2']);
  });

  it('uses no schema that another user has made under the name of the stage', async () => {
    const job = scene.job();
    await run(`create schema holdfast_rows_${job.id}_${createHash('sha256').update('hr').digest('hex').slice(0, 6)}`);
    await expect(compare('taken', job)).rejects.toMatchObject({ code: 'cannot-compare-rows', message: expect.stringContaining('Another user') });

    const [lost, tables] = await compare('taken');
    const [schema] = stageOf(tables).split('.');
    await asSuperuser(`alter schema ${schema} owner to ${app}`, `grant all on schema ${schema} to hr`);
    await expect(rows.restore(lost, tables, 'keep')).rejects.toMatchObject({ code: 'comparison-lost' });
  });

  it('gives past rows only to an owner who has the rights of the past one', async () => {
    await as('hr', 'drop table salaries');
    await run(simple('salaries')[0] as string);
    await expect(compare('salaries')).rejects.toMatchObject({ code: 'schema-changed', message: expect.stringContaining('belonged to hr') });

    await asSuperuser('create role heir in role hr', 'alter table handed owner to heir', 'delete from handed');
    await rows.restore(...(await compare('handed')), 'keep');
    expect(await as('heir', 'select count(*) from handed')).toEqual(['2']);
  });

  it('warns of a referring table that the owner cannot read, and refuses the undo before it writes', async () => {
    await run('delete from referred', 'delete from shared');
    const job = scene.job();
    const tables = await rows.compare(job, copy, ['referred', 'shared']);
    expect(tables[0]?.notes).toContainEqual(expect.stringMatching(/cannot be undone.*public.referring/));
    await rows.restore(job, tables, 'keep');
    await expect(rows.undo(job, tables)).rejects.toMatchObject({ code: 'table-not-supported', message: expect.stringContaining('public.referring') });
    expect(await run('select count(*) from shared')).toEqual(['2']);
    await as('hr', `grant select on referring to ${app}`);
    await rows.undo(job, tables);
    expect(await run('select count(*) from referred')).toEqual(['0']);
  });

  it('grants nobody the rows that it sets aside', async () => {
    await run('alter default privileges grant all on schemas to tenant', 'alter default privileges grant all on tables to tenant, public');
    const stage = stageOf((await compare('shared'))[1]);
    const rights = `select has_schema_privilege('tenant', '${stage.split('.')[0]}', 'usage, create'), has_table_privilege('tenant', '${stage}', 'select, update')`;
    expect(await run(rights)).toEqual(['false|false']);
  });

  it('goes on when a user has granted something to its account in another database', async () => {
    const inClosed = (sql: string): Promise<string[]> => scene.runAs({ ...credentials.superuser, database: 'closed' }, sql);
    await rows.discard(scene.job());
    await asSuperuser('create role holdfast_rows login');
    await inClosed('grant usage on schema public to holdfast_rows');
    await asSuperuser('alter database closed allow_connections false');
    await rows.discard((await compare('plain'))[0]);
    expect(await asSuperuser(`select rolcanlogin from pg_roles where rolname ~ '^holdfast_rows'`)).toEqual(['false']);
    await asSuperuser('alter database closed allow_connections true');
    await rows.discard(scene.job());
    expect(await leftIn(database)).toEqual([]);
  });
} else {
  it('lists the database of the stage as protected', async () => {
    const [job] = await compare('plain');
    const listed = await ENGINE_DRIVERS[software]?.[0]?.sql?.databases(scene.primary, credentials.superuser, { search: job.id, limit: 10 });
    expect(listed).toMatchObject([{ isProtected: true }]);
  });

  it('cannot write to the databases that foreign keys lead to', async () => {
    await asSuperuser(
      `create trigger noting after insert on watched for each row insert into rights
         select privilege_type from information_schema.schema_privileges where grantee like '%holdfast_rows%' and table_schema = 'second'`,
      'delete from watched where id = 1',
    );
    const [job, tables] = await compare('watched');
    await rows.restore(job, tables, 'keep');
    await rows.undo(job, tables);
    expect([await run('select distinct name from rights order by 1'), await run('select id from watched')]).toEqual([['REFERENCES', 'SELECT'], ['2']]);
  });
}
