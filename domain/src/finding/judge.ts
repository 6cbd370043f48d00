// Decides which measurements are trouble, and words their evidence.
import { ALERT_RULES } from '../alert/alert-settings.js';
import { presentQuery } from '../cluster/sql-objects.js';
import type { LockWait, Observation, SeenSession } from '../ports/checker.js';
import { counted, countText, durationText, sizeText, visibleText, type FindingLimits, type TroubleFinding } from './finding.js';

type Of<Type extends Observation['type']> = Extract<Observation, { type: Type }>;

/** The kinds that end in an outage at 100 %. Each is also the name of an alert rule. */
export const GAUGED_KINDS = ['wraparound', 'key-exhaustion'] as const;

/** How far a counter is used up. It is kept below a finding's limit too, since a project may set its alert lower. */
export interface Gauge {
  readonly kind: (typeof GAUGED_KINDS)[number];
  /** Of the counter or the key. */
  readonly name: string;
  readonly percent: number;
  readonly evidence: string;
}

const percentOf = (part: number, whole: number): number => (whole <= 0 ? 100 : Math.floor((1000 * part) / whole) / 10);

export const gaugesOf = (observation: Observation): Gauge[] => (observation.type === 'wraparound' || observation.type === 'key' ? [gaugeOf(observation)] : []);

const gaugeOf = (seen: Of<'wraparound' | 'key'>): Gauge => {
  const where = seen.database === undefined ? '' : ` in the database ${seen.database}`;
  if (seen.type === 'wraparound') {
    const percent = percentOf(seen.used, seen.most);
    const left = `The server refuses writes after ${countText(Math.max(0, seen.most - seen.used))} more.`;
    return { kind: 'wraparound', name: seen.counter, percent, evidence: visibleText(`${percent} % of the ${seen.counter} are used up${where}. ${left}`) };
  }
  const direction = seen.last < seen.first ? -1n : 1n;
  const percent = percentOf(Number(direction * (seen.value - seen.first)), Number(direction * (seen.last - seen.first)));
  const end = `It ends at ${countText(seen.last)}, the limit of ${seen.limitedBy}; then inserts fail.`;
  const evidence = visibleText(`${seen.name}${where} is at ${countText(seen.value)} (${percent} %). ${end}`);
  return { kind: 'key-exhaustion', name: seen.name, percent, evidence };
};

/** Returns the findings that follow from one measurement. */
export const judgeObservation = (seen: Observation, limits: FindingLimits): TroubleFinding[] => {
  if (seen.type === 'transaction') return ofTransaction(seen.session, limits);
  if (seen.type === 'locks') return ofLocks(seen, limits);
  const [isTrouble, finding] = described(seen, limits);
  return isTrouble ? [{ ...seen.remedy, database: seen.database, ...finding }] : [];
};

type Described = [isTrouble: boolean, Omit<TroubleFinding, 'advice'>];

const described = (seen: Exclude<Observation, Of<'transaction' | 'locks'>>, limits: FindingLimits): Described => {
  switch (seen.type) {
    case 'wraparound':
      return ofGauge(gaugeOf(seen), limits.wraparoundPercent, `The ${seen.counter} are nearing wraparound`);
    case 'key':
      return ofGauge(gaugeOf(seen), limits.keyPercent, `${seen.name} is running out of values`);
    case 'horizon': {
      const { holder, transactions = 0, forMs } = seen;
      const lasts = forMs === undefined ? '' : ` It has been open for ${durationText(forMs)}.`;
      const evidence = `No row version that ${transactions > 0 ? `the last ${counted(transactions, 'transaction')}` : 'later transactions'} left behind can be removed.`;
      return [
        transactions >= limits.heldTransactions || (forMs ?? -1) >= limits.transactionMs,
        {
          kind: 'cleanup-held',
          severity: 'warning',
          title: `${holder} holds back the cleanup of old rows`,
          evidence: `${evidence}${lasts}`,
          weight: transactions,
        },
      ];
    }
    case 'unfrozen': {
      const { name, transactions: weight, holder = 'A session' } = seen;
      const evidence = `${holder} has kept it for ${counted(weight, 'transaction')}. No other session can vacuum it, so it brings wraparound nearer.`;
      const title = `The temporary table ${name} holds back the freezing of old rows`;
      return [weight >= limits.unfrozenTransactions, { kind: 'cleanup-held', severity: 'warning', title, evidence, weight }];
    }
    case 'purge': {
      const { transactions: weight, oldest } = seen;
      const holder = oldest !== undefined && oldest.transactionMs >= limits.holdingMs ? oldest : undefined;
      const why = holder === undefined ? 'No session has had a transaction open for long.' : sessionInWords(holder);
      const evidence = `The history list has ${counted(weight, 'transaction')}, which slows reads and takes disk space. ${why}`;
      return [
        weight >= limits.unpurgedTransactions,
        { ...holder?.remedy, kind: 'cleanup-held', severity: 'warning', title: 'The purge of old rows is behind', evidence, weight },
      ];
    }
    case 'connections': {
      const weight = percentOf(seen.used, seen.most);
      const whose = seen.topUser === undefined ? '' : ` ${seen.idle} are idle, and the user ${seen.topUser} has the most.`;
      const evidence = `${seen.used} of ${seen.most} connections are in use.${whose}`;
      const severity = weight >= ALERT_RULES.connections.limit ? 'critical' : 'warning';
      return [weight >= limits.connectionsPercent, { kind: 'connections', severity, title: 'Connections are running out', evidence, weight }];
    }
    case 'space': {
      const { name, bytes, wastedBytes: weight } = seen;
      const evidence = `About ${sizeText(weight)} of its ${sizeText(bytes)} hold no live data. This is an estimate from the server’s statistics.`;
      return [
        weight >= limits.wastedBytes && percentOf(weight, bytes) >= limits.wastedPercent,
        { kind: 'bloat', severity: 'info', title: `${name} is bloated`, evidence, weight },
      ];
    }
    case 'invalid-index': {
      const evidence = `No query can use this index of ${seen.table}, and no build of it is running.`;
      return [true, { kind: 'invalid-index', severity: 'warning', title: `The index ${seen.name} is invalid`, evidence, weight: 0 }];
    }
    case 'evictions': {
      const why = `to stay below ${sizeText(seen.limitBytes)}, by the policy ${seen.policy}`;
      const evidence = `The server has evicted ${counted(seen.keys, 'key')} in the last ${durationText(seen.withinMs)} ${why}.`;
      return [seen.keys > 0, { kind: 'evictions', severity: 'warning', title: 'Keys are being evicted', evidence, weight: seen.keys }];
    }
    case 'key-size': {
      const [title, data] = [`A ${seen.keyType} takes ${sizeText(seen.bytes)}`, { text: seen.key, statement: seen.remedy.statement }];
      const evidence = 'Every other client waits while a command reads, deletes or moves all of this key. Its size is the server’s estimate.';
      return [seen.bytes >= limits.keyBytes, { kind: 'big-key', severity: 'warning', title, evidence, weight: seen.bytes, statement: undefined, data }];
    }
    case 'slow-command': {
      const { name, count, longestMs: weight, text } = seen;
      const evidence = `The slow log has ${counted(count, 'call')} from the last hour. The longest kept every other client waiting for ${durationText(weight)}.`;
      return [weight >= limits.commandMs, { kind: 'slow-command', severity: 'warning', title: `${name} is slow`, evidence, weight, data: dataOf(text) }];
    }
  }
};

