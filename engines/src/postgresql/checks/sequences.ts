import { messageOf, type FindingRemedy, type Observation } from '@holdfast/domain';
import { errorCode, type Session } from '../sql.js';

const SEQUENCES_MAX = 50_000;
/** Reading a sequence locks it until the statement ends, and the server's table of locks is small. */
const AT_A_TIME = 250;
/** Each costs the wait for a lock. */
const FAILURES_MAX = 3;

/**
 * Each sequence with the narrowest column that gets its values: by identity, by default, or as a foreign key to such a column.
 * A partition's columns change with its parent's.
 */
const SEQUENCES = `
  with fed as (
    select objid as sequence, refobjid as relation, refobjsubid::int2 as number from pg_depend
    where classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass and deptype in ('a', 'i') and refobjsubid > 0
      and objid in (select seqrelid from pg_sequence)
    union select refobjid, adrelid, adnum from pg_depend join pg_attrdef on pg_attrdef.oid = objid
    where classid = 'pg_attrdef'::regclass and refclassid = 'pg_class'::regclass
  ), holding as (
    select * from fed
    union select sequence, conrelid, own from (select conrelid, confrelid, unnest(conkey) as own, unnest(confkey) as other from pg_constraint where contype = 'f') as k
    join fed on relation = confrelid and number = other
  ), narrowest as (
    select distinct on (sequence) sequence, attrelid, attname, attlen
    from holding join pg_attribute on attrelid = relation and attnum = number join pg_type on pg_type.oid = atttypid
    where coalesce(nullif(typbasetype, 0), atttypid) in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype) and attinhcount = 0
    order by sequence, attlen, attrelid
  )
  select seqrelid::text as id, seqrelid::regclass::text as name, seqstart::text as start, seqmin::text as least, seqmax::text as most,
    seqincrement > 0 as ascends, seqcycle as cycles, attrelid::regclass::text as table, quote_ident(attname) as column, attlen as bytes
  from pg_sequence join pg_class on pg_class.oid = seqrelid left join narrowest on sequence = seqrelid
  where relpersistence <> 't' order by seqrelid limit ${SEQUENCES_MAX + 1}`;

type Sequence = Record<'id' | 'name' | 'start' | 'least' | 'most', string> & {
  ascends: boolean;
  cycles: boolean;
  table: string | null;
  column: string | null;
  bytes: number | null;
};

const VALUES = 'select seqrelid::text as id, pg_sequence_last_value(seqrelid)::text as value from pg_sequence where seqrelid = any($1::oid[])';
const LOCKED = `select distinct relation::text as id from pg_locks where locktype = 'relation' and database = (select oid from pg_database where datname = current_database())
  and mode in ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')`;
const LOCK_NOT_AVAILABLE = '55P03';

export const readSequences = async (session: Session, database: string, skip: (reason: string) => void): Promise<Observation[]> => {
  const sequences = await session.query<Sequence>(SEQUENCES);
  if (sequences.length > SEQUENCES_MAX) skip(`Only the first ${SEQUENCES_MAX} sequences are read.`);
  const values = new Map<string, string | null>();
  let left = sequences.map(({ id }) => id);
  for (let failures = 0; left.length > 0 && failures < FAILURES_MAX;) {
    try {
      for (const { id, value } of await session.query<{ id: string; value: string | null }>(VALUES, [left.slice(0, AT_A_TIME)])) values.set(id, value);
      left = left.slice(AT_A_TIME);
    } catch (error) {
      failures += 1;
      if (errorCode(error) === LOCK_NOT_AVAILABLE) {
        const locked = new Set((await session.query<{ id: string }>(LOCKED)).map(({ id }) => id));
        left = left.filter((id) => !locked.has(id));
        skip('A sequence is locked by a transaction that changes it.');
      } else if (failures === FAILURES_MAX) skip(`The server says: ${messageOf(error)}`);
    }
  }
  return sequences.flatMap((sequence) => {
    const value = values.get(sequence.id);
    return typeof value === 'string' ? keyOf(sequence, BigInt(value), database) : [];
  });
};

const keyOf = ({ name, start, least, most, ascends, cycles, table, column, bytes }: Sequence, value: bigint, database: string): Observation[] => {
  // Mirrored for a sequence that descends, so that it counts up.
  const sign = ascends ? 1n : -1n;
  const [begin, end] = [sign * BigInt(ascends ? least : most), sign * BigInt(ascends ? most : least)];
  const endOfType = (size: number): bigint => 2n ** BigInt(8 * size - 1) - (ascends ? 1n : 0n);
  const columnEnd = endOfType(bytes ?? 8);
  if (cycles && end <= columnEnd) return [];
  // A high start has used up the values below it. One below zero has added some.
  const fromZero = sign * BigInt(start) < 0n ? sign * BigInt(start) : 0n;
  const first = sign * (begin > fromZero ? begin : fromZero);
  const widening = `ALTER SEQUENCE ${name} AS bigint ${ascends ? 'NO MAXVALUE' : 'NO MINVALUE'};`;
  const common = { type: 'key', database, name: `The sequence ${name}`, first, value } as const;
  if (columnEnd <= end && columnEnd < endOfType(8)) {
    const remedy = {
      advice: 'Widen the column. That rewrites the table and locks it meanwhile, so choose a quiet time; views on the column must be dropped first.',
      statement: `ALTER TABLE ${table} ALTER COLUMN ${column} TYPE bigint;${end < endOfType(8) ? ` ${widening}` : ''}`,
    };
    return [{ ...common, last: sign * columnEnd, limitedBy: `the ${bytes === 2 ? 'smallint' : 'integer'} column ${table}.${column}`, remedy }];
  }
  const remedy: FindingRemedy =
    end < endOfType(8)
      ? { advice: 'Raise the sequence’s limit.', statement: widening }
      : { advice: 'No integer type is wider. Restart the sequence in a range that no row uses, such as the numbers of the other sign.' };
  return [{ ...common, last: sign * end, limitedBy: 'the sequence', remedy }];
};
