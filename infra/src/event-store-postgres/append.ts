import { DuplicateFact, VersionConflict, type AppendResult, type ExpectedVersion, type NewFact, type Position } from '@holdfast/domain';
import type { Pool, PoolClient, QueryConfig } from 'pg';
import { codeOf, constraintOf, query, UNIQUE_VIOLATION } from './pool.js';
import { positionOf, type PlaceRow } from './read.js';

const ANY_VERSION = -2;
const NO_STREAM = -1;
/** Of n appends that expect no version and meet on one stream, one is through at each attempt. */
const ANY_ATTEMPTS_MAX = 100;

/**
 * One statement, prepared once, and no function: what a plain INSERT costs, and the look at the stream's head. No row comes back when
 * the stream is not at the expected version; a head that moves meanwhile is a violation of `stream_version`.
 */
const appending = (place: string, values: string): string => `
  with head as (select coalesce(max(version), -1) as version from event_store.events where stream = $1)
  insert into event_store.events (stream, version, event_id, type, schema_version, data, meta)
  select $1, ${place}
  from head${values}
  where $2::bigint in (${ANY_VERSION}, head.version)`;
const RETURNING = 'returning version, tx::text as tx, global_position';

/** Nearly every append has one fact; without arrays it is a tenth cheaper. */
const APPEND_ONE = { name: 'append-one', text: `${appending('head.version + 1, $3::uuid, $4::text, $5::int, $6::jsonb, $7::jsonb', '')} ${RETURNING}` };
const APPEND_MANY = {
  name: 'append-many',
  text: `${appending(
    'head.version + fact.ordinal, fact.id, fact.type, fact.schema_version, fact.data, fact.meta',
    `, unnest($3::uuid[], $4::text[], $5::int[], $6::jsonb[], $7::jsonb[])
       with ordinality as fact (id, type, schema_version, data, meta, ordinal)`,
  )} order by fact.ordinal ${RETURNING}`,
};
const FIND = {
  name: 'find-by-id',
  text: 'select stream, version, tx::text as tx, global_position from event_store.events where event_id = any($1::uuid[]) order by version',
};

interface AppendedRow extends PlaceRow {
  version: string;
}

/** As EventStore.append says; errors of the database itself pass through. */
export const append = async (pool: Pool, stream: string, expected: ExpectedVersion, facts: readonly NewFact[]): Promise<AppendResult> => {
  if (facts.length === 0) throw new RangeError('An append has at least one fact.');
  const ids = facts.map((fact) => fact.id);
  if (new Set(ids).size < ids.length) throw new DuplicateFact(stream);
  const statement = statementFor(stream, expected, facts);
  for (let attempt = 1; ; attempt += 1) {
    const rows = await insert(pool, statement);
    if (rows.length > 0) return { ...lastOf(rows), deduplicated: false };
    const first = await findRepeat(pool, stream, ids);
    if (first !== undefined) return first;
    // Without an expectation only the race for the next version was lost.
    if (expected !== 'any' || attempt === ANY_ATTEMPTS_MAX) throw new VersionConflict(stream, expected);
  }
};

/**
 * Appends at whatever version the stream is, in a transaction of the caller. Throws VersionConflict when another append to this stream came
 * between; the transaction has then failed as a whole.
 */
export const appendWithin = async (client: PoolClient, stream: string, facts: readonly NewFact[]): Promise<void> => {
  try {
    await client.query(statementFor(stream, 'any', facts));
  } catch (error) {
    throw codeOf(error) === UNIQUE_VIOLATION ? new VersionConflict(stream, 'any') : error;
  }
};