const ofGauge = ({ kind, percent, evidence }: Gauge, limit: number, title: string): Described => [
  percent >= limit,
  { kind, severity: percent >= ALERT_RULES[kind].limit ? 'critical' : 'warning', title, evidence, weight: percent },
];

const dataOf = (text = ''): TroubleFinding['data'] => (text === '' ? undefined : { text: presentQuery(text) });

const aboutSession = ({ remedy, database, text }: SeenSession): Pick<TroubleFinding, 'advice' | 'database' | 'data'> => ({
  ...remedy,
  database,
  data: dataOf(text),
});

const sessionInWords = ({ id, user, transactionMs, idleMs }: SeenSession): string => {
  const open = transactionMs > 0 ? `has had a transaction open for ${durationText(transactionMs)}` : 'is in no transaction';
  return `Session ${id} of ${user} ${open}, and ${idleMs === undefined ? 'is running a statement' : `has been idle for ${durationText(idleMs)}`}.`;
};

const ofTransaction = (session: SeenSession, limits: FindingLimits): TroubleFinding[] => {
  const isIdle = (session.idleMs ?? -1) >= limits.idleMs;
  if (!isIdle && session.transactionMs < limits.transactionMs) return [];
  const kind = isIdle ? 'idle-transaction' : 'long-transaction';
  const title = `Session ${session.id} is ${isIdle ? 'idle in a' : 'in a long'} transaction`;
  const evidence = `${sessionInWords(session)} Until it ends, it keeps its locks and can hold back the cleanup of old rows.`;
  return [{ ...aboutSession(session), kind, severity: 'warning', title, evidence, weight: session.transactionMs }];
};

const UNKNOWN = '';

/** One finding for each head of a queue: a session that blocks others and waits for nobody. */
const ofLocks = ({ waits, sessions, unknown }: Of<'locks'>, limits: FindingLimits): TroubleFinding[] => {
  const blockersOf = new Map(waits.map(({ sessionId, blockerIds }) => [sessionId, blockerIds.length > 0 ? blockerIds : [UNKNOWN]]));
  const known = new Map(sessions.map((session) => [session.id, session]));
  const queues = new Map<SeenSession | undefined, Set<LockWait>>();
  for (const wait of waits) {
    // A set's iteration includes what is added meanwhile. A deadlock has no head, and the server resolves it.
    const reached = new Set([wait.sessionId]);
    for (const id of reached) {
      const blockers = blockersOf.get(id);
      if (blockers === undefined) queues.set(known.get(id), (queues.get(known.get(id)) ?? new Set<LockWait>()).add(wait));
      else for (const blocker of blockers) reached.add(blocker);
    }
  }
  return [...queues].flatMap(([head, queue]): TroubleFinding[] => {
    const weight = Math.max(...[...queue].map(({ waitMs }) => waitMs));
    if (weight < limits.lockWaitMs) return [];
    const waiting = counted(queue.size, 'session');
    const [common, longest] = [{ kind: 'lock-queue', severity: 'warning', weight } as const, `The longest wait has lasted ${durationText(weight)}.`];
    if (head === undefined)
      return [{ ...common, ...unknown, title: `A lock blocks ${waiting}`, evidence: `${longest} The server names no session that holds it.` }];
    return [{ ...common, ...aboutSession(head), title: `Session ${head.id} blocks ${waiting}`, evidence: `${longest} ${sessionInWords(head)}` }];
  });
};
