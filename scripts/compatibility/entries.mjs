// An interface is a set of parts (a route's request, its response, a command, …), each with a list of entries:
//   path!  required, or always present     path:type   has this type; in an input: takes any value of it
//   path?  optional                        path=value  an input takes this value, written as JSON
/** @typedef {Record<string, string[]>} Interface */

const ENTRY = /^(?<path>(?:[^!?:={]|\{[^}]*\})*)(?<mark>[!?:=]?)(?<value>.*)$/s;
const isInput = (part) => /^(?:request|command) /.test(part);

/** Returns the entries of which any one keeps the promise of `entry`. */
const substitutesOf = (part, entry) => {
  const { path, mark, value } = ENTRY.exec(entry).groups;
  if (!isInput(part)) return [entry, ...(mark === '?' ? [`${path}!`] : []), ...(mark === ':' && value === 'number' ? [`${path}:integer`] : [])];
  if (mark === '!') return [entry, `${path}?`];
  // Whether the CLI or the API refuses a wrong choice makes no difference to callers.
  if (mark === ':' && ['string', 'choice'].includes(value) && part.startsWith('command ')) return [`${path}:string`, `${path}:choice`];
  if (mark === ':') return [entry, `${path}:any`, ...(value === 'integer' ? [`${path}:number`] : [])];
  if (mark !== '=') return [entry];
  const constant = JSON.parse(value);
  return [entry, `${path}:any`, `${path}:${typeof constant}`, ...(Number.isInteger(constant) ? [`${path}:integer`] : [])];
};

const has = (entries, path) => entries.has(`${path}!`) || entries.has(`${path}?`);
const parentOf = (path) => path.slice(0, Math.max(path.lastIndexOf('.'), 0));

const describeLoss = (part, entry, present) => {
  const { path, mark, value } = ENTRY.exec(entry).groups;
  if (mark === ':') return `${path} is no longer of type ${value}`;
  if (mark === '=') return `${path} no longer takes ${value}`;
  if (!has(present, path)) return `${path} is gone`;
  return `${path} ${isInput(part) ? 'is now required' : 'may now be absent'}`;
};

const breaksOfPart = (part, promised, present) => {
  const lost = [...promised].filter((entry) => !substitutesOf(part, entry).some((other) => present.has(other)));
  const gone = lost.map((entry) => ENTRY.exec(entry).groups).filter(({ path, mark }) => /[!?]/.test(mark) && !has(present, path));
  // What a lost field contained is not reported again.
  const isImplied = (entry) => gone.some(({ path }) => entry.startsWith(path) && /^[.:=[{]/.test(entry.slice(path.length)));
  // Earlier callers do not send a new object, so its fields may be required.
  const isKnownObject = (path) => path === '' || promised.has(`${path}:object`);
  const demanded = [...present]
    .map((entry) => ENTRY.exec(entry).groups)
    .filter(({ path, mark }) => isInput(part) && mark === '!' && !has(promised, path) && isKnownObject(parentOf(path)));
  return [
    ...lost.filter((entry) => !isImplied(entry)).map((entry) => describeLoss(part, entry, present)),
    ...demanded.map(({ path }) => `${path} is new and required`),
  ];
};

/**
 * Returns a sentence for each change that would break a program written against `promised`.
 * @param {Interface} promised
 * @param {Interface} present
 * @returns {string[]}
 */
export const breaksOf = (promised, present) =>
  Object.entries(promised).flatMap(([part, entries]) =>
    present[part] === undefined ? [`${part} is gone`] : breaksOfPart(part, new Set(entries), new Set(present[part])).map((text) => `${part}: ${text}`),
  );

/**
 * Returns the parts and entries of `present` that `known` lacks.
 * @param {Interface} known
 * @param {Interface} present
 * @returns {Interface}
 */
export const additionsTo = (known, present) =>
  Object.fromEntries(
    Object.entries(present)
      .map(([part, entries]) => [part, entries.filter((entry) => known[part]?.includes(entry) !== true)])
      .filter(([part, entries]) => entries.length > 0 || known[part] === undefined),
  );

/**
 * @param {...Interface} interfaces
 * @returns {Interface} all of their parts and entries, sorted
 */
export const merge = (...interfaces) => {
  const parts = [...new Set(interfaces.flatMap(Object.keys))].sort();
  return Object.fromEntries(parts.map((part) => [part, [...new Set(interfaces.flatMap((each) => each[part] ?? []))].sort()]));
};

/**
 * Writes one part a line, so that a diff names the route or command, and each path once.
 * @param {Interface} parts
 * @returns {string}
 */
export const toLines = (parts) =>
  Object.entries(parts)
    .map(([part, entries]) => {
      const paths = Map.groupBy(entries, (entry) => ENTRY.exec(entry).groups.path);
      return `${JSON.stringify([part, ...[...paths].map(([path, own]) => [path, ...own.map((entry) => entry.slice(path.length))])])}\n`;
    })
    .join('');

/**
 * @param {string} text what `toLines` has written
 * @returns {Interface}
 */
export const fromLines = (text) =>
  merge(
    ...(text.match(/.+/g) ?? [])
      .map((line) => JSON.parse(line))
      .map(([part, ...paths]) => ({ [part]: paths.flatMap(([path, ...marks]) => marks.map((mark) => path + mark)) })),
  );