const statementFor = (stream: string, expected: ExpectedVersion, facts: readonly NewFact[]): QueryConfig => {
  const place = [stream, expected === 'any' ? ANY_VERSION : expected === 'no-stream' ? NO_STREAM : expected];
  const columns = facts.map((fact) => [fact.id, fact.type, fact.schemaVersion, toJsonb(fact.data), toJsonb(fact.meta)]);
  const [only] = columns;
  if (only !== undefined && columns.length === 1) return { ...APPEND_ONE, values: [...place, ...only] };
  return { ...APPEND_MANY, values: [...place, ...[0, 1, 2, 3, 4].map((column) => columns.map((fact) => fact[column]))] };
};

/** No rows when it is refused: the head stood elsewhere, or another append was first with its version or these facts. */
const insert = async (pool: Pool, statement: QueryConfig): Promise<AppendedRow[]> => {
  try {
    return await query<AppendedRow>(pool, statement);
  } catch (error) {
    if (codeOf(error) === UNIQUE_VIOLATION && ['stream_version', 'event_id'].includes(constraintOf(error))) return [];
    throw error;
  }
};

/** A repeat is told by its ids, whatever version it expects: its first call has moved the version itself. */
const findRepeat = async (pool: Pool, stream: string, ids: readonly string[]): Promise<AppendResult | undefined> => {
  const rows = await query<AppendedRow & { stream: string }>(pool, { ...FIND, values: [ids] });
  if (rows.length === 0) return undefined;
  if (rows.length < ids.length || rows.some((row) => row.stream !== stream)) throw new DuplicateFact(stream);
  return { ...lastOf(rows), deduplicated: true };
};

const lastOf = (rows: readonly AppendedRow[]): { version: number; position: Position } => {
  const last = rows.at(-1);
  if (last === undefined) throw new Error('The append answered no rows.');
  return { version: Number(last.version), position: positionOf(last) };
};

const NUL = '\u0000';
const HALF_PAIR = /[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/g;
/** U+FFFD, which Unicode has for what could not be told. */
const REPLACEMENT = '\ufffd';
/** How JSON writes them; that a fact speaks of such an escape only costs the second look. */
const MAYBE = /\\u(0000|d[89a-f])/;

/**
 * JSON that a jsonb takes. It holds neither U+0000 nor half of a surrogate pair, as in the output of a machine that was cut somewhere;
 * they become U+FFFD, since a fact that can never be stored would be worse.
 */
export const toJsonb = (value: object): string => {
  const json = JSON.stringify(value);
  return MAYBE.test(json) ? JSON.stringify(value, replace) : json;
};

const replace = (_key: string, value: unknown): unknown =>
  typeof value === 'string' ? value.replaceAll(NUL, REPLACEMENT).replace(HALF_PAIR, REPLACEMENT) : value;

/** A transaction that can still write facts. Until it ends nobody reads newer ones: lists, events and the watcher stand still. */
export interface OpenWriter {
  /** Who it is, as a part of a sentence. */
  readonly what: string;
  readonly since: Date;
  /** The statement that ends it. */
  readonly end: string;
}

/** Sessions of other users do not tell since when, unless the user may read all statistics; then the time of their connection counts. */
const OLDEST = `
  select what, since, ending from (
    select format('session %s of user %s (%s%s)', pid, usename, coalesce(nullif(application_name, ''), 'no name'), ', ' || host(client_addr)) as what,
      coalesce(xact_start, backend_start) as since, format('select pg_terminate_backend(%s)', pid) as ending
    from pg_stat_activity where datname = current_database() and backend_xid is not null
    union all
    select format('prepared transaction %L of user %s', gid, owner), prepared, format('rollback prepared %L', gid)
    from pg_prepared_xacts where database = current_database()) as open
  where since < now() - $1 * interval '1 ms' order by since limit 1`;

/** The oldest that is open for so long. */
export const findOpenWriter = async (pool: Pool, openMsMin: number): Promise<OpenWriter | undefined> => {
  const { rows } = await pool.query<{ what: string; since: Date; ending: string }>(OLDEST, [openMsMin]);
  const [row] = rows;
  return row && { what: row.what, since: row.since, end: row.ending };
};
