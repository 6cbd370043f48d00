// HOLDFAST_TEST_ROWS is engine and version, such as mariadb-10.11. All tables are made before one moment, and each test then damages its own.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { EngineNode, PastCopy, RowCounts, RowsJob, StagedTable } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { never } from '../engines/engine.harness.js';
import { eventually } from '../machines/machine.harness.js';
import { RowsScene } from './rows.scene.js';

const [software, version] = (process.env['HOLDFAST_TEST_ROWS'] ?? 'postgresql-18').split('-') as [string, string];
const scene = new RowsScene(software, version);
const { rows, engine, credentials, isPostgresql } = scene;
const run = scene.run.bind(scene);
const either = <T>(postgresql: T, mysql: T): T => (isPostgresql ? postgresql : mysql);
const SERIAL = either('int generated always as identity', 'int auto_increment');
const ODD = either('"odd ""name"".\\x"', '`odd "name".\\x`');
const values = (count: number, row: (id: number) => string): string => Array.from({ length: count }, (_, at) => `(${row(at + 1)})`).join();
const simple = (name: string, count = 3): string[] => [
  `create table ${name} (id int primary key, note varchar(40))`,
  `insert into ${name} values ${values(count, (id) => `${id}, 'old ${id}'`)}`,
];

const TYPES = either(
  [
    `create type mood as enum ('low', 'high')`,
    'create type pair as (a int, b text)',
    `create table ${ODD} (k text, n bigint, d timestamptz, f float4, g float8, m numeric, b bytea, j json, a text[], e mood, p pair, c char(3), y boolean, i interval,
       twice numeric generated always as (m * 2) stored, primary key (k, n, d))`,
    `insert into ${ODD} values ('', 9007199254740993, '2020-01-01 00:00:00.123456+02', 0.1234567, 1e-300, 1.10, '\\x00ff5c', '{"a":  1}', '{"x,y",NULL}', 'high', '(,)', 'a', true, '1 mon'),
       (E'ä''\\\\\\n\\t😀', 9007199254740992, 'infinity', 'NaN', null, null, '', null, '{}', null, null, null, false, null)`,
  ],
  [
    `create table ${ODD} (k varchar(20), n bigint unsigned, d datetime(6), f float, g double, m decimal(30, 2), b longblob, j json, l varchar(5) character set latin1,
       e enum('low', 'high'), s set('a', 'b'), t timestamp(3) null, y bit(9), i time, p point, r year, twice decimal(31, 2) as (m * 2) stored, primary key (k, n, d))`,
    `insert into ${ODD} (k, n, d, f, g, m, b, j, l, e, s, t, y, i, p, r) values
       ('', 18446744073709551615, '2020-01-01 00:00:00.123456', 0.1234567, 1e-300, 1234567890123456789012.10, x'00ff5c', '{"a": "ü"}', 'é', 'high', 'a,b',
        '2020-06-01 10:00:00.123', b'100000001', '-100:00:01', point(1, 2), 2001),
       ('ä''\\\\\\n\\t😀', 18446744073709551614, '2020-01-01', null, null, null, '', null, '', null, '', null, null, null, null, null)`,
  ],
);
const TYPES_READ = either(
  `select t::text from ${ODD} t order by n`,
  `select concat_ws('/', hex(k), n, d, f + 0e0, g, m, hex(b), j, hex(l), e, s, t, y + 0, i, hex(p), r, twice) from ${ODD} order by n`,
);

const TRIGGER = either(
  [
    `create function note_writer() returns trigger language plpgsql as $$ begin
       if new.id = 2 and exists (select from writers) then raise 'no %', new.note; end if;
       reset role; insert into writers select rolsuper::text from pg_roles where rolname = current_user; return new; end $$`,
    'create trigger noting before insert on watched for each row execute function note_writer()',
  ],
  [
    `create trigger noting before insert on watched for each row begin if new.id = 2 then signal sqlstate '45000' set message_text = new.note; end if; insert into writers values ('false'); end`,
  ],
);

