// Rehearsed changes of schema. Events have no literals and no messages of servers; those are in the secret `SchemaReport`.
import { secretPrefix } from '../cluster/logins.js';
import { accept, refuse, type Decision } from '../kernel/decision.js';
import type { ScriptUnit, StatementFailure, StatementMeasure } from '../ports/schema-changer.js';
import type { RehearsalFindings } from '../upgrade/rehearsal.js';

/** Plans list every statement. The times are defaults. */
export const SCHEMA_LIMITS = { statements: 200, lockTimeoutMs: 2_000, retryForMs: 300_000 } as const;

/** Who runs the file, and where. */
export interface SchemaLogin {
  readonly user: string;
  readonly database: string;
}

export interface RehearsedStatement extends StatementMeasure {
  /** The index of its `ScriptUnit`. */
  readonly unit: number;
  readonly line: number;
  /** Its beginning, without literals. */
  readonly summary: string;
  /** Other writers wait for its `changedRows` until its unit ends. */
  readonly locksRows?: true;
  readonly discardsData?: true;
}

/** An expensive query that gets another plan, or fails if there is none `after`. */
export interface AffectedQuery {
  readonly calls: number;
  readonly before: string;
  readonly after?: string;
}

export interface SchemaRehearsal extends SchemaLogin {
  /** That of its operation. */
  readonly id: string;
  readonly sha256: string;
  /** Those that have succeeded. */
  readonly statements: readonly RehearsedStatement[];
  readonly failure?: Pick<StatementFailure, 'line' | 'code'>;
  readonly queriesCompared: number;
  readonly affectedQueries: readonly AffectedQuery[];
}

export interface SchemaReport {
  readonly rehearsal: SchemaRehearsal;
  /** RFC 3339 UTC. */
  readonly at: string;
  readonly units: readonly ScriptUnit[];
  /** Before each unit, and after the last. */
  readonly fingerprints: readonly string[];
  readonly failureMessage?: string;
  readonly queries: RehearsalFindings['statements'];
}

/** `applying` is a copy, so that a new rehearsal does not disturb a running change. */
export const schemaReportReference = (clusterId: string, which: 'rehearsed' | 'applying'): string => `${secretPrefix(clusterId)}schema-change/${which}`;

export interface SchemaProgress {
  readonly rehearsalId: string;
  readonly sha256: string;
  /** Counts these events, so that a worker which was overtaken records nothing. */
  readonly turn: number;
  /** How many units have taken effect. */
  readonly done: number;
  /** The next unit may have taken effect too. See `SchemaSession.run`. */
  readonly mark?: string;
  /** From before the first statement, also if a later operation goes on. */
  readonly restorePoint?: string;
}

export interface SchemaChanges {
  /** The newest, until it is applied. */
  readonly rehearsal?: SchemaRehearsal & { readonly at: string };
  /** Of the newest change, until it is complete. */
  readonly progress?: SchemaProgress;
  /** The digests of the last files that have run, wholly or in part. */
  readonly ran?: readonly string[];
  readonly appliedId?: string;
}

export type SchemaEvent =
  | { type: 'SchemaChangeRehearsed'; data: { clusterId: string; rehearsal: SchemaRehearsal } }
  | { type: 'SchemaChangeProgressed'; data: { clusterId: string } & SchemaProgress }
  | { type: 'SchemaChanged'; data: { clusterId: string; rehearsalId: string; sha256: string; restorePoint: string } & SchemaLogin };

export const isSchemaEvent = (event: { readonly type: string }): event is SchemaEvent => event.type.startsWith('SchemaChange');

const FILES_REMEMBERED = 50;

export const evolveSchema = (state: SchemaChanges, { type, data }: SchemaEvent, at: string): SchemaChanges => {
  if (type === 'SchemaChangeRehearsed') return { ...state, rehearsal: { ...data.rehearsal, at } };
  if (type === 'SchemaChangeProgressed') {
    const { clusterId: _, ...progress } = data;
    return { ...state, progress, ran: [...new Set([...(state.ran ?? []), data.sha256])].slice(-FILES_REMEMBERED) };
  }
  const { rehearsal, progress: _, ...rest } = state;
  return { ...rest, ...(rehearsal !== undefined && rehearsal.id !== data.rehearsalId && { rehearsal }), appliedId: data.rehearsalId };
};

export const progressOf = ({ progress }: SchemaChanges, { id, sha256 }: Pick<SchemaRehearsal, 'id' | 'sha256'>): SchemaProgress =>
  progress?.rehearsalId === id ? progress : { rehearsalId: id, sha256, turn: 0, done: 0 };

export const decideProgress = (state: SchemaChanges, clusterId: string, next: SchemaProgress): Decision<SchemaEvent> =>
  state.appliedId !== next.rehearsalId && progressOf(state, { id: next.rehearsalId, sha256: next.sha256 }).turn === next.turn - 1
    ? accept({ type: 'SchemaChangeProgressed', data: { clusterId, ...next } })
    : refuse('conflict', 'overtaken', 'Another attempt has gone on with this change.');

export const NOTICEABLE_BLOCKING_MS = 1_000;

/** The longest time for which a transaction kept others from writing to a table, or to rows of it. */
export const longestBlockingMs = (statements: readonly RehearsedStatement[]): number => {
  const byUnit = new Map<number, number>();
  for (const { unit, durationMs, locks, locksRows } of statements) {
    if (byUnit.has(unit) || locksRows || locks.some(({ blocks }) => blocks.endsWith('writes'))) byUnit.set(unit, (byUnit.get(unit) ?? 0) + durationMs);
  }
  return Math.max(0, ...byUnit.values());
};

const DEFINES_CODE = /^\W*\d*\s*create (?!or replace table)/i;
const DISCARDS_DATA =
  /\b(?:truncate(?! ?\()|drop (?:table|schema)|create or replace table|delete from)\b|\balter table\b.*\bdrop (?!constraint|default|not null|index|key|foreign|check|primary)/i;

/** @param words the whole statement, without literals */
export const dangersOf = (words: string, { changedRows = 0 }: StatementMeasure): Pick<RehearsedStatement, 'locksRows' | 'discardsData'> => ({
  ...(changedRows > 0 && /\b(?:update|delete|merge|replace)\b/i.test(words) && { locksRows: true }),
  ...((DISCARDS_DATA.test(words) || /^update (?!.* where )/i.test(words)) && !DEFINES_CODE.test(words) && { discardsData: true }),
});
