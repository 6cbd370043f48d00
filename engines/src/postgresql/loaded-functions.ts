// PostgreSQL's tools load all owners' definitions and rows as one role, and that can call users' functions with this role's rights.
import type { ServerAddress } from '@holdfast/domain';
import { belongsToExtension, inWords } from './migration/catalog.js';
import { inEachDatabase, type Login } from './sql.js';

/** `definitions`: what pg_upgrade loads. `rows`: a copy, and logical replication. */
type Loaded = 'definitions' | 'rows';

/**
 * Expressions that are planned or evaluated during a load. A domain's check runs for any literal of an array or a row that contains the domain.
 * The others are only simplified, unless rows are loaded.
 */
const EXPRESSIONS = `
  select conbin::text, contypid <> 0 from pg_constraint where contype = 'c' and oid >= 16384
  union all select adbin::text, false from pg_attrdef join pg_attribute on (attrelid, attnum) = (adrelid, adnum) where attgenerated <> ''
  union all select partexprs::text, false from pg_partitioned_table
  union all select tree, false from pg_index, unnest(array[indexprs::text, indpred::text]) as tree where indexrelid >= 16384`;

/** Built-in functions with effects, or that run any query. */
const IS_POWERFUL = `p.provolatile = 'v' and p.proname !~ '^(random|clock_timestamp|gen_random_uuid)$' or p.proname ~ '_to_xml'`;

/** Lists their signatures. It leaves out the functions that these call in turn. */
export const loadedFunctions = (loaded: Loaded): string => `
  select distinct p.oid::regprocedure::text as name
  from (${EXPRESSIONS}) as expressions(tree, is_evaluated), regexp_matches(tree, ':(?:funcid|opfuncid) ([0-9]+)', 'g') as called(id),
    pg_proc p join pg_roles r on r.oid = p.proowner join pg_language l on l.oid = p.prolang
  where p.oid = id[1]::oid and (${loaded === 'rows'} or is_evaluated or p.provolatile = 'i' or l.lanname = 'sql')
    and case when r.rolsuper or ${belongsToExtension('pg_proc', 'p.oid')} then ${IS_POWERFUL} else true end order by 1`;

const RIGHTS: Readonly<Record<Loaded, string>> = {
  definitions: 'pg_upgrade can run these functions as the superuser, which gives their owners the node',
  rows: 'The copy can run these functions with the rights of all your roles',
};

/** Returns a warning that names the functions, if there are any. It is no check that must be accepted, which would stop existing scripts. */
export const warnOfLoadedFunctions = async (node: ServerAddress, superuser: Login, loaded: Loaded): Promise<string | undefined> => {
  const found: string[] = [];
  await inEachDatabase(node, superuser, async (session) => {
    const sql = `select current_database() || ': ' || name as name from (${loadedFunctions(loaded)}) as functions`;
    found.push(...(await session.query<{ name: string }>(sql)).map(({ name }) => name));
  });
  return found.length === 0 ? undefined : `${RIGHTS[loaded]}: ${inWords(found)}. Review them and what they call, or drop what uses them.`;
};
