import {
  CloudRefused,
  CloudUnavailable,
  CommandFailed,
  commandLineOf,
  ControlPlaneSuperseded,
  DuplicateFact,
  EventStoreUnavailable,
  MachineExists,
  MachineGone,
  MachineUnreachable,
  PortTaken,
  RepositoryFailed,
  RowsRefused,
  SecretNotFound,
  SoftwareNotAvailable,
  StaleFencingToken,
  VersionConflict,
  type Refusal,
} from '@holdfast/domain';
import type { FailureDetail } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ApplicationFailure } from '@temporalio/common';

/** A refusal by the domain. `toApplicationFailure` makes it non-retryable. */
export class Refused extends Error {
  override readonly name = 'Refused';
  readonly code: string;

  constructor({ code, detail }: Pick<Refusal, 'code' | 'detail'>) {
    super(detail);
    this.code = code;
  }
}

/** A precondition of a step is not met. The activity is retried unless `final` is set. */
export class ConditionNotMet extends Error {
  override readonly name = 'ConditionNotMet';
  constructor(
    readonly code: string,
    message: string,
    readonly node: string | undefined,
    /** True when trying again cannot help, or would harm clients. */
    readonly final: boolean,
  ) {
    super(message);
  }
}

interface Verdict {
  /** A stable code that users can look up. */
  readonly code: string;
  /** True: trying again cannot help. Else it is tried until the step's deadline. */
  readonly final: boolean;
  readonly detail?: FailureDetail;
}

/** An engine driver's error, with the node's name and the tail of its log. */
interface EngineError extends Error {
  readonly nodeName: string;
  readonly logTail: readonly string[];
}

/**
 * Converts an activity's error to a Temporal failure with code, message, node and output tail. Every error passes through here.
 *
 * Non-retryable: refusals by the domain or a server, a full disk (retries would only fill logs), unavailable software, and a machine that
 * no longer exists. Other errors may be temporary: a machine, a server or the store can come back, and a port can be released.
 */
export const toApplicationFailure = (error: unknown, nodeId?: string): ApplicationFailure => {
  if (error instanceof ApplicationFailure) return error;
  const { code, final, detail } = verdictOf(error);
  // The ENOSPC message of Node.js names a temporary file, which does not help the user.
  const said = presentable(error instanceof Error ? error.message : String(error)).replace(/^ENOSPC: no space left on device, .*/, NO_SPACE);
  // The cause comes first: the command that met it may be long.
  const message = code === 'disk-full' && error instanceof CommandFailed ? `${NO_SPACE} ${said}` : said;
  // An activity may be about several nodes, and the message names the one that has the problem.
  const node = /\bcl-[0-9a-f]+-n\d+\b/.exec(message)?.[0] ?? nodeId;
  const located = { ...(node === undefined ? {} : { node }), ...detail };
  return ApplicationFailure.create({
    message,
    type: code,
    nonRetryable: final,
    details: Object.keys(located).length === 0 ? [] : [located],
    ...(error instanceof Error ? { cause: causeOf(error) } : {}),
  });
};

const verdictOf = (error: unknown): Verdict => {
  // Checked first: a full disk in the event store is not a node's fault, and is retried until it is fixed.
  if (error instanceof EventStoreUnavailable) return { code: 'event-store-unavailable', final: false };
  if (error instanceof VersionConflict) return { code: 'cluster-in-motion', final: false };
  if (error instanceof DuplicateFact) return { code: 'duplicate-fact', final: true };
  if (error instanceof Refused || error instanceof CloudRefused || error instanceof RowsRefused) return { code: error.code, final: true };
  if (error instanceof CloudUnavailable) return { code: 'cloud-unavailable', final: false };
  if (error instanceof ConditionNotMet) return { code: error.code, final: error.final, ...(error.node === undefined ? {} : { detail: { node: error.node } }) };
  if (error instanceof RepositoryFailed) return { code: error.code, final: error.code !== 'repository-unreachable' };
  if (isDiskFull(error)) return { code: 'disk-full', final: true, detail: detailOf(error) };
  if (error instanceof CommandFailed) return { code: 'command-failed', final: false, detail: detailOf(error) };
  if (error instanceof SoftwareNotAvailable) return { code: 'software-not-available', final: true };
  if (error instanceof MachineExists) return { code: 'machine-exists', final: true, detail: { node: error.machineId } };
  if (error instanceof PortTaken) return { code: 'port-taken', final: false };
  if (error instanceof MachineUnreachable) return { code: error.code, final: error instanceof MachineGone, ...(error.command === undefined ? {} : { detail: { command: presentable(error.command) } }) };
  // Without `highestToken`, so that the operation does not try a higher one.
  if (error instanceof ControlPlaneSuperseded) return { code: error.code, final: true, detail: { node: error.machineId } };
  if (error instanceof StaleFencingToken) return { code: error.code, final: true, detail: { node: error.machineId, highestToken: error.highestToken } };
  if (error instanceof SecretNotFound) return { code: 'secret-not-found', final: false };
  const code = codeOfName(error);
  return { code, final: REFUSED_BY_ADAPTERS.includes(code), detail: detailOf(error) };
};

