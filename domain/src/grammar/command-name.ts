/*
 * Messages are written and stored with the command of a checkout, `./holdfast`. Where they leave Holdfast, that is replaced by what the reader types.
 */

/** Not the end of a longer path, nor the beginning of a file's name such as `./holdfast.env`. */
const COMMAND = /(?<![\w./-])\.\/holdfast(?![\w/-]|\.\w)/g;

/** The fields in which Holdfast's own sentences suggest commands. */
const OWN_TEXT = new Set([
  ...['advice', 'command', 'dangers', 'detail', 'found', 'how', 'next', 'notice', 'notices', 'warnings', 'why'],
  ...['dataAtRisk', 'downtime', 'undo', 'stillBilled', 'removes', 'summary', 'notes', 'evidence', 'problem', 'checkProblem', 'fix', 'remedy', 'howToEnable'],
]);
/** The fields that hold stored facts, or what users gave, under keys of any name. */
const GIVEN = new Set(['data', 'input', 'labels', 'meta', 'parameters', 'settings']);

/** Writes the commands that a text suggests with another name. */
export const withCommandName = (name: string, text: string): string => text.replace(COMMAND, () => name);

/** Like `withCommandName` for Holdfast's own sentences in a document. Users' data stays as it is, and so does every object without such a sentence. */
export const withCommandNameIn = <T>(name: string, document: T): T => {
  const rename = (value: unknown, key: string, parent: string): unknown => {
    // Other messages are lines of servers' logs.
    if (typeof value === 'string') return OWN_TEXT.has(key) || (key === 'message' && parent === 'problem') ? withCommandName(name, value) : value;
    if (typeof value !== 'object' || value === null || GIVEN.has(key)) return value;
    const isList = Array.isArray(value);
    const before = Object.entries(value);
    const after = before.map(([field, each]) => [field, isList ? rename(each, key, parent) : rename(each, field, key)] as const);
    if (after.every(([, each], index) => Object.is(each, before[index]?.[1]))) return value;
    return isList ? after.map(([, each]) => each) : Object.fromEntries(after);
  };
  return rename(document, '', '') as T;
};
