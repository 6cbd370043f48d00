// The read model `audit`: every fact, with the terms by which it is found.
import { isDeepStrictEqual } from 'node:util';
import { ownerOfFact, type Position, type RecordedFact } from '@holdfast/domain';
import type { Pool, PoolClient } from 'pg';
import { inTransaction } from '../event-store-support/transaction.js';
import { sentenceOf } from './fact-sentences.js';
import { decodeCursor, LIVE_SCHEMA, pageOf, READ_MODELS_VERSION, readModelsVersion, type Page, type PageRequest } from './read-models-postgres.js';

/** A fact, and what it means. */
export interface AuditEntry extends Omit<RecordedFact, 'data'> {
  readonly data: Record<string, unknown>;
  readonly sentence: string;
  readonly cluster?: { readonly id: string; readonly name: string };
}

/** A fact must match all that are given. */
export interface AuditFilter {
  /** Undefined: all facts, which is for the installation's own use. */
  readonly project?: string | undefined;
  /** Includes the facts that belong to no project. */
  readonly ofInstallation?: boolean | undefined;
  /** A name includes deleted clusters that had it. */
  readonly cluster?: string | undefined;
  /** Id or name. */
  readonly node?: string | undefined;
  readonly actor?: string | undefined;
  /** An operation's id. */
  readonly operation?: string | undefined;
  readonly types?: readonly string[] | undefined;
  readonly hiddenTypes?: readonly string[] | undefined;
  readonly since?: Date | undefined;
  /** Exclusive. */
  readonly until?: Date | undefined;
  /** Whole words of the sentence, reason, actor or type, in any order and case. */
  readonly text?: string | undefined;
  /** Beginnings of the names of streams that are left out. */
  readonly hiddenStreams?: readonly string[] | undefined;
}

/** The newest rows are tried in their order first. If they do not fill the page, matches are rare, and the index of terms finds them quickly. */
const RECENT_ROWS = 10_000;
/** Bounds the index entries of one fact. */
const WORDS_MAX = 300;
const WORD_LENGTH_MAX = 40;
const TERM_LENGTH_MAX = 300;

/** The project of facts that belong to none. */
const INSTALLATION = '';

/** Clusters, nodes and hosts by their ids. Only a cluster's project is used. */
export type AuditNames = Map<string, { readonly id: string; readonly name: string; readonly project: string }>;

type Database = Pick<Pool | PoolClient, 'query'>;

/** Adds the facts to the tables of `schema`, in the caller's transaction. */
export const addToAudit = async (client: PoolClient, schema: string, facts: readonly RecordedFact[]): Promise<void> => {
  const named = new Map(facts.flatMap(namedIn));
  if (named.size > 0) {
    const text = `insert into ${schema}.audit_names select * from jsonb_populate_recordset(null::${schema}.audit_names, $1::jsonb) on conflict (id) do update set name = excluded.name`;
    await client.query(text, [JSON.stringify([...named.values()])]);
  }
  const names = await readNames(client, schema, facts);
  await client.query(
    `with added as (insert into ${schema}.audit select * from jsonb_populate_recordset(null::${schema}.audit, $1::jsonb) on conflict (position) do nothing returning position, at)
     insert into ${schema}.audit_hours as hours select date_trunc('hour', at, 'UTC'), min(position), max(position) from added group by 1
     on conflict (hour) do update set first = least(hours.first, excluded.first), last = greatest(hours.last, excluded.last)`,
    [JSON.stringify(facts.map((fact) => ({ ...columnsOf(fact, names), terms: termsOf(fact, names) })))],
  );
};

/** Searches the audit. */
export class AuditTrail {
  constructor(private readonly pool: Pool) {}

  /** Newest first. Throws InvalidCursor. */
  async list(filter: AuditFilter & PageRequest): Promise<Page<AuditEntry>> {
    const { items, nextCursor } = pageOf(await this.find(filter, filter.limit + 1), filter.limit, (fact) => [fact.position]);
    const names = await readNames(this.pool, LIVE_SCHEMA, items);
    return { items: items.map((fact) => entryOf(fact, names)), ...(nextCursor === undefined ? {} : { nextCursor }) };
  }

  /** The position of the newest fact in the list; undefined while the list waits for a rebuild. */
  async position(): Promise<Position | undefined> {
    if ((await readModelsVersion(this.pool)) !== READ_MODELS_VERSION) return undefined;
    return (await this.pool.query<{ position: string }>(`select position from ${LIVE_SCHEMA}.checkpoints where name = 'audit'`)).rows[0]?.position;
  }

