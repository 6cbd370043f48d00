/** `refused`: the server said that it takes no writes. `unknown`: any other error, or no answer; the row may exist or not. */
export type Outcome = 'acknowledged' | 'refused' | 'unknown';

/** One request of a client. Times are milliseconds on one monotonic clock. */
export interface Attempt {
  readonly client: string;
  /** The address of the node that got the request. */
  readonly server: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly outcome: Outcome;
  /** The row that was written. Absent in a probe, which only finds out whether the node takes writes. */
  readonly id?: number;
  /** Whether the engine promises that the acknowledged row survives a failover. */
  readonly isPromised?: boolean;
  readonly error?: string;
}

export interface Violation {
  readonly rule: 'lost-write' | 'refused-write' | 'two-primaries' | 'diverged';
  readonly count: number;
  readonly message: string;
}

const EXAMPLES = 5;

const describe = ({ id, client, server, startMs, endMs }: Attempt): string =>
  `${id === undefined ? 'a probe' : `row ${id}`} of ${client} at ${server} (${Math.round(startMs)} to ${Math.round(endMs)} ms)`;

const violation = (rule: Violation['rule'], what: string, cases: readonly string[]): Violation[] =>
  cases.length === 0 ? [] : [{ rule, count: cases.length, message: `${what}: ${cases.length}, such as ${cases.slice(0, EXAMPLES).join('; ')}.` }];

export const isAcknowledged = ({ outcome }: Attempt): boolean => outcome === 'acknowledged';

/** The acknowledged writes that `rows` lacks, whether or not they were promised to survive. */
export const missingWrites = (attempts: readonly Attempt[], rows: ReadonlySet<number>): Attempt[] =>
  attempts.filter((attempt) => isAcknowledged(attempt) && attempt.id !== undefined && !rows.has(attempt.id));

/** @param rows read from the primary after all the attempts had ended */
export const checkRows = (attempts: readonly Attempt[], rows: ReadonlySet<number>): Violation[] => {
  const lost = missingWrites(attempts, rows).filter(({ isPromised }) => isPromised === true);
  const appeared = attempts.filter(({ id, outcome }) => outcome === 'refused' && id !== undefined && rows.has(id));
  return [
    ...violation('lost-write', 'Acknowledged writes are lost', lost.map(describe)),
    ...violation('refused-write', 'Refused writes exist', appeared.map(describe)),
  ];
};

/**
 * Checks that nodes took writes only in their turn: once a primary has answered, no request that starts later is taken by an earlier one.
 * Requests that overlap may have been served in either order, so they prove nothing about each other.
 * @param primaries the address of the primary at the start, and of each node that was promoted, in order
 */
export const checkPrimaries = (attempts: readonly Attempt[], primaries: readonly string[]): Violation[] => {
  const edges = attempts.filter(isAcknowledged).flatMap((attempt) => [
    { attempt, atMs: attempt.startMs, isEnd: false },
    { attempt, atMs: attempt.endMs, isEnd: true },
  ]);
  edges.sort((a, b) => a.atMs - b.atMs || Number(a.isEnd) - Number(b.isEnd));
  const turns = new Map<Attempt, number>();
  const wrong: string[] = [];
  let current = 0;
  for (const { attempt, isEnd } of edges) {
    if (isEnd) {
      current = Math.max(current, turns.get(attempt) ?? 0);
      continue;
    }
    const turn = primaries.indexOf(attempt.server, current);
    if (turn === -1) wrong.push(`${describe(attempt)}, while ${primaries[current]} was the primary`);
    else turns.set(attempt, turn);
  }
  return violation('two-primaries', 'Requests were taken by a node that was not the primary', wrong);
};

/** Like `checkPrimaries`, where only PostgreSQL's timelines tell the order of the primaries. A timeline belongs to the first server that wrote on it. */
export const checkTimelines = (attempts: readonly (Attempt & { readonly timeline: number })[]): Violation[] => {
  const named = attempts.map((attempt) => ({ ...attempt, server: `${attempt.server} on timeline ${attempt.timeline}` }));
  const inOrder = named.toSorted((a, b) => a.timeline - b.timeline);
  const primaries = inOrder.filter(({ timeline }, index) => timeline !== inOrder[index - 1]?.timeline).map(({ server }) => server);
  return checkPrimaries(named, primaries);
};

/** @param replica read after the writers had stopped and the replica had time to catch up */
export const checkReplica = (name: string, replica: ReadonlySet<number>, primary: ReadonlySet<number>): Violation[] => {
  const lacks = [...primary].filter((id) => !replica.has(id)).map((id) => `it lacks row ${id}`);
  const extra = [...replica].filter((id) => !primary.has(id)).map((id) => `only it has row ${id}`);
  return violation('diverged', `Rows differ between ${name} and the primary`, [...lacks, ...extra]);
};

/** The longest time between `fromMs` and `toMs` in which none of the attempts was acknowledged. */
export const longestPauseMs = (attempts: readonly Attempt[], fromMs: number, toMs: number): number => {
  const ends = attempts.filter((attempt) => isAcknowledged(attempt) && attempt.endMs > fromMs && attempt.endMs < toMs).map(({ endMs }) => endMs);
  const times = [...ends.sort((a, b) => a - b), toMs];
  return times.reduce((longest, atMs, index) => Math.max(longest, atMs - (times[index - 1] ?? fromMs)), 0);
};
