// pg_stat_statements has no values, so statements get their generic plans.
import { randomUUID } from 'node:crypto';
import { type ExpensiveStatement, messageOf, type StatementPlan, type StatementPlanner } from '@holdfast/domain';
import { withReportSession } from '../administration/queries.js';
import { errorCode, isConnectionProblem, oneRow, quoteIdentifier, quoteLiteral, type Row, type Session, withSession } from '../sql.js';
import { scramVerifier } from '../users.js';

const ROLE = 'holdfast_planner';
const TEXT_MAX = 50_000;
const PLANNED = String.raw`^([\s(]|/\*([^*]|\*(?!/))*\*/|--[^\n]*\n)*(select|insert|update|delete|merge|with|table|values)\M`;
const OF_CATALOG = String.raw`(^select|\m(from|join))[\s(]+(pg_|information_schema\.)`;

const expensiveIn = (schema: string): string => `
  select datname::text as database, rolname::text as user, calls::float8, total_exec_time as "totalMs", query as text
  from ${schema}.pg_stat_statements join pg_database d on d.oid = dbid join pg_roles r on r.oid = userid
  where toplevel and not rolsuper and not rolreplication and rolname !~ '^holdfast_' and length(query) <= ${TEXT_MAX} and query ~* $1 and query !~* $3
  order by total_exec_time desc limit $2`;

/** Later ones override earlier ones. */
const SETTINGS = `
  select entry from pg_db_role_setting, unnest(setconfig) as entry, lateral (select from pg_settings where name = split_part(entry, '=', 1)
    and context = 'user' and (name = 'search_path' or category ~ '^(Query Tuning|Resource Usage)')) as planning
  where setdatabase in (0, (select oid from pg_database where datname = $1)) and setrole in (0, (select oid from pg_roles where rolname = $2))
  order by setrole, setdatabase`;

/** Holdfast's connections override the server's search path. */
const SERVERS_PATH = `select 'search_path=' || coalesce((select setting from pg_file_settings where name = 'search_path' order by seqno desc limit 1), boot_val)
  as entry from pg_settings where name = 'search_path'`;

/** The statistics also put placeholders where the grammar allows none. */
const parsable = (text: string): string =>
  text.replace(/\b(interval|date|time|timestamp|timestamptz)\s+(\$\d+)/gi, '$2::$1').replace(/\bextract\s*\(\s*(\$\d+)\s+from\b/gi, 'pg_catalog.extract($1,');

interface PlanNode extends Readonly<Partial<Record<'Node Type' | 'Strategy' | 'Join Type' | 'Relation Name' | 'Index Name', string>>> {
  readonly Plans?: readonly PlanNode[];
}

const linesOf = (node: PlanNode): string[] => {
  const [kind, table, index] = [node.Strategy ?? node['Join Type'], node['Relation Name'], node['Index Name']];
  const line = [node['Node Type'], kind && `(${kind})`, table && `on ${table}`, index && `using ${index}`].filter(Boolean).join(' ');
  return [line, ...(node.Plans ?? []).flatMap(linesOf).map((inner) => `  ${inner}`)];
};

const explainIn = async (session: Session, text: string, settings: readonly string[]): Promise<StatementPlan> => {
  // Null parameters would prune every partition.
  const all = [...settings, 'plan_cache_mode=force_generic_plan', 'enable_partition_pruning=off', 'statement_timeout=20s', 'jit=off'];
  await session.query(`select set_config(split_part(entry, '=', 1), substr(entry, strpos(entry, '=') + 1), false) from unnest($1::text[]) as entry`, [all]);
  await session.query(`begin read only; prepare rehearsed as ${parsable(text)}`);
  const { count } = await oneRow<{ count: number }>(session, 'select cardinality(parameter_types) as count from pg_prepared_statements');
  const values = count === 0 ? '' : `(${Array<string>(count).fill('null').join()})`;
  const row = await oneRow<{ 'QUERY PLAN': { Plan?: PlanNode }[] }>(session, `explain (format json, costs off) execute rehearsed ${values}`);
  return { lines: row['QUERY PLAN'].flatMap(({ Plan }) => (Plan ? linesOf(Plan) : [])) };
};

export const POSTGRESQL_PLANNER: StatementPlanner = {
  expensive: (node, { superuser }, limit, scope) =>
    withReportSession(node, superuser, async (session) => {
      const [found] = await session.query<{ schema: string }>(
        `select extnamespace::regnamespace::text as schema from pg_extension where extname = 'pg_stat_statements'`,
      );
      return found && session.query<Row & ExpensiveStatement>(expensiveIn(found.schema), [PLANNED, limit, scope ? OF_CATALOG : '^$']);
    }),
  // Planning can call users' functions, so it gets a login with only that user's rights.
  explain: (node, { superuser }, { database, user = '', text }) =>
    withSession(node, superuser, async (server) => {
      const password = randomUUID();
      const settings = [...(await server.query(SERVERS_PATH)), ...(await server.query(SETTINGS, [database, user]))].map(({ entry }) => String(entry));
      try {
        await server.query(`drop role if exists ${ROLE};
          create role ${ROLE} login password ${quoteLiteral(scramVerifier(password))} in role ${quoteIdentifier(user)}`);
        const login = { user: ROLE, password, database, isUnprivileged: true } as const;
        return await withSession(node, login, (session) => explainIn(session, text, [...settings, `role=${user}`]));
      } catch (error) {
        if (isConnectionProblem(error) || !/^[0-9A-Z]{5}$/.test(errorCode(error))) throw error;
        return { error: messageOf(error) };
      } finally {
        await server.query(`drop role if exists ${ROLE}`);
      }
    }),
};