/** Adapter errors that retries cannot fix. */
const REFUSED_BY_ADAPTERS: readonly string[] = [
  'parameter-refused', 'pool-port-taken', 'cannot-inspect', 'backup-refused', 'backup-damaged', 'no-room-for-backup', 'migration-refused',
  'package-key-refused', 'extension-refused', 'upgrade-refused',
];

/** Adapters name their errors after the condition, in two words or more, such as `ServerDidNotStart`; `TypeError` is no condition. */
const CONDITION_NAME = /^(?:[A-Z][a-z]*){2,}(?<!Error)$/;

/** `ServerDidNotStart` → `server-did-not-start`. Activities cannot import adapters, so the code is derived from the error's name. */
const codeOfName = (error: unknown): string => {
  const name = error instanceof Error ? error.name : '';
  return CONDITION_NAME.test(name) ? name.replace(/(?<=.)(?=[A-Z])/g, '-').toLowerCase() : 'unexpected-error';
};

const isEngineError = (error: unknown): error is EngineError => error instanceof Error && 'nodeName' in error && typeof error.nodeName === 'string' && 'logTail' in error && Array.isArray(error.logTail);

const detailOf = (error: unknown): FailureDetail => {
  if (error instanceof CommandFailed) {
    return { node: error.machineId, command: presentable(commandLineOf(error.argv)), ...tail(error.outputTail) };
  }
  return isEngineError(error) ? { node: error.nodeName, ...tail(error.logTail.join('\n')) } : {};
};

const tail = (output: string): FailureDetail => (output === '' ? {} : { outputTail: presentable(output) });

const NO_SPACE = 'No space is left on the disk.';

/** The C library's message for ENOSPC, and the message of apt's free space check. */
const DISK_FULL_TEXTS = ['No space left on device', "You don't have enough free space in "];
/** The system's, and PostgreSQL's (53100). */
const DISK_FULL_CODES: readonly unknown[] = ['ENOSPC', '53100'];

const isDiskFull = (error: unknown): boolean => {
  if (!(error instanceof Error)) return false;
  const texts = [error.message, error instanceof CommandFailed ? error.outputTail : '', isEngineError(error) ? error.logTail.join('\n') : ''];
  return ('code' in error && DISK_FULL_CODES.includes(error.code)) || texts.some((text) => DISK_FULL_TEXTS.some((told) => text.includes(told))) || isDiskFull(error.cause);
};

/** Keeps only the error's name and stack. Its message may contain secrets; the failure carries a sanitized copy. */
const causeOf = (error: Error): Error => {
  const cause = new Error(error.name);
  cause.name = error.name;
  cause.stack = `${error.name}\n${(error.stack ?? '').split('\n').filter((line) => line.trimStart().startsWith('at ')).join('\n')}`;
  return cause;
};

/** For work whose failure must not stop the step: returns why it failed, or undefined. Throws when this attempt was overtaken or cancelled. */
export const problemOf = async (work: () => Promise<unknown>): Promise<string | undefined> => {
  try {
    await work();
    return undefined;
  } catch (error) {
    if (error instanceof StaleFencingToken || Context.current().cancellationSignal.aborted) throw error;
    return toApplicationFailure(error).message;
  }
};

/** Only the end of an output is shown, since the error is usually there. */
const TAIL_CHARACTERS_MAX = 4_000;
const HIDDEN = '***';

