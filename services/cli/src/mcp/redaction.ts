// The API shows a failed command and the end of a server's log to whoever may read operations, and repeats them in messages, alerts and the audit.
// They can contain statements and rows, so an agent gets neither.

const WITHHELD = '[output withheld]';

/** The message of CommandFailed: machine, program, arguments, exit code, output. */
const FAILED_COMMAND = /\b(On [\w.-]+: \S+) (?:[^]*? )?(ended with (?:-?\d+|timeout|cancelled)\.)[^]*/;
/** Errors of engines append the log to their first line. */
const FURTHER_LINES = /\s*\n\s*\S[^]*/;
const URL_PASSWORD = /(:\/\/[^\s:/@]*):[^\s/]+@/g;

/** Returns a copy without commands' arguments and output, log lines, and passwords in URLs. */
export const redacted = (result: object): object => copyOf(result, true) as object;

export const hasUrlWithPassword = (text: string): boolean => text.search(URL_PASSWORD) !== -1;

const copyOf = (value: unknown, mayQuoteOutput: boolean): unknown => {
  if (typeof value === 'string') return (mayQuoteOutput ? withoutOutput(value) : value).replace(URL_PASSWORD, '$1:***@');
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => copyOf(each, mayQuoteOutput));
  // The `command` of an alert is its remedy, and stays.
  const isStepProblem = 'code' in value && 'message' in value;
  const fields = Object.entries(value).filter(([key]) => key !== 'outputTail' && !(isStepProblem && key === 'command'));
  // A document holds only what users have set, and must compare as unchanged.
  return Object.fromEntries(fields.map(([key, each]) => [key, copyOf(each, mayQuoteOutput && key !== 'document')]));
};

const withoutOutput = (text: string): string => text.replace(FAILED_COMMAND, `$1 $2 ${WITHHELD}`).replace(FURTHER_LINES, ` ${WITHHELD}`);
