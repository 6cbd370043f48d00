// What is tried on the definitions in a scratch server. Every failure becomes a row of holdfast_trial.failures.
import { FUNCTIONS, RELATIONS } from '../migration/catalog.js';

export type ProbeKind =
  'load' | 'create' | 'reload' | 'apply' | 'compile' | 'insert into' | 'update' | 'delete from' | 'triggers of' | 'analyze' | 'reindex' | 'refresh' | 'read';

const HELPERS = String.raw`
create schema holdfast_trial;
create table holdfast_trial.failures (number serial, kind text, object text, state text, reason text);

create function holdfast_trial.attempt(kind text, object text, statement text) returns void language plpgsql as $$
declare
  context text;
begin
  execute statement;
exception when others or query_canceled then
  get stacked diagnostics context = pg_exception_context;
  insert into holdfast_trial.failures values (default, kind, object, sqlstate,
    concat(sqlerrm, ', in ' || substring(context from 'SQL function (?!holdfast_trial)("[^"]*"(?= )|[^\n)]*\))')));
end $$;

-- A value of the type, or of a domain's base type. Strict functions would not be called for a null.
create function holdfast_trial.sample(type regtype) returns text language plpgsql as $$
declare
  base regtype := (select typbasetype from pg_type where oid = type and typtype = 'd');
  value text;
begin
  if base is not null then return holdfast_trial.sample(base); end if;
  foreach value in array array(select enumlabel::text from pg_enum where enumtypid = type order by enumsortorder limit 1)
    || array['1', '2000-01-01 00:00', md5(''), '{1}', '{}', '(1,1)', '[1]', '(,)', '192.0.2.1', 'a=>1', 'POINT(1 1)']
  loop
    begin
      execute format('select %L::%s', value, type);
      return format('%L::%s', value, type);
    exception when others then
      -- The type has no such value.
    end;
  end loop;
  return format('null::%s', type);
end $$;`;

const OWN = `${RELATIONS} and nspname <> 'holdfast_trial'`;

const ROWS = `
create table holdfast_trial.rows as
  with columns as (select * from pg_attribute where attnum > 0 and not attisdropped and attrelid in (select c.oid from ${OWN} and relkind = 'r')),
    samples as materialized (select atttypid, holdfast_trial.sample(atttypid) as value from columns group by 1)
  select attrelid as relation, format('(select 0::oid as tableoid, %s) as sample', string_agg(format('%s as %I', value, attname), ',')) as source,
    string_agg(quote_ident(attname), ',') filter (where attgenerated = '') as written,
    min(quote_ident(attname)) filter (where attgenerated = '' and attidentity = '') as updated
  from columns join samples using (atttypid) group by 1;`;

/** One by one, since a row that one constraint rejects would never reach the next. */
const EXPRESSIONS = `
  select relation::regclass::text, format('select %s from %s', pg_get_expr(expression, relation), source) from holdfast_trial.rows join (
    select conrelid, conbin from pg_constraint union all select indrelid, indexprs from pg_index union all select indrelid, indpred from pg_index
    union all select adrelid, adbin from pg_attrdef join pg_attribute on (attrelid, attnum) = (adrelid, adnum) where attgenerated <> ''
  ) as used(relation, expression) using (relation) where expression is not null
  union all select t.oid::regtype::text, format('select %s from (select %s) as sample(value)', pg_get_expr(conbin, 0), holdfast_trial.sample(t.oid))
  from pg_constraint join pg_type t on t.oid = contypid
  where conbin is not null and exists (select from pg_attribute join holdfast_trial.rows on relation = attrelid where atttypid in (t.oid, t.typarray))`;

/** The made-up row does not get into every index: a partition's bounds, a domain or the index's own condition may keep it out. */
const INDEXED = `select relation::regclass::text, format('select %s from %s', pg_get_expr(expression, relation), source)
  from holdfast_trial.rows join pg_index on indrelid = relation, lateral (values (indexprs), (indpred)) as used(expression) where expression is not null`;

