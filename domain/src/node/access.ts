import type { CaptureStatus } from '../ports/change-capture.js';
import type { EngineCredentials, EngineNode } from '../ports/engine.js';
import type { LogPlace, ServiceLogLine } from '../ports/machine.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { nextPasswordReference, unfinishedRotationId } from '../cluster/internal-passwords.js';
import { checkPasswordReference, loginOf, secretReference, SHOWN_LOGINS } from '../cluster/logins.js';
import { SecretNotFound, type Secrets } from '../ports/secrets.js';
import type { DatabaseLocale } from '../cluster/locale.js';
import type { ExtensionPackage, ExtensionVersions } from '../catalogue/extensions.js';
import type { MachineSize } from '../catalogue/tuning-spec.js';
import type { ConsoleCalls, NamePage, RunningQuery, SqlDatabase, SqlUser, StatementOrder, TopStatements } from '../ports/sql-administration.js';
import type { ParameterReading } from '../ports/tuning.js';
import type { MachineExposure } from '../security/exposure.js';
import type { NodeSample } from './samples.js';

/** The calls about databases, users and queries. Without `withTexts`, no text of a query leaves the worker. */
export interface SqlNodeCalls extends ConsoleCalls {
  listDatabases: [NodeAddress & { page: NamePage }, readonly SqlDatabase[]];
  listUsers: [NodeAddress & { page: NamePage }, readonly SqlUser[]];
  listQueries: [NodeAddress & { limit: number; withTexts: boolean }, readonly RunningQuery[]];
  listStatements: [NodeAddress & { order: StatementOrder; limit: number; withTexts: boolean }, TopStatements];
  cancelQuery: [NodeAddress & { queryId: string }, boolean];
}

/** What the API asks of workers about nodes: each call's request and answer. See infra/README.md. */
export interface NodeCalls extends SqlNodeCalls {
  /** The next sample of each node. Asking makes the worker measure the cluster each second. */
  nextSamples: [{ clusterId: string }, readonly NodeSample[]];
  readLog: [NodeAddress & { place: LogPlace }, readonly ServiceLogLine[]];
  readLocales: [NodeAddress, readonly DatabaseLocale[]];
  readCapture: [NodeAddress, CaptureStatus];
  readMachineSize: [NodeAddress, MachineSize];
  readParameters: [NodeAddress, readonly ParameterReading[]];
  /** Also takes the id of the endpoint's machine. */
  readExposure: [NodeAddress, MachineExposure];
  readExtensions: [NodeAddress, ExtensionVersions];
  readExtensionPackages: [NodeAddress, readonly ExtensionPackage[]];
  openTerminal: [NodeAddress & TerminalKey & { actor: string; size: TerminalSize }, null];
  /** Waits a few seconds for output after this many characters. */
  readTerminal: [TerminalKey & { offset: number }, TerminalOutput];
  writeTerminal: [TerminalKey & { text?: string | undefined; size?: TerminalSize | undefined }, null];
  closeTerminal: [TerminalKey & { why: TerminalEnd }, null];
}

export interface NodeAddress {
  readonly clusterId: string;
  readonly nodeId: string;
}

/** A terminal is found only with its node and the id of the token or session that opened it. */
export interface TerminalKey {
  readonly terminalId: string;
  readonly nodeId: string;
  readonly owner: string;
}

export interface TerminalNode extends Pick<EngineNode, 'machine' | 'port' | 'engineVersion' | 'authority'> {
  readonly isReplica: boolean;
}

/**
 * Returns a bash script after which the engine's usual client connects to the node's server. The script holds the password: it must neither export
 * it nor pass it as an argument to a program.
 */
export type TerminalStartup = (node: TerminalNode, superuser: EngineCredentials['superuser']) => Promise<string>;

export interface TerminalSize {
  readonly rows: number;
  readonly columns: number;
}

export interface TerminalOutput {
  readonly text: string;
  /** The number of characters from the terminal's beginning to the end of `text`. */
  readonly offset: number;
  /** Set once the terminal has ended and all its output was read. */
  readonly ended?: TerminalEnd;
}

/** Why a terminal has ended. `abandoned`: its client did not come back after a lost connection. `failed`: its machine or its worker was lost. */
export type TerminalEnd = 'exited' | 'closed' | 'idle' | 'abandoned' | 'access-ended' | 'worker-stopped' | 'failed';

/** A terminal ends after this long without input. */
export const TERMINAL_IDLE_MS = 30 * 60_000;

/** Stored in `credentials-{id}`, since a shell can read the node's passwords. The id of `TerminalClosed` is the terminal's id, so it is recorded once. */
export type TerminalEvent =
  | { type: 'TerminalOpened'; data: NodeAddress & { terminalId: string } }
  | { type: 'TerminalClosed'; data: NodeAddress & { terminalId: string; why: TerminalEnd } };

