// How PostgreSQL gives rows back.
import { type PastCopy, type RowRestorer, type RowsJob, RowsRefused } from '@holdfast/domain';
import { type Column, type Definition, type RowsSql, StatementFailed, type TableShape } from '../../kit/rows/dialect.js';
import { rowRestorer } from '../../kit/rows/index.js';
import { type Server, TOOL_TIMEOUT_MS } from '../server.js';
import { inEachDatabase, quoteIdentifier, quoteLiteral } from '../sql.js';
import { describeTable, surroundingsOf } from './catalog.js';
import { readerLogin } from './readers.js';
import { dropSchemas, revoking, schemaOf } from './stages.js';
import { asSuperuser, clientOf, connectionOf, dropFormerWriters, dropWriter, firing, withWriter } from './writer.js';

const ofTable = ({ name }: Column): string => `t.${quoteIdentifier(name)}`;

/** `format` calls only a type's output function, where a cast could call a user's. IS NULL would also hold for a row of nulls. */
const encodeColumn = (column: Column, bytesMax: number | undefined): string => {
  // Most keys are integers, and a scan encodes every key.
  if (['smallint', 'integer', 'bigint'].includes(column.type)) return `coalesce('x' || encode(textsend(${ofTable(column)}::text), 'hex'), '')`;
  const bytes = `convert_to(format('%s', ${ofTable(column)}), getdatabaseencoding())`;
  const cut = bytesMax === undefined ? bytes : `substr(${bytes}, 1, ${bytesMax})`;
  return `case when num_nulls(${ofTable(column)}) = 1 then '' else 'x' || encode(${cut}, 'hex') end`;
};

/** Built-in types whose binary form is the same whenever their text is. */
const SENT_AS_THEY_ARE =
  /^(?:smallint|integer|bigint|boolean|uuid|text|bytea|date|jsonb|(?:numeric|character varying)(?:\(.*\))?|timestamp(?:\(\d\))? with(?:out)? time zone)$/;

/** The binary form takes a third less time. It is in the client's encoding, to which another database's text may not convert. */
const hashOf = (columns: readonly Column[]): string => {
  const sent = columns.map((column) => (SENT_AS_THEY_ARE.test(column.type) ? ofTable(column) : `format('%L', ${ofTable(column)})`));
  const [binary, text] = [`record_send(row(${sent.join(', ')}))`, `row(${columns.map(ofTable).join(', ')})::text`];
  return `(case (select getdatabaseencoding()) when 'UTF8' then md5(${binary}) else md5(${text}) end)`;
};

const SQL: RowsSql = {
  quote: quoteIdentifier,
  encode: (columns, bytesMax) => {
    const fields = columns.map((column) => encodeColumn(column, bytesMax)).join(', ');
    return columns.length === 1 ? fields : `array_to_string(array[${fields}], ',')`;
  },
  field: (encoded, position) => `split_part(${encoded}, ',', ${position})`,
  decode: ({ type, collation = '' }, field) => `convert_from(decode(substr(nullif(${field}, ''), 2), 'hex'), getdatabaseencoding())::${type} ${collation}`,
  hash: hashOf,
  streamed: ['copy (', ') to stdout'],
  rowWord: '',
  lookUp: 'join',
  upsert: (column) => `on conflict (id) do update set ${column} = excluded.${column}`,
  indexKeys: (stage) => `create index on ${stage} using hash (row_key)`,
  overriding: 'overriding system value',
  firing,
  update: (table, stage, assignments, where) =>
    `update ${table} set ${assignments.map((pair) => pair.join(' = ')).join(', ')} from ${stage} as s where ${where}`,
  delete: (table, stage, where) => `delete from ${table} using ${stage} as s where ${where}`,
};

/** Between a look at a sequence and `setval`, clients could draw past a value that is this near. It is reached with `nextval`. */
const NEAR_VALUES = 100_000;

const advancing = ({ quoted, lastValue }: TableShape['sequences'][number]): string => {
  const sequence = `${quoteLiteral(quoted)}::regclass`;
  const body = `declare gap numeric := (select ${lastValue}::numeric - last_value + (not is_called)::int from ${quoted}); begin
    if gap > ${NEAR_VALUES} then perform setval(${sequence}, ${lastValue});
    elsif gap > 0 then while nextval(${sequence}) < ${lastValue} loop end loop; end if; end`;
  return `do ${quoteLiteral(body)}`;
};

export const postgresqlRows = (server: Server): RowRestorer =>
  rowRestorer({
    sql: SQL,
    describe: describeTable,
    define: (job, copy, table) => defineTable(server, job, copy, table),
    readerOf: async (job, copy, table) => clientOf(server, copy.server, copy.server, await readerLogin(job, copy, table), job.database),
    actsAs: async (job, owner, other) => {
      const membership = `select from pg_roles r, pg_roles o where r.rolname = $1 and o.rolname = $2 and pg_has_role(r.oid, o.oid, 'member')`;
      return (await asSuperuser(job, (session) => session.query(membership, [owner, other]))).length > 0;
    },
    withWriter: (job, table, work, stage) => withWriter(server, job, table, work, stage),
    stageOf: (job, table, position) => `${schemaOf(job, table)}.table_${position}`,
    makeStage: (_, writer, stage, columns) =>
      writer.transact([`drop table if exists ${stage}`, `create table ${stage} (${columns('text')}) using heap`, revoking(stage)]),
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
      await inEachDatabase(job.primary, job.credentials.superuser, async (session) => {
        await dropSchemas(session);
        await dropFormerWriters(session);
      });
    },
  });

/** These come after the rows: triggers have run for them before, and nobody else is to see a table that is half filled. */
const LATE_ENTRIES = ['TRIGGER', 'POLICY', 'ACL', 'COMMENT'];
/** All that a command's result can hold. */
const DUMP_CHARACTERS_MAX = 1_000_000;

const defineTable = async (server: Server, job: RowsJob, past: PastCopy, table: TableShape): Promise<Definition> => {
  const { server: copy } = past;
  const notes = await surroundingsOf(job, copy, table);
  const { user, password } = await readerLogin(job, past, table);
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
    // A dump's grants assume that there are no default privileges.
    beforeRows: [
      ...['set local search_path = pg_catalog', 'set local default_table_access_method = heap'],
      ...[...entries(false), revoking(table.quoted), ...table.sequences.map(advancing)],
    ],
    afterRows: entries(true),
    notes,
  };
};
