// The tables of rows.test.ts, for the server that HOLDFAST_TEST_ROWS names.
export const [software, version] = (process.env['HOLDFAST_TEST_ROWS'] ?? 'postgresql-18').split('-') as [string, string];
export const either = <T>(postgresql: T, mysql: T): T => (software === 'postgresql' ? postgresql : mysql);
const SERIAL = either('int generated always as identity', 'int auto_increment');
export const ODD = either('"odd ""name"".\\x"', '`odd "name".\\x`');
export const values = (count: number, row: (id: number) => string): string => Array.from({ length: count }, (_, at) => `(${row(at + 1)})`).join();
export const simple = (name: string, count = 3): string[] => [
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
export const TYPES_READ = either(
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

export const FIXTURE = [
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
  ...['create table sales (id int primary key, buyer varchar(10))', `insert into sales values (1, 'alice'), (2, 'bob'), (3, 'carol')`],
  `create table sold (id int primary key, sale_id ${either('bigint', 'int')}, note varchar(10), foreign key (sale_id) references sales (id))`,
  `insert into sold values (1, 1, 'a'), (2, 2, 'b'), (3, 3, 'c'), (4, null, 'd'), (5, 1, 'e')`,
  'create table chain (id int primary key, next_id int, foreign key (next_id) references chain (id))',
  `insert into chain values ${values(40, (id) => `${141 - id}, ${id === 1 ? 'null' : 142 - id}`)}`,
  'create table heads (id int primary key)',
  'create table tails (id int primary key, head int, foreign key (head) references heads (id))',
  ...['insert into heads select id from many', 'insert into tails select id, id from many'],
  ...simple('hashed'),
  ...either(
    [
      'create trigger shouting before insert on hashed for each row when (new.id = 2) execute function shout()',
      ...['create table teams (id int primary key, boss int)', 'create table staff (id int primary key, team int references teams initially deferred)'],
      ...[
        'insert into teams values (1, 1)',
        'insert into staff values (1, 1), (2, 1)',
        'alter table teams add foreign key (boss) references staff initially deferred',
      ],
      ...[...simple('published'), 'create publication mine for table published', 'create statistics both_columns on id, note from published'],
    ],
    ['create trigger hashing before insert on hashed for each row set new.note = if(new.id = 2, upper(new.note), new.note)'],
  ),
  ...(software === 'mariadb' ? ['create sequence tickets', 'create table drawn (id int primary key default next value for tickets)'] : []),
];
