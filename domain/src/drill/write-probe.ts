// The watcher writes through the read-write address while a drill runs, and the drill reads what it has found.
import type { EngineCredentials, ServerAddress } from '../ports/engine.js';
import type { DrillResult, WriteGap } from './drill.state.js';

/** An engine's part of the probe. */
export interface WriteProber {
  /**
   * Connects, and closes the connection when `work` ends. `write` returns once the server has shown that it takes a client's write, and throws otherwise.
   * It changes no data, and cannot make a replica or a fenced primary diverge.
   */
  connect(endpoint: ServerAddress, superuser: EngineCredentials['superuser'], work: (write: () => Promise<void>) => Promise<void>): Promise<void>;
}

export interface WriteProbeReading extends Pick<DrillResult, 'isDirect'> {
  readonly operationId: string;
  /** Differs for each watcher that has probed for the operation. */
  readonly probeId: string;
  /** How many were acknowledged. */
  readonly writes: number;
  readonly lastWriteAt?: string;
  /** Those in which a write or a connection has failed. */
  readonly gaps: readonly WriteGap[];
  /** The longest time between two writes without a failure: a proxy may have held the write. */
  readonly longest?: WriteGap;
  /** Why the last attempt has failed. */
  readonly problem?: string;
}

/** Further gaps extend the last one. */
export const GAPS_MAX = 20;

/** Four of the probe's intervals. A write that takes less was not held. */
const HELD_MS_MIN = 100;

const lengthOf = ({ from, to }: WriteGap): number => Date.parse(to) - Date.parse(from);

export const afterWrite = ({ problem, ...before }: WriteProbeReading, at: string): WriteProbeReading => {
  const { writes, lastWriteAt, gaps, longest } = before;
  const written = { ...before, writes: writes + 1, lastWriteAt: at };
  if (lastWriteAt === undefined) return written;
  const gap = { from: lastWriteAt, to: at };
  if (problem !== undefined) return { ...written, gaps: [...gaps.slice(0, GAPS_MAX - 1), { from: gaps[GAPS_MAX - 1]?.from ?? lastWriteAt, to: at }] };
  return { ...written, longest: longest === undefined || lengthOf(gap) > lengthOf(longest) ? gap : longest };
};

const pausesOf = ({ gaps, longest }: WriteProbeReading): readonly WriteGap[] => {
  if (longest === undefined || (gaps.length > 0 && lengthOf(longest) < HELD_MS_MIN)) return gaps;
  const isCovered = gaps.some(({ from, to }) => from <= longest.from && longest.to <= to);
  return isCovered ? gaps : [...gaps, longest].toSorted((one, other) => Date.parse(one.from) - Date.parse(other.from));
};

/** @param probeId of the probe that was writing before the pause. Another one has missed part of the drill. */
export const resultOfProbe = (reading: WriteProbeReading, probeId: string): DrillResult => {
  const [gaps, { isDirect }] = [pausesOf(reading), reading];
  if (reading.probeId !== probeId || gaps.length === 0) return { whyUnmeasured: 'its probe was interrupted, because another worker took over' };
  return { durationMs: gaps.reduce((sum, gap) => sum + lengthOf(gap), 0), gaps, ...(isDirect && { isDirect }) };
};
