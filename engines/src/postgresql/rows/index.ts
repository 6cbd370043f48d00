// How PostgreSQL gives rows back.
import { createHash } from 'node:crypto';
import { type PasswordLogin, type PastCopy, type RowRestorer, type RowsJob, RowsRefused } from '@holdfast/domain';
import { type Column, type Definition, type RowsSql, StatementFailed, type TableShape } from '../../kit/rows/dialect.js';
import { rowRestorer } from '../../kit/rows/index.js';
import { listed } from '../../kit/rows/table-plan.js';
import { type Server, TOOL_TIMEOUT_MS } from '../server.js';
import { quoteIdentifier, quoteLiteral } from '../sql.js';
import { userOf } from '../users.js';
import { describeTable, surroundingsOf } from './catalog.js';
import { asSuperuser, clientOf, connectionOf, dropWriter, withWriter } from './writer.js';

const ofTable = ({ name }: Column): string => `t.${quoteIdentifier(name)}`;

/** `format` calls only a type's output function, where a cast could call a user's. IS NULL would also hold for a row of nulls. */
const encodeColumn = (column: Column, bytesMax: number | undefined): string => {
  const bytes = `convert_to(pg_catalog.format('%s', ${ofTable(column)}), getdatabaseencoding())`;
  const cut = bytesMax === undefined ? bytes : `substr(${bytes}, 1, ${bytesMax})`;
  return `case when pg_catalog.num_nulls(${ofTable(column)}) = 1 then '' else 'x' || encode(${cut}, 'hex') end`;
};

const SQL: RowsSql = {
  quote: quoteIdentifier,
  encode: (columns, bytesMax) => `pg_catalog.array_to_string(array[${columns.map((column) => encodeColumn(column, bytesMax)).join(', ')}], ',')`,
  field: (encoded, position) => `split_part(${encoded}, ',', ${position})`,
  decode: ({ type, collation = '' }, field) => `convert_from(decode(substr(nullif(${field}, ''), 2), 'hex'), getdatabaseencoding())::${type} ${collation}`,
  hash: (columns) => `md5(row(${columns.map(ofTable).join(', ')})::text)`,
  streamed: ['copy (', ') to stdout'],
  rowWord: '',
  lookUp: 'join',
  upsert: (column) => `on conflict (id) do update set ${column} = excluded.${column}`,
  overriding: 'overriding system value',
  update: (table, stage, assignments, where) =>
    `update ${table} set ${assignments.map((pair) => pair.join(' = ')).join(', ')} from ${stage} as s where ${where}`,
  delete: (table, stage, where) => `delete from ${table} using ${stage} as s where ${where}`,
};

/** Each owner has a schema of its own, so that it can dump its rows, and no other user can put a view in their place. */
const schemaOf = ({ id }: RowsJob, { owner }: TableShape): string => `holdfast_rows_${id}_${createHash('sha256').update(owner).digest('hex').slice(0, 6)}`;

/** The copy admits only these two besides the superuser. */
const readerLogin = ({ credentials }: RowsJob, { owner }: TableShape): PasswordLogin =>
  (owner === credentials.application.user ? undefined : userOf(credentials, 'administrator')) ?? credentials.application;

/** Between a look at a sequence and `setval`, clients could draw past a value that is this near. It is reached with `nextval`. */
const NEAR_VALUES = 100_000;

const advancing = ({ quoted, lastValue }: TableShape['sequences'][number]): string => {
  const sequence = `${quoteLiteral(quoted)}::regclass`;
  const body = `declare gap numeric := (select ${lastValue}::numeric - last_value + (not is_called)::int from ${quoted}); begin
    if gap > ${NEAR_VALUES} then perform setval(${sequence}, ${lastValue});
    elsif gap > 0 then while nextval(${sequence}) < ${lastValue} loop end loop; end if; end`;
  return `do ${quoteLiteral(body)}`;
};

/** Takes back what default privileges have granted on a new table and its own sequences. A dump's grants assume that there are none. */
const revoking = ({ quoted }: TableShape): string => {
  const table = `${quoteLiteral(quoted)}::regclass`;
  const body = `declare command text; begin
    for command in select distinct format('revoke all on %s from %s', c.oid::regclass, case when grantee = 0 then 'public' else grantee::regrole::text end)
      from pg_class c, aclexplode(relacl) where grantee <> relowner and (c.oid = ${table} or relkind = 'S' and c.oid in (
        select objid from pg_depend where classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass and refobjid = ${table}))
    loop execute command; end loop; end`;
  return `do ${quoteLiteral(body)}`;
};