const FIXTURE = [
  ...['plain', 'period', 'widened', 'retyped', 'renamed', 'demanding', 'altered_later', 'watched', 'locked', 'recreated'].flatMap((name) =>
    simple(name, name === 'period' ? 6 : 3),
  ),
  ...simple('many', 5000),
  'create table large (code varchar(20), id int, primary key (code, id))',
  `insert into large select concat(a.note, '/', b.id), a.id from many a join many b on b.id <= 10`,
  ...['create table keyless (id int)', 'insert into keyless values (1)', 'create table writers (is_superuser varchar(5))', ...TYPES, ...TRIGGER],
  ...['create table mails (id int primary key, mail varchar(20) not null unique)', `insert into mails values (1, 'a'), (2, 'b')`],
  `create table orders (id ${SERIAL} primary key, parent int, note varchar(10), foreign key (parent) references orders (id) on delete cascade)`,
  'create table items (id int primary key, order_id int not null, foreign key (order_id) references orders (id) on delete cascade)',
  ...[`insert into orders (note) values ${values(12, () => `'o'`)}`, 'update orders set parent = 9 where id = 1', 'insert into items values (1, 1), (2, 2)'],
  `create table gone (id ${SERIAL} primary key, note varchar(10) default 'none', mail_id int, foreign key (mail_id) references mails (id))`,
  ...['create index gone_note on gone (note)', `insert into gone (note) values ('a'), ('b')`],
  `create table parted (id int primary key, note varchar(40)) partition by range (id)${either('', ' (partition low values less than (2), partition high values less than (9))')}`,
  ...either(['create table low partition of parted for values from (0) to (2)', 'create table high partition of parted for values from (2) to (9)'], []),
  `insert into parted values (1, 'low'), (2, 'high')`,
  ...simple('guarded'),
  ...either(
    [
      `create function shout() returns trigger language plpgsql as 'begin new.note := upper(new.note); return new; end'`,
      ...['create trigger shouting before insert on guarded for each row execute function shout()', 'create view loud as select * from guarded'],
      ...['alter table guarded enable row level security', 'create policy low_ids on guarded using (id < 2)', 'grant select on guarded to public'],
    ],
    ['create trigger shouting before insert on guarded for each row set new.note = upper(new.note)'],
  ),
  ...[`create table emptied (id ${SERIAL} primary key, note varchar(10))`, `insert into emptied (note) values ('a'), ('b'), ('x')`],
  'delete from emptied where id = 3',
  ...simple('rekeyed'),
  ...either(
    [
      `create function rekey() returns trigger language plpgsql as 'begin if new.id = 2 then new.id := 20; end if; return new; end'`,
      'create trigger rekeying before insert on rekeyed for each row execute function rekey()',
    ],
    ['create trigger rekeying before insert on rekeyed for each row set new.id = if(new.id = 2, 20, new.id)'],
  ),
  ...[`create table private (id ${SERIAL} primary key, note varchar(10))`, `insert into private (note) values ('a'), ('b')`],
  ...either(['alter table private enable row level security', 'create table remarks (id int references high on delete cascade)'], []),
];

let before: string;
let copy: PastCopy;
let former: EngineNode;

jest.setTimeout(600_000);
beforeAll(async () => {
  await scene.open(() => run(...FIXTURE));
  await run(`insert into plain values (4, 'old 4')`);
  before = await scene.now();
  await run('insert into keyless values (2)');
  copy = await scene.copyAt(before);
});
afterAll(() => scene.close());

const compare = async (...names: string[]): Promise<[RowsJob, readonly StagedTable[]]> => {
  const job = scene.job();
  return [job, await rows.compare(job, copy, names)];
};
const countsOf = async (job: RowsJob, [table]: readonly StagedTable[]): Promise<Partial<RowCounts>> =>
  Object.fromEntries(Object.entries((await rows.survey(job, table as StagedTable)).counts).filter(([, count]) => count > 0));
const problemsOf = async (job: RowsJob, table: StagedTable | undefined): Promise<string[]> =>
  (await rows.survey(job, table as StagedTable)).samples.flatMap(({ key, problem }) => (problem ? `${key['id']} ${problem}` : []));
