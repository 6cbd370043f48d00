// HOLDFAST_TEST_ROWS is engine and version, such as mariadb-10.11. All tables are made before one moment, and each test then damages its own.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import type { EngineNode, PastCopy, RowCounts, RowsJob, StagedTable } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { never } from '../engines/engine.harness.js';
import { eventually } from '../machines/machine.harness.js';
import { either, FIXTURE, ODD, simple, software, TYPES_READ, values, version } from './rows.fixture.js';
import { RowsScene } from './rows.scene.js';

const scene = new RowsScene(software, version);
const { rows, engine, credentials, isPostgresql } = scene;
const run = scene.run.bind(scene);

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

it('gives no row to a later parent that has taken the key of its own', async () => {
  await run('delete from sold where id < 5', `update sold set sale_id = null`, 'delete from sales', `insert into sales values (1, 'mallory')`);
  const [job, tables] = await compare('sold', 'sales');
  await run(`insert into sales values (3, 'meanwhile')`);
  await rows.restore(job, tables, 'keep');
  expect([await all('sold'), await problemsOf(job, tables[0])]).toEqual([
    ['2|2|b', '4|null|d', '5|null|e'],
    ['1 other-parent', '3 other-parent'],
  ]);
  await rows.restore(job, tables, 'overwrite');
  expect([await all('sold'), await problemsOf(job, tables[0])]).toEqual([['1|1|a', '2|2|b', '4|null|d', '5|1|e'], ['3 other-parent']]);
});

it('does not try a row of a chain again before its parent is back', async () => {
  const superuser = await scene.connect(credentials.superuser);
  const counter = either(`select xact_rollback from pg_stat_database where datname = current_database()`, `show global status like 'Com_rollback'`);
  const rollbacks = async (): Promise<number> => Number((await superuser.ask(counter))[0]?.split('|').at(-1));
  await run('update chain set next_id = null', 'delete from chain');
  const [[job, tables], earlier] = [await compare('chain'), await rollbacks()];
  await rows.restore(job, tables, 'keep');
  expect((await all('chain')).length).toBe(40);
  await rows.undo(job, tables);
  expect(await all('chain')).toEqual([]);
  expect((await rollbacks().finally(() => superuser.close())) - earlier).toBeLessThan(200);
});

it('says which rows a trigger has changed on their way back', async () => {
  await run('delete from hashed');
  const [job, tables] = await compare('hashed');
  await rows.restore(job, tables, 'keep');
  const first = await rows.survey(job, tables[0] as StagedTable);
  const { notes, samples } = await rows.survey(job, { ...(tables[0] as StagedTable), ...first });
  expect(notes).toEqual([expect.stringMatching(/^Triggers/), expect.stringMatching(/^Not as in the past.*: 1 restored row of/)]);
  expect(samples.map(({ past, present }) => [past['note'], present?.['note']])).toEqual([
    ['old 2', 'OLD 2'],
    ['old 1', undefined],
    ['old 3', undefined],
  ]);
});

if (isPostgresql) {
  it('restores rows that refer to each other through deferred keys, and undoes that', async () => {
    await run('truncate teams, staff');
    const [job, tables] = await compare('teams', 'staff');
    await rows.restore(job, tables, 'keep');
    expect([await all('teams'), await all('staff')]).toEqual([['1|1'], ['1|1', '2|1']]);
    await rows.undo(job, tables);
    expect([await all('teams'), await all('staff')]).toEqual([[], []]);
  });

  it('names the publications and statistics that a dropped table loses', async () => {
    await run('drop table published');
    expect((await compare('published'))[1][0]?.notes).toEqual([
      expect.stringMatching(/publications.*: mine\./),
      expect.stringMatching(/^Statistics.*both_columns/),
    ]);
  });
}

if (software === 'mariadb') {
  it('names the columns whose sequences it does not move', async () => {
    expect((await compare('drawn'))[1][0]?.notes).toEqual([expect.stringMatching(/^Sequences .* not moved.*: id\./)]);
  });
}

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

it('looks parents up among the staged rows by an index', async () => {
  const reads = either('select sum(seq_tup_read) from pg_stat_user_tables', `show global status like 'Handler_read_rnd_next'`);
  const scanned = async (): Promise<number> => Number((await scene.runAs(credentials.superuser, reads))[0]?.split('|').at(-1));
  await run('delete from tails', 'delete from heads');
  const [[job, tables], earlier] = [await compare('heads', 'tails'), await scanned()];
  await rows.restore(job, tables, 'keep');
  // A scan for each row would read 25 million.
  expect((await scanned()) - earlier).toBeLessThan(1_000_000);
  expect(await run('select count(*) from tails')).toEqual(['5000']);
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