  /** Compares the rows after one position and up to another with these facts. A difference without a fact is a row too many. `names` collects those of earlier calls. */
  async differences(facts: readonly RecordedFact[], after: Position, upTo: Position, names: AuditNames): Promise<{ position: Position; fact?: RecordedFact }[]> {
    for (const [id, named] of facts.flatMap(namedIn)) names.set(id, named);
    const text = `select position, at, type, project, cluster_id, actor, fact from ${LIVE_SCHEMA}.audit where position > $1 and position <= $2 order by position limit $3`;
    const found = await this.pool.query<{ position: string; at: Date; project: string }>(text, [after, upTo, facts.length + RECENT_ROWS]);
    const rows = new Map(found.rows.map((row) => [row.position, { ...row, at: row.at.toISOString() }]));
    const wrong = facts.filter((fact) => {
      const row = rows.get(fact.position);
      // It may come before its cluster, whose project it then has only if both were read at once.
      return !isDeepStrictEqual(row, { ...columnsOf(fact, names), ...(fact.type === 'DnsNameReserved' && { project: row?.project }) });
    });
    for (const { position } of facts) rows.delete(position);
    return [...wrong.map((fact) => ({ position: fact.position, fact })), ...[...rows.keys()].map((position) => ({ position }))];
  }

  /**
   * Left to itself, the planner reads the whole table in its order when it wrongly expects matches, as for a word that no fact has. So it gets
   * two statements that each have one good plan.
   */
  private async find(filter: AuditFilter & PageRequest, limit: number): Promise<RecordedFact[]> {
    const { all, anyOf, leading } = await this.termsWanted(filter);
    const values: unknown[] = [];
    const given = (value: unknown): string => `$${values.push(value)}`;
    const { cursor, project, since, until, hiddenStreams = [], hiddenTypes = [] } = filter;
    const hours = `${LIVE_SCHEMA}.audit_hours`;
    const range = every(
      cursor !== undefined && `position < ${given(decodeCursor(cursor, 1)[0])}`,
      since !== undefined && `position >= (select min(first) from ${hours} where hour > ${given(since)}::timestamptz - interval '1 hour')`,
      until !== undefined && `position <= (select max(last) from ${hours} where hour <= ${given(until)})`,
    );
    const terms = every(all.length > 0 && `terms @> ${given(all)}`, ...anyOf.map((some) => `terms && ${given(some)}`));
    const rest = every(
      project !== undefined && (filter.ofInstallation === true ? `project in (${given(project)}, '${INSTALLATION}')` : `project = ${given(project)}`),
      since !== undefined && `at >= ${given(since)}`,
      until !== undefined && `at < ${given(until)}`,
      hiddenStreams.length > 0 && `not fact ->> 'stream' ^@ any(${given(hiddenStreams)})`,
      hiddenTypes.length > 0 && `type <> all(${given(hiddenTypes)})`,
    );
    const newest = `order by position desc limit ${limit}`;
    const audit = `${LIVE_SCHEMA}.audit`;
    if (all.length + anyOf.length === 0) return factsOf(this.pool, `select fact from ${audit} where ${range} and ${rest} ${newest}`, values);
    const recentRows = `select * from ${audit} where ${range} ${leading === undefined ? '' : `and ${leading.column} = $${values.length + 1}`} order by position desc limit ${RECENT_ROWS}`;
    const recent = await factsOf(this.pool, `select fact from (${recentRows}) as recent where ${terms} and ${rest} ${newest}`, leading === undefined ? values : [...values, leading.value]);
    if (recent.length === limit) return recent;
    const matches = `with matches as materialized (select position from ${audit} where ${terms} and ${range} and ${rest})`;
    return this.byIndexOfTerms(`${matches} select fact from ${audit} join (select position from matches ${newest}) as page using (position) order by position desc`, values);
  }

  /** `leading`: a column whose index has the matches in their order. */
  private async termsWanted({ cluster, node, actor, operation, types, text = '' }: AuditFilter): Promise<{ all: string[]; anyOf: string[][]; leading?: { column: string; value: string } | undefined }> {
    const named = cluster === undefined ? undefined : await this.pool.query<{ id: string }>(`select id from ${LIVE_SCHEMA}.clusters where name = $1`, [cluster]);
    const clusters = named && (named.rows.length === 0 ? [cluster ?? ''] : named.rows.map(({ id }) => id));
    const only = (values: readonly string[] | undefined): string | undefined => (values?.length === 1 ? values[0] : undefined);
    const [leading] = Object.entries({ cluster_id: only(clusters), type: only(types), actor }).flatMap(([column, value]) => (value === undefined ? [] : [{ column, value }]));
    return {
      all: [...tagged('node', [node]), ...tagged('actor', [actor]), ...tagged('operation', [operation]), ...wordsOf(text)],
      anyOf: [...(clusters === undefined ? [] : [tagged('cluster', clusters)]), ...(types === undefined ? [] : [tagged('type', types)])],
      leading,
    };
  }