const all = (table: string): Promise<string[]> => run(`select * from ${table} order by id`);

it('gives deleted rows back, keeps later writes and a row that was inserted again, and undoes only what nobody has written since', async () => {
  await run('delete from plain where id < 4', `insert into plain values (1, 'again'), (5, 'new')`);
  const [job, tables] = await compare('plain');
  expect(tables).toMatchObject([{ name: either('public.plain', 'plain'), isDropped: false, added: 1, notes: [] }]);
  expect(await countsOf(job, tables)).toEqual({ missing: 2, conflict: 1 });
  expect((await rows.survey(job, tables[0] as StagedTable)).samples.slice(0, 2)).toEqual([
    { kind: 'conflict', isRestored: false, key: { id: '1' }, past: { note: 'old 1' }, present: { note: 'again' } },
    { kind: 'missing', isRestored: false, key: { id: '2' }, past: { note: 'old 2' } },
  ]);

  await run(`insert into plain values (3, 'meanwhile')`);
  for (let attempt = 0; attempt < 2; attempt += 1) await rows.restore(job, tables, 'keep');
  expect(await all('plain')).toEqual(['1|again', '2|old 2', '3|meanwhile', '4|old 4', '5|new']);
  expect(await problemsOf(job, tables[0])).toEqual(['3 written-since']);

  await rows.restore(job, tables, 'overwrite');
  expect(await all('plain')).toEqual(['1|old 1', '2|old 2', '3|meanwhile', '4|old 4', '5|new']);

  await run(`update plain set note = 'edited' where id = 2`);
  for (let attempt = 0; attempt < 2; attempt += 1) await rows.undo(job, tables);
  expect(await all('plain')).toEqual(['1|again', '2|edited', '3|meanwhile', '4|old 4', '5|new']);
  expect(await problemsOf(job, tables[0])).toEqual(['2 written-since']);
});

it('keeps every value exactly, under any name', async () => {
  const original = await run(TYPES_READ);
  expect(await countsOf(...(await compare('odd "name".\\x')))).toEqual({});
  await run(`delete from ${ODD} where k = ''`, `update ${ODD} set g = 5, b = null`);
  const damaged = await run(TYPES_READ);
  const [job, tables] = await compare('odd "name".\\x');
  await rows.restore(job, tables, 'overwrite');
  expect([await run(TYPES_READ), await countsOf(job, tables)]).toEqual([original, { missing: 1, conflict: 1, restored: 2 }]);
  await rows.undo(job, tables);
  expect(await run(TYPES_READ)).toEqual(damaged);
});

it('restores parents before children, names what cascaded, and deletes no later child when it undoes', async () => {
  await run('delete from orders');
  const [alone, items] = await compare('items');
  await rows.restore(alone, items, 'keep');
  expect(await problemsOf(alone, items[0])).toEqual(['1 foreign-key', '2 foreign-key']);
  expect((await compare('orders'))[1][0]?.notes).toEqual([expect.stringMatching(/also deletes or changes rows of .*items/)]);

  const [job, tables] = await compare('items', 'orders');
  await rows.restore(job, tables, 'keep');
  expect([(await all('orders')).length, await all('items')]).toEqual([12, ['1|1', '2|2']]);
  await run('insert into items values (3, 2)');
  await rows.undo(job, tables);
  expect([await all('orders'), await all('items'), await problemsOf(job, tables[1])]).toEqual([['2|null|o'], ['3|2'], ['2 referenced']]);
});

it('skips a row whose unique value another row has taken', async () => {
  await run('delete from mails', `insert into mails values (3, 'a')`);
  const [job, tables] = await compare('mails');
  await rows.restore(job, tables, 'overwrite');
  expect([await all('mails'), await problemsOf(job, tables[0])]).toEqual([['2|b', '3|a'], ['1 duplicate']]);
});

it('moves a restarted sequence past the restored rows', async () => {
  await run(`truncate emptied${either(' restart identity', '')}`);
  await rows.restore(...(await compare('emptied')), 'keep');
  expect(await run(`insert into emptied (note) values ('c')`, 'select note from emptied order by id')).toEqual(['a', 'b', 'c']);
  // The counter itself was moved, and has not just followed the rows.
  expect(await run('select id from emptied where id = 3')).toEqual([]);
});