export const postgresqlRows = (server: Server): RowRestorer =>
  rowRestorer({
    sql: SQL,
    describe: describeTable,
    define: (job, copy, table) => defineTable(server, job, copy, table),
    readerOf: (job, copy, table) => clientOf(server, copy.server, copy.server, readerLogin(job, table), job.database),
    withWriter: (job, table, work) => withWriter(server, job, table, work),
    stageOf: (job, table, position) => `${schemaOf(job, table)}.table_${position}`,
    makeStage: async (job, writer, table, stage, columns) => {
      await asSuperuser(job, (session) => session.query(`create schema if not exists ${schemaOf(job, table)} authorization ${quoteIdentifier(table.owner)}`));
      await writer.transact([`drop table if exists ${stage}`, `create table ${stage} (${columns('text')}) using heap`]);
    },
    advance: async (writer, sequence) => void (await writer.query(advancing(sequence))),
    dropIfEmpty: async (writer, { quoted }) => {
      const body = `begin if exists (select from ${quoted}) then return; end if;
        lock table ${quoted}; if not exists (select from ${quoted}) then drop table ${quoted}; end if; end`;
      await writer.query(`do ${quoteLiteral(body)}`).catch((error: unknown) => {
        // A view or a foreign key that somebody has made since needs it.
        if (!(error instanceof StatementFailed) || error.code !== '2BP01') throw error;
      });
    },
    discard: async (job) => {
      await asSuperuser({ ...job, database: 'postgres' }, dropWriter);
      await asSuperuser(job, async (session) => {
        const schemas = await session.query<{ name: string }>(
          `select nspname as name from pg_namespace where nspname ~ '^holdfast_rows_[0-9a-f]{12}_[0-9a-f]{6}$'`,
        );
        for (const { name } of schemas) await session.query(`drop schema if exists ${name} cascade`);
      }).catch((error: unknown) => {
        if (!(error instanceof RowsRefused) || error.code !== 'no-such-database') throw error;
      });
    },
  });

/** These come after the rows: triggers have run for them before, and nobody else is to see a table that is half filled. */
const LATE_ENTRIES = ['TRIGGER', 'POLICY', 'ACL', 'COMMENT'];
/** All that a command's result can hold. */
const DUMP_CHARACTERS_MAX = 1_000_000;

const defineTable = async (server: Server, job: RowsJob, { server: copy }: PastCopy, table: TableShape): Promise<Definition> => {
  const views = await surroundingsOf(job, copy, table);
  const { user, password } = readerLogin(job, table);
  const options = ['--schema-only', '--no-owner', '--no-publications', '--no-password', '--encoding=UTF8', `--table=${table.quoted}`];
  const { stdout } = await copy.machine.run({
    argv: [await server.program(copy, 'pg_dump'), ...options, `--dbname=${connectionOf(copy, copy, user, job.database)}`],
    env: { PGPASSWORD: password },
    timeoutMs: TOOL_TIMEOUT_MS,
    signal: job.signal,
  });
  if (stdout.length > DUMP_CHARACTERS_MAX)
    throw new RowsRefused('table-not-supported', `The definition of ${table.name} is too long. Create it empty, and compare it again.`);
  // Each entry follows a comment with its type. The lines that begin with a backslash are for psql, and stand before the first entry and at the end.
  const [, ...parts] = stdout.replace(/\n\\unrestrict \w+\s*$/, '').split(/^--\n-- Name: .*; Type: ([A-Z ]+); Schema: .*\n--\n/m);
  const entries = (isLate: boolean): string[] =>
    parts.filter((_, at) => at % 2 === 1 && LATE_ENTRIES.includes(parts[at - 1] ?? '') === isLate).map((text) => `${text}\n`);
  return {
    // One transaction, so no client meets the table with wider rights than it had, or draws the key of a row that is still to come.
    beforeRows: [
      ...['set local search_path = pg_catalog', 'set local default_table_access_method = heap'],
      ...[...entries(false), revoking(table), ...table.sequences.map(advancing)],
    ],
    afterRows: entries(true),
    notes: views.length === 0 ? [] : [`Views that were dropped with ${table.name} are not made again: ${listed(views)}.`],
  };
};
