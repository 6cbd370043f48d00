// The contents of a database that replication does not carry: each is brought over, or its change is refused.
import { z } from 'zod';
import { MigrationRefused } from '@holdfast/domain';
import { differingDefinitions, FUNCTIONS, inWords, IS_USER_SCHEMA, belongsToExtension, PLAIN_NAME, QUOTED_NAME, RELATIONS } from '../migration/catalog.js';
import { type Link, SideFailed } from '../migration/links.js';
import { type Pair, unreplicatedTables } from '../migration/replication.js';
import { quoteLiteral } from '../sql.js';
import { PRIMARY } from './job.js';

/** Of a row of pg_proc. */
export const OTHER_SETTINGS = `array(select entry from unnest(proconfig) as entry where entry !~ '^search_path=')`;

/** Setting a function's search path cures a row that cannot be applied. In the catalogue, because ALTER FUNCTION would quote the list again. */
export const carrySearchPaths = async ({ writer, reader }: Pair): Promise<void> => {
  const paths = `select p.oid::regprocedure::text as name, array(select entry from unnest(proconfig) as entry where entry ~ '^search_path=') as path
    from ${FUNCTIONS}`;
  const wanted = await writer.rows(paths, { name: z.string(), path: z.array(z.string()) });
  await reader.run(`update pg_proc set proconfig = nullif(${OTHER_SETTINGS} || wanted.path, '{}')
    from json_to_recordset(${quoteLiteral(JSON.stringify(wanted))}) as wanted(name text, path text[]) join (${paths}) as present using (name)
    where oid >= 16384 and oid::regprocedure::text = name and wanted.path <> present.path`);
};

/** Each after the views that it reads. */
const FILLED_VIEWS = `
  with recursive reads(view, relation) as (
    select oid, oid from pg_class where relkind = 'm' union
    select view, refobjid from reads join pg_rewrite r on ev_class = relation
      join pg_depend on classid = 'pg_rewrite'::regclass and objid = r.oid and refclassid = 'pg_class'::regclass)
  select ${QUOTED_NAME} from ${RELATIONS} and relkind = 'm' and relispopulated order by (select count(*) from reads where view = c.oid)`;

const NAME_OR_VALUE =
  /(\b(?:relation|table|view|index|column|constraint|schema|type|function|parameter|role|user|database|slot|publication) "[^"]*")|".*"|".*/g;

/** For an event, which every member can read. A server's message has rows after its first line, and values in quotes or in a function's own text. */
export const withoutValues = (message: string): string => {
  const raiser = /PL\/pgSQL function (.*) line \d+ at (?:RAISE|ASSERT)/.exec(message)?.[1];
  if (raiser !== undefined) return `raised by ${raiser}`;
  return message.replace(/(?:\n|: ")[^]*/, '').replaceAll(NAME_OR_VALUE, (_, name?: string) => name ?? '…');
};

/** The server computes each as its owner. A view that cannot be computed keeps its earlier rows, and must not prevent a roll-back. */
export const refreshViews = async ({ job, database, writer, reader }: Pair): Promise<void> => {
  const views = await writer.texts(FILLED_VIEWS);
  if (views.length > 0) job.log({ side: reader.side, level: 'warning', text: 'Materialized views are computed again before each switch.' });
  for (const view of views) {
    await reader.run(`refresh materialized view ${view}; analyze ${view}`).catch((error: unknown) => {
      if (!(error instanceof SideFailed) || !/^(?:2|42|P0)/.test(error.sqlState)) throw error;
      const why = error.sqlState.startsWith('P0') ? 'a function has raised an error' : withoutValues(error.reason);
      const text = `${view} of ${database} keeps its earlier rows on the ${PRIMARY[reader.side]}: ${why}. Refresh it after the switch.`;
      job.log({ side: reader.side, level: 'warning', text });
    });
  }
};

/** MAINTAIN exists from version 17 on. */
const rights = (owner: string, acl: string, kind: string): string =>
  `${owner}::regrole || array(select format('%s %s %s', grantee::regrole, privilege_type, is_grantable) collate "C"
     from aclexplode(nullif(coalesce(${acl}, acldefault((${kind})::"char", ${owner})), '{}')) where privilege_type <> 'MAINTAIN' order by 1)::text`;

const RIGHTS = `
  select ${PLAIN_NAME} as name, relispopulated || (${rights('relowner', 'relacl', `case relkind when 'S' then 's' else 'r' end`)}) as value
    from ${RELATIONS} and relkind in ('r', 'p', 'v', 'm', 'f', 'S')
  union all select p.oid::regprocedure::text, ${rights('proowner', 'proacl', `'f'`)} from ${FUNCTIONS}
  union all select 'schema ' || nspname, ${rights('nspowner', 'nspacl', `'n'`)}
    from pg_namespace n where ${IS_USER_SCHEMA} and not ${belongsToExtension('pg_namespace', 'n.oid')}
  union all select 'publication ' || pubname, pubowner::regrole::text from pg_publication where pubname !~ '^holdfast_migration_'
  union all select format('user mapping for %s on %s', usename, srvname), '' from pg_user_mappings`;

/** Finds what got past the event triggers, such as REASSIGN OWNED, and what the restore could not do. */
export const refuseIfDifferent = async (pair: Pair): Promise<void> => {
  const { database, writer, reader } = pair;
  const rightsOn = async (link: Link): Promise<Map<string, string>> =>
    new Map((await link.rows(RIGHTS, { name: z.string(), value: z.string() })).map(({ name, value }) => [name, value]));
  const [here, there] = await Promise.all([rightsOn(writer), rightsOn(reader)]);
  const names = new Set([
    ...(await differingDefinitions([writer, reader])).map(({ table }) => table),
    ...(await unreplicatedTables(pair)),
    ...[...here].flatMap(([name, value]) => (there.get(name) === value ? [] : name)),
  ]);
  if (names.size === 0) return;
  throw new MigrationRefused(
    `In ${database}, the definitions, owners or privileges of these objects differ between the versions: ${inWords([...names])}. ` +
      `If they were changed during the upgrade, undo that on the ${PRIMARY[writer.side]}. Otherwise see the upgrade's log.`,
  );
};

export const refuseLargeObjects = async ({ database, writer }: Pair): Promise<void> => {
  if ((await writer.texts('select oid from pg_largeobject_metadata limit 1')).length === 0) return;
  throw new MigrationRefused(`${database} has large objects on the ${PRIMARY[writer.side]}, which a switch would lose. Export and remove them, and try again.`);
};