it('writes nothing for a row to which a trigger gives another key', async () => {
  await run('delete from rekeyed');
  const [job, tables] = await compare('rekeyed');
  await rows.restore(job, tables, 'keep');
  expect([await all('rekeyed'), await problemsOf(job, tables[0])]).toEqual([['1|old 1', '3|old 3'], ['2 refused']]);
});

if (isPostgresql) {
  it('makes a dropped table with its row security and sequence at once, and without default privileges', async () => {
    await run('drop table private', 'alter default privileges grant select on tables to public', 'alter default privileges grant usage on sequences to public');
    const [job, tables] = await compare('private');
    const { beforeRows } = (tables[0]?.details as { definition: { beforeRows: string[] } }).definition;
    const state = `select relrowsecurity, has_table_privilege('public', oid, 'select'), has_sequence_privilege('public', 'public.private_id_seq', 'usage'),
      nextval('public.private_id_seq') > 2 from pg_class where relname = 'private'`;
    const client = await scene.connect();
    await client.ask('begin');
    for (const sql of beforeRows) await client.ask(`do $all$ begin execute $one$${sql}$one$; end $all$`);
    expect(await client.ask(state).finally(() => client.close())).toEqual(['true|false|false|true']);
    await rows.restore(job, tables, 'keep');
    await run('alter default privileges revoke select on tables from public', 'alter default privileges revoke usage on sequences from public');
    expect([await run(state), await all('private')]).toEqual([['true|false|false|true'], ['1|a', '2|b']]);
  });
}

it('makes a dropped table again, with its default, index and foreign key, and drops it when that is undone', async () => {
  await run('drop table gone');
  const [job, tables] = await compare('gone');
  expect([tables[0]?.isDropped, await countsOf(job, tables)]).toEqual([true, { missing: 2 }]);
  for (let attempt = 0; attempt < 2; attempt += 1) await rows.restore(job, tables, 'keep');
  expect(await all('gone')).toEqual(['1|a|null', '2|b|null']);
  for (let attempt = 0; attempt < 2; attempt += 1) await rows.undo(job, tables);
  await expect(all('gone')).rejects.toThrow(/exist/);

  await rows.restore(job, tables, 'keep');
  await expect(run('insert into gone (mail_id) values (99)')).rejects.toThrow(/foreign key/);
  await expect(run('create index gone_note on gone (note)')).rejects.toThrow(/exists|Duplicate/);
  await run('insert into gone (mail_id) values (null)');
  await rows.undo(job, tables);
  expect(await run('select note from gone')).toEqual(['none']);
});

it('gives a dropped table its triggers, policies and grants only after its rows, and names what it does not make again', async () => {
  await run(`drop table guarded cascade`);
  const [job, tables] = await compare('guarded');
  expect(tables[0]?.notes).toEqual([expect.stringMatching(either(/^Views .*: public.loud/, /^Triggers .* not made again.*shouting/))]);
  for (let attempt = 0; attempt < 2; attempt += 1) await rows.restore(job, tables, 'keep');
  await run(`insert into guarded values (4, 'new')`);
  expect(await all('guarded')).toEqual(['1|old 1', '2|old 2', '3|old 3', either('4|NEW', '4|new')]);
  if (!isPostgresql) return;
  const access = `select relrowsecurity, polname, has_table_privilege('public', polrelid, 'select') from pg_policy join pg_class c on c.oid = polrelid`;
  expect(await run(access)).toEqual(['true|low_ids|true']);
});

it('looks rows up by their key, whatever its collation and the table’s statistics', async () => {
  const superuser = await scene.connect(credentials.superuser);
  const reads = either(`select seq_tup_read from pg_stat_user_tables where relname = 'large'`, `show global status like 'Handler_read_rnd_next'`);
  const scanned = async (): Promise<number> => Number((await superuser.ask(reads))[0]?.split('|').at(-1));
  await run('delete from large where id <= 100');
  const [[job, tables], earlier] = [await compare('large'), await scanned()];
  await rows.restore(job, tables, 'keep');
  // The comparison's own scan may be counted late. A scan for each row would read 50 million.
  expect((await scanned().finally(() => superuser.close())) - earlier).toBeLessThan(150_000);
  expect(await countsOf(job, tables)).toEqual({ missing: 1000, restored: 1000 });
});

