import { bytesInWords } from '../catalogue/tuning-spec.js';
import { DAY_MS, HOUR_MS, KIB, MIB, MINUTE_MS, SECOND_MS, writeDuration } from '../grammar/quantities.js';
import type { FindingKind, FindingRemedy } from '../ports/checker.js';

export const FINDING_SEVERITIES = ['critical', 'warning', 'info'] as const;

/** Trouble that a check has found, with its evidence and its remedy. */
export interface TroubleFinding extends FindingRemedy {
  readonly kind: FindingKind;
  readonly severity: (typeof FINDING_SEVERITIES)[number];
  readonly title: string;
  readonly evidence: string;
  readonly database?: string | undefined;
  /** Orders the findings of one kind, the largest first. */
  readonly weight: number;
  /** Users' data: a query, a key's name or a command's arguments, and a statement that quotes them. */
  readonly data?: { readonly text: string; readonly statement?: string | undefined } | undefined;
}

/** From where on a measurement is a finding. */
export const FINDING_LIMITS = {
  wraparoundPercent: 30,
  keyPercent: 50,
  connectionsPercent: 80,
  lockWaitMs: 10 * SECOND_MS,
  idleMs: MINUTE_MS,
  transactionMs: 5 * MINUTE_MS,
  heldTransactions: 10_000_000,
  unfrozenTransactions: 200_000_000,
  unpurgedTransactions: 1_000_000,
  /** A busy server always has an open transaction. A younger one is not blamed for the purge. */
  holdingMs: MINUTE_MS,
  wastedBytes: 64 * MIB,
  wastedPercent: 50,
  unusedMs: 7 * DAY_MS,
  unusedBytes: MIB,
  keyBytes: 10 * MIB,
  commandMs: 50,
};
export type FindingLimits = Readonly<typeof FINDING_LIMITS>;

const INVISIBLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\uFFFD]/gu;

/** Escapes what would let one name pass for another, or break a line. */
export const visibleText = (text: string): string => text.replaceAll(INVISIBLE, (character) => `\\u{${Number(character.codePointAt(0)).toString(16)}}`);

/** Escapes the names in a finding. A statement with such a name is left out: what a reader copies would not be what it seems. */
export const withVisibleNames = ({ statement, ...finding }: TroubleFinding): TroubleFinding => {
  const isFaithful = statement === undefined || visibleText(statement) === statement;
  return {
    ...finding,
    title: visibleText(finding.title),
    evidence: visibleText(finding.evidence),
    advice: `${visibleText(finding.advice)}${isFaithful ? '' : ' No statement is given, because a name has invisible characters.'}`,
    statement: isFaithful ? statement : undefined,
  };
};

export const countText = (count: number | bigint): string => String(count).replace(/\B(?=(?:\d{3})+$)/g, ',');

export const counted = (count: number, noun: string): string => `${countText(count)} ${noun}${count === 1 ? '' : 's'}`;

export const sizeText = (bytes: number): string => (bytes < MIB ? `${Math.round(bytes / KIB)} KiB` : bytesInWords(bytes));

/** At most two units: `3d4h`, `5m10s`, `80ms`. */
export const durationText = (ms: number): string => {
  const unit = ms >= DAY_MS ? HOUR_MS : ms >= HOUR_MS ? MINUTE_MS : ms >= SECOND_MS ? SECOND_MS : 1;
  return ms < 1 ? '0s' : writeDuration(Math.floor(ms / unit) * unit);
};
