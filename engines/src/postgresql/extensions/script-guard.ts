// SQL that runs before and after each script of an extension that owners of databases may create. See engines/src/postgresql/README.md.
import { quoteLiteral } from '../sql.js';

/** The extension, and those that it requires. */
const familyOf = (name: string): string => `
  select oid from pg_extension where extname = ${quoteLiteral(name)}
  union select refobjid from pg_depend join pg_extension on oid = objid
  where classid = 'pg_extension'::regclass and refclassid = classid and extname = ${quoteLiteral(name)}`;

/**
 * Moves the members that a superuser owns from the schema `source` to `target`. The extension's owner can make its own objects
 * members; those stay. Array types, row types and owned sequences move with their parents.
 */
const moveMembers = (name: string): string => `
    for member in
      select classid, objid from pg_depend as own
      where refclassid = 'pg_extension'::regclass and deptype = 'e' and refobjid in (${familyOf(name)})
        and not exists (select from pg_depend as part where (part.classid, part.objid, part.objsubid, part.deptype) = (own.classid, own.objid, 0, 'i'))
        and not exists (
          select from pg_shdepend as owned
          where (owned.classid, owned.objid, owned.deptype) = (own.classid, own.objid, 'o') and owned.refobjid in (select oid from pg_roles where not rolsuper)
            and dbid = (select oid from pg_database where datname = current_database()))
      order by (pg_identify_object(classid, objid, 0)).type = 'sequence'
    loop
      select * into it from pg_identify_object(member.classid, member.objid, 0);
      if it.schema in (source, quote_ident(source)) then
        execute format('alter %s %s set schema %I', replace(it.type, 'composite ', ''), it.identity, target);
      end if;
    end loop;`;

/** Names outside the block's body are resolved with the caller's schemas on the path, so they are qualified. */
const block = (declarations: string, body: string): string => `
do $holdfast$
declare
  path pg_catalog.text := pg_catalog.current_setting('search_path');
  schemas pg_catalog.name[] := pg_catalog.current_schemas(false);
  source pg_catalog.text;
  target pg_catalog.text;
  member record;
  it record;
  ${declarations}
begin
  perform pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
  ${body}
  perform set_config('search_path', path, true);
end $holdfast$;
`;

/** The name that a schema has while a script runs. */
const HIDDEN = (schema: string): string => `'holdfast_' || md5(${schema})`;

const SCHEMAS = `select distinct nspname from unnest(schemas) as nspname where nspname !~ '^pg_'`;

/** Schemas that cannot be hidden: a temporary one may be another session's and have its functions, and on a search path `$user` means another schema. */
const refuseOtherSchemas = (name: string): string => `
  for target in
    select nspname from pg_extension join pg_namespace on pg_namespace.oid = extnamespace
    where pg_extension.oid in (${familyOf(name)}) and nspname <> 'pg_catalog' and nspname not in (${SCHEMAS})
  loop
    raise 'the extension % cannot be in the schema %', ${quoteLiteral(name)}, target using hint = 'Choose an ordinary schema, such as public.';
  end loop;`;

/**
 * A script runs as the superuser with the target schema on its search path, where a user's function or operator could be chosen in place of
 * a built-in one. So each such schema is renamed, and an empty one takes its name. Other sessions see neither, since both are gone at commit.
 */
export const beforeScript = (name: string): string =>
  block(
    '',
    `${refuseOtherSchemas(name)}
  for target in ${SCHEMAS} loop
    source := ${HIDDEN('target')};
    execute format('alter schema %I rename to %I', target, source);
    execute format('create schema %I', target);
    execute format('alter extension %I drop schema %I', ${quoteLiteral(name)}, target);
    ${moveMembers(name)}
  end loop;`,
  );

/** Moves the extension into the real schemas, and gives them their names back. */
export const afterScript = (name: string): string =>
  block(
    '',
    `for source in ${SCHEMAS} loop
    target := ${HIDDEN('source')};
    ${moveMembers(name)}
    execute format('drop schema %I', source);
    execute format('alter schema %I rename to %I', target, source);
  end loop;`,
  );

/**
 * Comes last. A migration's role, which creates extensions and is then dropped, is left out of `owners`.
 * @param grants see `PostgresqlExtension`
 */
export const granting = (name: string, grants: string): string =>
  block(
    'owner pg_catalog.regrole; home pg_catalog.regnamespace; owners pg_catalog.text; catalog pg_catalog.oid; id pg_catalog.oid;',
    `select extowner, extnamespace, tableoid, oid into owner, home, catalog, id from pg_extension where extname = ${quoteLiteral(name)};
  owners := 'pg_database_owner' || case when pg_has_role(owner, 'pg_database_owner', 'usage') or owner::text ~ '^holdfast_' then '' else ', ' || owner end;
  ${grants}`,
  );