  private byIndexOfTerms(text: string, values: unknown[]): Promise<RecordedFact[]> {
    const begin = 'begin read only; set local enable_seqscan = off; set local jit = off';
    return inTransaction(this.pool, (client) => factsOf(client, text, values), begin);
  }
}

const every = (...conditions: (string | false)[]): string => conditions.filter(Boolean).join(' and ') || 'true';

const factsOf = async (database: Database, text: string, values: unknown[]): Promise<RecordedFact[]> => (await database.query<{ fact: RecordedFact }>(text, values)).rows.map(({ fact }) => fact);

const columnsOf = (fact: RecordedFact, names: AuditNames): object => {
  const { clusterId = '', project = names.get(clusterId)?.project ?? INSTALLATION } = ownerOfFact(fact);
  const { id, type, stream, version, position, at, schemaVersion, data, meta } = fact;
  return { position, at, type, project, cluster_id: clusterIdOf(fact) ?? null, actor: meta.actor, fact: { id, type, stream, version, position, at, schemaVersion, data, meta } };
};

const textIn = (data: unknown, name: string): string | undefined => {
  const value = typeof data === 'object' && data !== null ? (data as Record<string, unknown>)[name] : undefined;
  return typeof value === 'string' ? value : undefined;
};

const clusterIdOf = (fact: RecordedFact): string | undefined => textIn(fact.data, 'clusterId') ?? ownerOfFact(fact).clusterId;

/** The nodes that the fact names. Of an accepted operation, not all those of the cluster that it records. */
const nodeIdsOf = ({ data }: RecordedFact): string[] => [...JSON.stringify({ ...data, cluster: undefined, plan: undefined }).matchAll(/"([\w-]+-n\d+)"/g)].map(([, id = '']) => id);

/** The members that give an id its name, by the type of fact. */
const NAMING = new Map([['ClusterRequested', ['clusterId', 'name']], ['NodeReserved', ['nodeId', 'name']], ['HostRegistered', ['hostId', 'address']]]);

const namedIn = (fact: RecordedFact): Parameters<AuditNames['set']>[] => {
  const [id, name] = (NAMING.get(fact.type) ?? []).map((member) => textIn(fact.data, member));
  return id === undefined || name === undefined ? [] : [[id, { id, name, project: ownerOfFact(fact).project ?? INSTALLATION }]];
};

const readNames = async (database: Database, schema: string, facts: readonly RecordedFact[]): Promise<AuditNames> => {
  const ids = new Set(facts.flatMap((fact) => [clusterIdOf(fact), textIn(fact.data, 'hostId'), textIn(fact.data, 'targetId'), ...nodeIdsOf(fact)]));
  const { rows } = await database.query<{ id: string; name: string; project: string }>(`select id, name, project from ${schema}.audit_names where id = any($1)`, [[...ids]]);
  return new Map(rows.map((row) => [row.id, row]));
};

const entryOf = (fact: RecordedFact, names: AuditNames): AuditEntry => {
  const of = (id: string): string => names.get(id)?.name ?? id;
  const data = fact.data as Record<string, unknown>;
  const id = clusterIdOf(fact);
  const sentence = sentenceOf(fact, { of, cluster: of(id ?? ''), node: of(textIn(data, 'nodeId') ?? textIn(data['input'], 'nodeId') ?? '') });
  return { ...fact, data, sentence, ...(id === undefined ? {} : { cluster: { id, name: of(id) } }) };
};

const termsOf = (fact: RecordedFact, names: AuditNames): string[] => {
  const { type, meta, data } = fact;
  const { sentence, cluster } = entryOf(fact, names);
  const operation = textIn(data, 'operationId') ?? (meta.step === undefined ? undefined : meta.correlationId);
  // Sorted, because event stores return the members of a fact in different orders.
  const nodes = nodeIdsOf(fact).sort().flatMap((id) => [id, names.get(id)?.name]);
  const words = wordsOf([type, meta.actor, cluster?.name, meta.reason, sentence].join(' '));
  return [...tagged('type', [type]), ...tagged('actor', [meta.actor]), ...tagged('cluster', [cluster?.id]), ...tagged('node', nodes), ...tagged('operation', [operation]), ...words];
};

/** A word has no colon, so it cannot be taken for another term. Terms are cut by characters, since half a surrogate pair cannot be stored. */
const tagged = (tag: string, values: readonly (string | undefined)[]): string[] => [...new Set(values)].flatMap((value) => (value === undefined ? [] : [cut(`${tag}:${value}`, TERM_LENGTH_MAX)]));

const wordsOf = (text: string): string[] => [...new Set(text.toLowerCase().match(/[\p{L}\p{N}]+/gu))].slice(0, WORDS_MAX).map((word) => cut(word, WORD_LENGTH_MAX));

const cut = (text: string, length: number): string => (text.length <= length ? text : Array.from(text).slice(0, length).join(''));