/** Patterns of passwords in server and client output: connection URLs, key=value pairs, SQL, and stored verifiers. */
const SECRETS: readonly (readonly [RegExp, string])[] = [
  [/(\b[a-z][a-z0-9+.-]*:\/\/[^\s:/@]*):[^\s@/]+@/gi, `$1:${HIDDEN}@`],
  [/(password|passwd|pwd|secret|token)(\s*[=:]\s*|\s+(?=['"]))('(?:[^'\\]|\\.|'')*'|"(?:[^"\\]|\\.)*"|[^\s,;'"]+)/gi, `$1$2${HIDDEN}`],
  [/SCRAM-SHA-256\$\S+/g, HIDDEN],
  // MySQL and MariaDB quote the value of a key, which is users' data.
  [/(Duplicate entry )'.*?(?:'(?= for key ')|$)/gm, `$1${HIDDEN}`],
];

/** Control characters and escape sequences, which are unsafe in terminals and web pages. Newlines and tabs are kept. */
// eslint-disable-next-line no-control-regex -- they are what is looked for
const CONTROL = /\u001b\[[0-9;?]*[ -/]*[@-~]|[\u0000-\u0008\u000b-\u001f\u007f-\u009f]/g;

/**
 * Lines of servers' logs that repeat what clients sent, with its values. PostgreSQL begins all but an entry's first line with a tab, and the
 * first may be missing at the beginning of a text.
 */
const STATEMENTS: readonly RegExp[] = [
  /^\t/,
  /\b(?:DETAIL|STATEMENT|CONTEXT|QUERY): /,
  /\bLOG: +(?:statement|duration|execute|parse|bind|fastpath)\b/,
  // MySQL, MariaDB; Valkey and Redis after a crash.
  /\bStatement: /,
  /\bargv\[\d+\]: /,
];
/** A query that MySQL or MariaDB was busy with when it crashed. */
const CRASHED_QUERY = /^Query \((?:0x)?[0-9a-f]+\): [^]*?(?=^Connection ID|(?![^]))/gim;

/** A PostgreSQL log entry with Holdfast's log_line_prefix. For a client session, `user@database` follows the process id. */
const POSTGRESQL_ENTRY = /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ \S+ \[\d+\] (.*)/;
/** Server messages and fatal errors, which are safe to show. Other errors may quote client data. */
const POSTGRESQL_OWN = /^(?:(?:LOG|HINT)|(?:\S+@\S+ )?(?:FATAL|PANIC)): /;

const isOfClients = (line: string): boolean => {
  const entry = POSTGRESQL_ENTRY.exec(line)?.[1];
  return STATEMENTS.some((pattern) => pattern.test(line)) || (entry !== undefined && !POSTGRESQL_OWN.test(entry));
};

/**
 * Sanitizes server or command output for facts, histories and logs. Secrets are passed by standard input and files, so they
 * should not appear in output. This is a second safeguard, and it may hide too much.
 */
export const presentable = (text: string): string =>
  // PostgreSQL refuses facts with half of a surrogate pair.
  sanitized(text).slice(-TAIL_CHARACTERS_MAX).replace(/^[\udc00-\udfff]/, '');

const sanitized = (text: string): string => {
  const lines = text.replace(CONTROL, '').replace(CRASHED_QUERY, '').split('\n');
  const clean = lines.filter((line) => !isOfClients(line)).join('\n');
  return SECRETS.reduce((rest, [pattern, replacement]) => rest.replace(pattern, replacement), clean);
};

const NOTICE_CHARACTERS_MAX = 4_000;
const OMISSION = ' … ';

/**
 * As `presentable`, for a notice. That is usually one line, which begins with what happened and ends with what to do. So a long one loses
 * its middle, and one that quotes a statement keeps the words before it: a name that a database user chose must not erase the warning.
 */
export const presentableNotice = (notice: string): string => {
  const beforeStatement = (line: string): string => {
    const at = Math.min(...STATEMENTS.map((pattern) => pattern.exec(line)?.index ?? Infinity));
    return at > 0 && at < Infinity ? `${line.slice(0, at)}${HIDDEN}` : line;
  };
  const shown = sanitized(notice.replace(CONTROL, '').split('\n').map(beforeStatement).join('\n'));
  const half = Math.floor((NOTICE_CHARACTERS_MAX - OMISSION.length) / 2);
  const short = shown.length > NOTICE_CHARACTERS_MAX ? `${shown.slice(0, half)}${OMISSION}${shown.slice(-half)}` : shown;
  return short.replace(/\p{Surrogate}/gu, '');
};