/** So that the made-up rows get in. */
const DROP_CHECKS = String.raw`
select format('alter table %s drop constraint if exists %I', conrelid::regclass, conname) from pg_constraint
  where contype = 'c' and coninhcount = 0 and conrelid in (select c.oid from ${OWN}) \gexec`;

const onEach = (statement: string, kinds: string): string =>
  `select c.oid::regclass::text, format('${statement}', c.oid::regclass) from ${OWN} and relkind = any('{${kinds}}') order by c.oid`;

const INSERTS = `select relation::regclass::text, format('insert into %s (%s) overriding system value select %2$s from %s', relation::regclass, written, source)
  from holdfast_trial.rows where written is not null`;

const UPDATES = `select relation::regclass::text, format('update only %s set %s = %2$s', relation::regclass, updated)
  from holdfast_trial.rows where updated is not null`;

const DELETES = onEach('delete from only %s', 'r');

/** Versions differ in who may enable a partition's copy of a trigger. A deferred one would fail outside its attempt. */
const TRIGGERS = `pg_trigger where tgenabled <> 'D' and tgparentid = 0 and not tginitdeferred
  and tgrelid in (select relation from holdfast_trial.rows) and tgfoid in (select p.oid from ${FUNCTIONS})`;

/** The session acts as a replica, so only `always` makes them fire. Foreign keys stay off. */
const enableTriggers = (when: 'always' | ''): string =>
  String.raw`select format('alter table %s enable ${when} trigger %I', tgrelid::regclass, tgname) from ${TRIGGERS} \gexec`;

const firing = (event: string, statements: string): string =>
  `select object || ' on ${event}', statement from (${statements}) as each(object, statement) where object::regclass in (select tgrelid from ${TRIGGERS})`;

const VALIDATIONS = `select p.oid::regprocedure::text, format('select %s(%s)', (select lanvalidator::regproc from pg_language where oid = prolang), p.oid)
  from ${FUNCTIONS} and nspname <> 'holdfast_trial' and prokind in ('f', 'p')`;

const EVERY_SCHEMA = `(select string_agg(quote_ident(nspname), ',' order by nspname <> 'public', nspname)
  from pg_namespace where nspname !~ '^(pg|holdfast)_')`;

const APPLY_PATH = `''`;
const MAINTENANCE_PATH = `case when current_setting('server_version_num')::int < 170000 then ${EVERY_SCHEMA} else '' end`;

/** In a new session, which has compiled no function yet. */
const probe = (kind: ProbeKind, statements: string, path = EVERY_SCHEMA): string => String.raw`
\connect
select format('set local statement_timeout = 30000; select set_config(''search_path'', %L, true); select holdfast_trial.attempt(%L, %L, %L)',
  ${path}, '${kind}', object, statement) from (${statements}) as probes(object, statement) \gexec`;

/** A script for psql. It prints a line for each failure, with tabs between the fields. */
export const PROBES = [
  String.raw`\o /dev/null`,
  HELPERS,
  ROWS,
  probe('apply', EXPRESSIONS, APPLY_PATH),
  probe('compile', VALIDATIONS),
  DROP_CHECKS,
  probe('insert into', INSERTS),
  probe('update', UPDATES),
  probe('delete from', onEach('delete from only %s where false', 'r')),
  probe('analyze', onEach('analyze %s', 'r')),
  probe('reindex', onEach('reindex table %s', 'r')),
  probe('reindex', INDEXED, MAINTENANCE_PATH),
  probe('refresh', onEach('refresh materialized view %s', 'm')),
  probe('read', onEach('table %s limit 1', 'v')),
  enableTriggers('always'),
  probe('triggers of', firing('update', UPDATES)),
  probe('triggers of', firing('delete', DELETES)),
  // A row whose deletion has failed would keep the next one out.
  enableTriggers(''),
  probe('triggers of', firing('delete', DELETES)),
  enableTriggers('always'),
  probe('triggers of', firing('insert', INSERTS)),
  String.raw`\o`,
  String.raw`select concat_ws(E'\t', kind, translate(object, E'\t\n', '  '), state, translate(left(reason, 200), E'\t\n', '  '))
    from holdfast_trial.failures order by number;`,
].join('\n');