it('gives rows back to the partitions of a table', async () => {
  await run('delete from parted');
  const [job, tables] = await compare('parted');
  await rows.restore(job, tables, 'keep');
  expect(await all('parted')).toEqual(['1|low', '2|high']);
  if (isPostgresql) {
    await run('insert into remarks values (2)');
    await rows.undo(job, tables);
    expect([await all('remarks'), await problemsOf(job, tables[0])]).toEqual([['2'], ['2 referenced']]);
    await run('delete from remarks');
  }
  await rows.undo(job, tables);
  expect(await all('parted')).toEqual([]);
});

it('leaves alone a table that somebody has created in place of the dropped one', async () => {
  await run('drop table recreated');
  const [job, tables] = await compare('recreated');
  await run(simple('recreated')[0] as string);
  await expect(rows.restore(job, tables, 'keep')).rejects.toMatchObject({ code: 'schema-changed', message: expect.stringContaining('was created') });
  await expect(rows.undo(job, tables)).rejects.toMatchObject({ code: 'schema-changed' });
  expect(await all('recreated')).toEqual([]);
});

it('runs triggers, never as the superuser, and keeps what they say out of the log', async () => {
  await run('delete from watched');
  const [job, tables] = await compare('watched');
  expect(tables[0]?.notes).toEqual([expect.stringMatching(/^Triggers .*: noting\.$/)]);
  await rows.restore(job, tables, 'keep');
  expect([await all('watched'), await problemsOf(job, tables[0])]).toEqual([['1|old 1', '3|old 3'], ['2 refused']]);
  expect(await run('select * from writers')).toEqual(['false', 'false']);
  expect((await scene.primary.machine.serviceLog(either('postgresql', 'mysql'), 1000)).join('\n')).not.toMatch(/old 2|6f6c642032/i);
});

it('gives a column that was added since its default', async () => {
  await run('delete from widened where id = 1', `alter table widened add extra int not null default 7`);
  const [job, tables] = await compare('widened');
  expect([tables[0]?.notes, await countsOf(job, tables)]).toEqual([[expect.stringContaining('has gained extra')], { missing: 1 }]);
  await rows.restore(job, tables, 'keep');
  expect((await all('widened'))[0]).toBe('1|old 1|7');
});

it.each([
  ['keyless', 'select 1', 'table-without-key', 'no primary key'],
  ['unknown', 'select 1', 'no-such-table', 'no table unknown'],
  ['retyped', `alter table retyped ${either('alter note type', 'modify note')} varchar(6)`, 'schema-changed', 'the type of note'],
  ['renamed', 'alter table renamed rename column note to remark', 'schema-changed', 'renamed'],
  ['demanding', 'alter table demanding add must int not null', 'schema-changed', 'has no default'],
])('refuses the table %s, and says why', async (table, change, code, cause) => {
  await run('delete from demanding', change);
  await expect(compare('plain', table)).rejects.toMatchObject({ code, message: expect.stringContaining(cause) });
});

it('refuses to restore into a table that has changed since the comparison', async () => {
  await run('delete from altered_later');
  const [job, tables] = await compare('altered_later');
  await run('alter table altered_later drop column note');
  await expect(rows.restore(job, tables, 'keep')).rejects.toMatchObject({ code: 'schema-changed' });
  expect(await all('altered_later')).toEqual([]);
});

it('does not wait for a row that a client has locked, and restores it when asked again', async () => {
  await run(`update locked set note = 'wrong'`);
  const [[job, tables], client] = [await compare('locked'), await scene.connect()];
  for (const sql of ['begin', 'select * from locked where id = 2 for update']) await client.ask(sql);
  await rows.restore(job, tables, 'overwrite');
  expect([await all('locked'), await problemsOf(job, tables[0])]).toEqual([['1|old 1', '2|wrong', '3|old 3'], ['2 locked']]);
  await client.ask('commit');
  await client.close();
  await rows.restore(job, tables, 'overwrite');
  expect(await countsOf(job, tables)).toEqual({ conflict: 3, restored: 3 });
});

