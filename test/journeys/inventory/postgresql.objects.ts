// One of everything that users can make in PostgreSQL 14 and later, and that an upgrade or a migration can carry.
import type { Login } from './inventory.js';

export const SECOND_DATABASE = 'inv_ledger';

export const APPLICATION_OBJECTS = `
  create schema inv;
  create type inv.state as enum ('open', 'paid');
  create type inv.place as (street text, city text);
  create type inv.span as range (subtype = float8);
  create domain inv.amount as numeric(12, 2) default 0 check (value >= 0);
  create collation inv.bytes (locale = 'C');
  create text search configuration inv.words (copy = pg_catalog.english);
  create sequence inv.numbers start 100 increment 5 maxvalue 1000000 cycle;
  create table inv.customers (
    id bigint generated always as identity primary key,
    name text collate inv.bytes not null unique,
    name_length int generated always as (length(name)) stored,
    home inv.place
  ) with (fillfactor = 80, autovacuum_vacuum_scale_factor = 0.05, toast.autovacuum_enabled = false);
  alter table inv.customers alter name set statistics 200, alter name set storage main, alter name set (n_distinct = -1);
  create table inv.orders (
    id bigint primary key default nextval('inv.numbers'),
    customer bigint references inv.customers on delete cascade deferrable,
    state inv.state not null default 'open',
    total inv.amount check (total < 1000000),
    changed timestamptz
  );
  alter table inv.orders replica identity full, cluster on orders_pkey, enable row level security;
  create policy open_orders on inv.orders for select using (state = 'open');
  create index orders_open on inv.orders (customer desc) include (total) where state = 'open';
  create statistics inv.order_states (ndistinct) on customer, state from inv.orders;
  create table inv.visits (id serial, day date, primary key (id, day)) partition by range (day);
  create table inv.visits_2020 partition of inv.visits for values from ('2020-01-01') to ('2021-01-01');
  create table inv.visits_other partition of inv.visits default;
  create view inv.open_orders with (security_barrier) as select id, total from inv.orders where state = 'open' with check option;
  create rule keep_orders as on delete to inv.open_orders do instead nothing;
  create materialized view inv.totals as select customer, sum(total) as total from inv.orders group by customer;
  create function inv.touch() returns trigger language plpgsql as 'begin new.changed = now(); return new; end';
  create trigger touch before update on inv.orders for each row execute function inv.touch();
  create trigger unused before insert on inv.orders for each row execute function inv.touch();
  alter table inv.orders disable trigger unused;
  create function inv.order_count() returns bigint language sql stable security definer set search_path = inv, pg_temp as 'select count(*) from inv.orders';
  revoke execute on function inv.order_count() from public;
  create procedure inv.pay(wanted bigint) language sql as $$update inv.orders set state = 'paid' where id = wanted$$;
  create aggregate inv.product(numeric) (sfunc = numeric_mul, stype = numeric, initcond = '1');
  create operator inv.=== (leftarg = text, rightarg = text, function = texteq);
  create publication inv_orders for table inv.orders with (publish = 'insert, update');
  comment on schema inv is 'Orders';
  comment on table inv.customers is 'Zoë''s customers';
  comment on column inv.orders.total is 'In euros';
  comment on function inv.touch() is 'Records the time of a change';
  insert into inv.customers (name) values ('Kim');
  insert into inv.visits (day) values ('2020-05-01'), ('2022-05-01');
  insert into inv.orders (customer, total) values (1, 12.50)`;

/** Before version 16 the administrator creates users through a function, and cannot alter them. */
export const administration = (reader: Login, clerk: Login, createsRoles: boolean): string[] => [
  createsRoles
    ? `create role ${reader.user} login connection limit 20 valid until '2099-01-01' password '${reader.password}';
       create role ${clerk.user} login createdb password '${clerk.password}';
       create role inv_staff noinherit;
       grant inv_staff to ${clerk.user} with admin option;
       grant inv_staff to app;
       comment on role inv_staff is 'All employees'`
    : [reader, clerk].map(({ user, password }) => `select holdfast.create_user('${user}', '${password}')`).join(';'),
  `create database ${SECOND_DATABASE} owner ${clerk.user} connection limit 50`,
  `comment on database ${SECOND_DATABASE} is 'Accounting';
   revoke temporary on database ${SECOND_DATABASE} from public;
   alter database ${SECOND_DATABASE} set timezone = 'Europe/Berlin';
   alter database app set default_statistics_target = 150;
   grant ${reader.user} to ${clerk.user};
   grant pg_monitor to ${reader.user}`,
  `set local role app;
   alter role app set cursor_tuple_fraction = 0.2;
   grant connect on database app to ${reader.user}, ${clerk.user};
   grant usage on schema inv to ${reader.user};
   grant select on inv.orders to ${reader.user} with grant option;
   grant select (name), update (home) on inv.customers to ${clerk.user};
   grant usage on sequence inv.numbers to ${clerk.user};
   grant usage on type inv.state to ${clerk.user};
   grant execute on function inv.order_count() to ${reader.user};
   alter default privileges in schema inv grant select on tables to ${reader.user}`,
];

export const SECOND_DATABASE_OBJECTS = `
  create schema books;
  create table books.entries (id bigserial primary key, note text);
  insert into books.entries (note) values ('Opened');
  alter default privileges revoke execute on functions from public;
  alter role current_user set statement_timeout = '5min';
  alter role current_user in database ${SECOND_DATABASE} set search_path = books, "$user", public`;

export const CRON_JOB = `set local role app; create extension if not exists pg_cron; select cron.schedule('inv_yearly', '0 3 1 6 *', 'analyze inv.orders')`;

export const PACKAGED_OBJECTS = `
  create schema partman;
  create extension pg_partman schema partman; create extension pg_repack; create extension hypopg;
  create table inv.periods (id bigint primary key) partition by range (id);
  create table partman.inv_template (like inv.periods including all);
  select partman.create_parent('inv.periods', 'id', 'native', '1000', p_premake => 1, p_template_table => 'partman.inv_template')`;