/** From the least to the most severe. */
export const LOG_LEVELS = ['info', 'warning', 'error'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

export interface LogLine extends ServiceLogLine {
  readonly level: LogLevel;
}

/** The passwords that the cluster's servers may write to their logs. */
export const passwordsToMask = async (cluster: ExistingCluster, secrets: Pick<Secrets, 'get'>): Promise<string[]> => {
  const own = ['superuser', 'replication'] as const;
  const rotationId = unfinishedRotationId(cluster);
  const references = [
    ...own.map((login) => secretReference(cluster.id, login)),
    checkPasswordReference(cluster.id),
    ...SHOWN_LOGINS.map((kind) => loginOf(cluster, kind)).flatMap(({ reference, former }) => (former ? [reference, former.reference] : [reference])),
    ...(rotationId === undefined ? [] : own.map((login) => nextPasswordReference(cluster.id, rotationId, login))),
  ];
  const passwords: string[] = [];
  for (const reference of references) {
    try {
      passwords.push(await secrets.get(reference));
    } catch (error) {
      if (!(error instanceof SecretNotFound)) throw error;
    }
  }
  return passwords;
};

/** Gives each line its level, and removes terminal codes and passwords. A line that continues an entry has that entry's level. */
export const presentLog = (lines: readonly ServiceLogLine[], passwords: readonly string[], levelBefore: LogLevel = 'info'): LogLine[] => {
  let level = levelBefore;
  return lines.map(({ id, text: raw }) => {
    const plain = passwords.reduce((rest, password) => rest.replaceAll(password, HIDDEN), raw.replace(UNSAFE, ''));
    const text = SECRETS.reduce((rest, pattern) => rest.replace(pattern, `$1${HIDDEN}`), plain);
    if (!CONTINUATION.test(text)) level = LEVELS.find(([, pattern]) => pattern.test(text))?.[0] ?? 'info';
    return { id, level, text };
  });
};

export interface LogFilter {
  /** This level and the more severe ones. */
  readonly level?: LogLevel | undefined;
  /** Ignores case. */
  readonly contains?: string | undefined;
}

export const matchesLog = (line: LogLine, { level = 'info', contains = '' }: LogFilter): boolean =>
  LOG_LEVELS.indexOf(line.level) >= LOG_LEVELS.indexOf(level) && line.text.toLowerCase().includes(contains.toLowerCase());

const HIDDEN = '***';

/** Escape sequences, control characters but the tab, and characters that change the direction of text. */
// eslint-disable-next-line no-control-regex -- they are what is looked for
const UNSAFE = /\u001b\[[0-?]{0,32}[ -/]{0,4}[@-~]|\u001b\][^\u0007\u001b]{0,256}(?:\u0007|\u001b\\)|[\u0000-\u0008\u000a-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** The first group is kept. A quoted value may be cut off by the end of its line. Lines come from nodes, so each pattern must take linear time. */
const SECRETS: readonly RegExp[] = [
  /(:\/\/[^\s:/@]{0,256}:)[^\s@/]+(?=@)/g,
  /((?:password|passwd|pwd|secret|token|requirepass|masterauth|identified (?:with \w{1,64} )?by)(?:\s{0,8}[=:(]\s{0,8}|\s{1,8}(?=E?['"])))(?:E?'(?:[^'\\]|\\.|'')*'?|"(?:[^"\\]|\\.)*"?|[^\s,;'"]+)/gi,
  /(SCRAM-SHA-256\$)\S+/g,
];

/** What precedes the level in PostgreSQL's lines, with Holdfast's log_line_prefix. */
const POSTGRESQL = String.raw`^\S+ \S+ \S+ \[\d+\] (?:\S+ )?`;
/** The same in the lines of MySQL and MariaDB. */
const MYSQL = String.raw`^[\dTZ:. -]{10,50}`;
/** The same in the lines of Java servers: `TIME LEVEL` or `[TIME][LEVEL]`. */
const JAVA = String.raw`^\[?[\dTZ:.,-]{19,30}(?: |\]\[)`;
/** `TIME [ THREAD ] {QUERY} <Level>` */
const TAGGED = String.raw`^[\d.]{10} [\d:.]{8,15} \[ \d+ \] \{[^}]*\} `;
const LOGFMT = String.raw`^ts=\S+ lvl=`;
/** `PROCESS[PID]: SECONDS |SESSION|TRANSACTION|THREAD| LETTER` */
const LETTERED = String.raw`^[\w.]{1,40}\[\d+\]: [\d.]+ (?:\|\d+){3}\| `;
/** The lines of a stack trace that are not indented. */
const STACK_TRACE = String.raw`^(?:Caused by: |[a-z]+\.[\w.$]{1,200}(?:Exception|Error)\b)`;
const CONTINUATION = new RegExp(String.raw`^\s|${STACK_TRACE}|${POSTGRESQL}(?:DETAIL|HINT|STATEMENT|CONTEXT|QUERY):`);

/** Valkey and Redis mark warnings with `#`, and have no higher level. The supervisor of a local machine writes the line with `holdfast:`. */
const LEVELS: readonly (readonly [LogLevel, RegExp])[] = [
  ['error', new RegExp(String.raw`${POSTGRESQL}(?:ERROR|FATAL|PANIC):|${MYSQL}\[ERROR\]|^holdfast: the program ended`)],
  ['warning', new RegExp(String.raw`${POSTGRESQL}WARNING:|${MYSQL}\[Warning\]|^\d+:[A-Z] \d+ \w+ \d+ [\d:.]+ # `)],
  ['error', new RegExp(String.raw`${JAVA}(?:ERROR|FATAL)|${TAGGED}<(?:Error|Critical|Fatal)>|${LOGFMT}(?:error|fatal|panic)|^Exception in thread |^panic: `)],
  ['warning', new RegExp(String.raw`${JAVA}WARN|${TAGGED}<Warning>|${LOGFMT}warn`)],
  ['error', new RegExp(String.raw`${LETTERED}[EC] |^holdfast: .*[Rr]estore a backup`)],
  ['warning', new RegExp(`${LETTERED}W `)],
];