it('with the end of the mistake, restores only what the mistake did', async () => {
  await run(`update period set note = 'wrong' where id in (1, 2)`, 'delete from period where id in (3, 4)');
  const after = await scene.now();
  await run(`update period set note = 'later' where id in (2, 5)`, `insert into period values (4, 'again')`, 'delete from period where id = 6');
  const [job, compared] = await compare('period');
  const tables = await rows.narrow(job, await scene.copyAt(after), compared);
  expect(await countsOf(job, tables)).toEqual({ missing: 1, changed: 1, conflict: 2, later: 2 });
  await rows.restore(job, tables, 'keep');
  expect(await all('period')).toEqual(['1|old 1', '2|later', '3|old 3', '4|again', '5|later']);

  // As after a failover that has lost the last commits.
  const superuser = await scene.connect(credentials.superuser);
  await superuser.ask(`update ${(tables[0]?.details as { stage: string }).stage} set after_hash = null where id = 6`).finally(() => superuser.close());
  await expect(rows.restore(job, tables, 'keep')).rejects.toMatchObject({ code: 'comparison-lost' });
});

it('leaves nothing behind when it is discarded, and then refuses to restore', async () => {
  const [job, tables] = await compare('plain');
  for (let attempt = 0; attempt < 2; attempt += 1) await rows.discard(job);
  await expect(rows.restore(job, tables, 'keep')).rejects.toMatchObject({ code: 'comparison-lost' });
  const superuser = await scene.connect(credentials.superuser);
  const names = `select schema_name from information_schema.schemata union all ${either('select rolname from pg_roles', 'select cast(user as char) from mysql.user')}`;
  expect((await superuser.ask(names).finally(() => superuser.close())).filter((name) => name.startsWith('holdfast_rows'))).toEqual([]);
});

it('goes on and undoes on another primary when the first is fenced in the middle', async () => {
  await run('delete from many');
  const [job, tables] = await compare('many');
  const [old, successor, count] = [scene.primary, scene.replica, async (): Promise<number> => Number(await run('select count(*) from many'))];
  // A client's uncommitted row holds the restore up near its end.
  const client = await scene.connect();
  for (const sql of ['begin', `insert into many values ${values(100, (id) => `${899 + id}, 'held'`)}`]) await client.ask(sql);
  const interrupted = rows.restore(job, tables, 'keep').then(() => 'ended', String);
  await eventually('rows are being restored', async () => (await count()) > 0);
  const position = await engine.fence(old, credentials, 60_000);
  expect(await interrupted).not.toBe('ended');
  await engine.waitForPosition(successor, position, credentials, 60_000);
  await engine.promote(successor, credentials);
  scene.primary = successor;
  expect(await count()).toBeLessThan(5000);

  const moved = { ...job, primary: successor, signal: never() };
  await rows.restore(moved, tables, 'keep');
  expect([await count(), await countsOf(moved, tables)]).toEqual([5000, { missing: 5000, restored: 5000 }]);
  await rows.undo(moved, tables);
  expect(await count()).toBe(0);
  former = old;
});

it('gives rows back from the preserved data of that former primary', async () => {
  await engine.halt(former);
  await former.machine.run({ argv: ['sh', '-c', 'mkdir former && mv "$0" former', either('pgdata', 'data')], timeoutMs: 60_000 });
  const [kept, port] = [
    { path: `${former.machine.dataDirectory}/former`, contents: 'data', keptUntil: before } as const,
    Number(traitsOf(software).inspectionPort),
  ];
  await engine.startInspection?.({ node: former, kept, port, credentials, signal: never() });
  const original = await all('plain');
  await run('delete from plain where id > 1');
  copy = { server: { ...former, port }, of: 'kept-data' };
  await rows.restore(...(await compare('plain')), 'keep');
  expect(await all('plain')).toEqual(original);
});
