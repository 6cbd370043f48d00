// Schemas for the values of a cluster file. Unlike those of http/values.ts they describe every accepted form, since editors check files against them.
import { cleanName, readDuration, readSize, switchOf, type Reading } from '@holdfast/domain/grammar';
import { z } from 'zod';

type Shape = Readonly<Record<string, z.ZodType>>;

export const isRecord = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null && !Array.isArray(value);

export const addFault = (context: z.RefinementCtx, code: string, message: string, ...path: PropertyKey[]): void =>
  context.addIssue({ code: 'custom', message, params: { code }, path });

/** YAML reads a field without a value as null, which could be meant as "none" or as "leave it alone". */
export const filled = (schema: z.ZodType): z.ZodType =>
  z.preprocess((given, context) => {
    if (given === null) addFault(context, 'empty-value', 'It has no value. Give one (an empty list is [], an empty map {}), or remove the field.');
    return given;
  }, schema);

/** An object that reports each unknown field with the known one that is most like it. */
export const fieldsOf = (required: Shape, optional: Shape): z.ZodType<Record<string, unknown>> => {
  const shape = Object.fromEntries([
    ...Object.entries(required).map(([name, schema]) => [name, filled(schema)] as const),
    ...Object.entries(optional).map(([name, schema]) => [name, filled(schema).optional()] as const),
  ]);
  const known = Object.keys(shape);
  const reportUnknown = (given: Record<string, unknown>, context: z.RefinementCtx): void => {
    for (const name of Object.keys(given)
      .filter((key) => !known.includes(key))
      .slice(0, UNKNOWN_MAX)) {
      const meant = mostAlike(name, known);
      addFault(context, 'unknown-field', `There is no such field. ${meant ? `Did you mean ${meant}?` : `Known: ${known.join(', ')}.`}`, name);
    }
  };
  return z
    .looseObject(shape)
    .superRefine(reportUnknown, { when: ({ value }) => isRecord(value) })
    .meta({ additionalProperties: false });
};

const UNKNOWN_MAX = 10;
const NAME_LENGTH_MAX = 40;

/** Names that other routes and tools have for the same thing. */
const SYNONYMS: Readonly<Record<string, string>> = { replicas: 'nodes', instances: 'nodes', protection: 'terminationProtection', maintenancewindow: 'window' };

const squeezed = (name: string): string => name.slice(0, NAME_LENGTH_MAX).toLowerCase().replaceAll(/[-_ ]/g, '');

const mostAlike = (typed: string, known: readonly string[]): string | undefined => {
  const text = squeezed(typed);
  const distanceMax = Math.max(1, Math.floor(text.length / 3));
  const [best] = known
    .filter((name) => Math.abs(name.length - text.length) <= distanceMax)
    .map((name) => ({ name, distance: editDistance(text, squeezed(name)) }))
    .sort((one, other) => one.distance - other.distance);
  if (best !== undefined && best.distance <= distanceMax) return best.name;
  const isPart = (name: string): boolean => Math.min(text.length, name.length) >= 3 && (name.startsWith(text) || text.startsWith(name));
  return known.find((name) => name === SYNONYMS[text]) ?? known.find((name) => isPart(squeezed(name)));
};

/** Counts inserted, deleted, replaced and swapped letters. */
const editDistance = (one: string, other: string): number => {
  const rows = [Array.from({ length: other.length + 1 }, (_, at) => at)];
  const cell = (row: number, column: number): number => rows[row]?.[column] ?? Infinity;
  for (let row = 1; row <= one.length; row += 1) {
    const cells = [row];
    rows.push(cells);
    for (let column = 1; column <= other.length; column += 1) {
      const isSwap = one[row - 1] === other[column - 2] && one[row - 2] === other[column - 1];
      const replaced = cell(row - 1, column - 1) + Number(one[row - 1] !== other[column - 1]);
      cells.push(Math.min(cell(row - 1, column) + 1, cell(row, column - 1) + 1, replaced, isSwap ? cell(row - 2, column - 2) + 1 : Infinity));
    }
  }
  return cell(one.length, other.length);
};

/** Reads any of the forms with a grammar. */
export const readAs = <Form>(forms: z.ZodType<Form>, read: (given: Form) => Reading<unknown>): z.ZodType =>
  forms.transform((given, context) => {
    const { value, problem } = read(given);
    if (problem !== undefined) addFault(context, 'wrong-format', problem);
    return value;
  });

/** JSON Schema has no flag that ignores case. */
const inAnyCase = (words: readonly string[]): RegExp =>
  new RegExp(`^\\s*(?:${words.join('|').replaceAll(/[a-z]/g, (letter) => `[${letter}${letter.toUpperCase()}]`)})\\s*$`);

const textAmong = (words: readonly string[], error: string): z.ZodString =>
  z
    .string({ error })
    .regex(inAnyCase(words), error)
    .meta({ examples: [...words] });

const expected = (words: readonly string[]): string => `Expected ${words.slice(0, -1).join(', ')} or ${words.at(-1)}.`;

export const wordOf = (words: readonly string[]): z.ZodType => textAmong(words, expected(words)).transform(cleanName);

const [ON, OFF] = [
  ['on', 'yes', 'true'],
  ['off', 'no', 'false'],
];

export const onOrOff: z.ZodType = z
  .union([z.boolean(), textAmong([...ON, ...OFF], 'Expected on or off.')], { error: 'Expected on or off.' })
  .transform((given) => (typeof given === 'boolean' ? given : switchOf(given)));

/** One of the words, of which `off` may also be a boolean, as YAML 1.1 reads it. @param on the word that `true` means */
export const wordOrSwitch = (words: readonly string[], on: string): z.ZodType =>
  z.union([z.boolean(), textAmong([...words, ...ON, ...OFF], expected(words))], { error: expected(words) }).transform((given) => {
    const isOn = switchOf(String(given));
    return isOn === undefined ? cleanName(String(given)) : isOn ? on : 'off';
  });

const switchedTo = (isOn: boolean, value: unknown, error: string): z.ZodType =>
  z.union([z.literal(isOn), textAmong(isOn ? ON : OFF, error)]).transform(() => value);

/** An object, or `off`. @param on the object that `on` means, if any */
export const offOr = (object: z.ZodType, error: string, on?: object): z.ZodType =>
  objectOr(object, [switchedTo(false, 'off', error), ...(on ? [switchedTo(true, on, error)] : [])], error);

export const wordOr = (word: string, object: z.ZodType, error: string): z.ZodType => objectOr(object, [textAmong([word], error).transform(cleanName)], error);

/** A union alone would hide which of the object's fields is wrong. */
const objectOr = (object: z.ZodType, others: readonly z.ZodType[], error: string): z.ZodType =>
  z.preprocess(
    (given, context) => {
      if (isRecord(given)) for (const issue of object.safeParse(given).error?.issues ?? []) context.addIssue({ ...issue });
      return given;
    },
    z.union([object, ...others], { error }),
  );

/** A whole number, also in quotes, as templates write it. */
export const wholeNumber = (number: z.ZodType<number, number>): z.ZodType => {
  const error = 'Expected a whole number.';
  const digits = z.string().regex(/^\s*[+-]?\d{1,15}(?:\.0+)?\s*$/, error);
  return z.preprocess(
    (given, context) => {
      const value = digits.safeParse(given).success ? Number(given) : given;
      if (typeof value !== 'number') addFault(context, 'wrong-type', error);
      // A union alone would hide which limit the number breaks.
      else for (const issue of number.safeParse(value).error?.issues ?? []) context.addIssue({ ...issue });
      return value;
    },
    z.union([number, digits], { error }),
  );
};

/** Takes each number of a request's fields as `wholeNumber` does. */
export const wholeNumbers = (shape: Readonly<Record<string, z.ZodType<number, number>>>): Record<string, z.ZodType> =>
  Object.fromEntries(Object.entries(shape).map(([name, number]) => [name, wholeNumber(number).meta({ description: number.description })]));

type Limit = (value: number) => string | undefined;

const quantity = (read: (text: string) => Reading<number>, error: string, limit: Limit): z.ZodType =>
  readAs(z.union([z.int().min(0), z.string(), z.literal(false)], { error }), (given) => {
    const reading = typeof given === 'number' ? { value: given } : switchOf(String(given)) === false ? { value: 0 } : read(String(given));
    const problem = reading.problem ?? limit(reading.value);
    return problem === undefined ? reading : { problem };
  });

/** `off` is 0. @param bareMs the unit of a number without one; if absent, such a number is refused */
export const duration = (limit: Limit, bareMs?: number): z.ZodType =>
  z.preprocess(
    (given) => (typeof given === 'number' && bareMs === undefined ? String(given) : given),
    quantity((text) => readDuration(text, bareMs), 'Expected a duration such as 90s or 2h.', limit),
  );

/** `off` is 0. */
export const size = (limit: Limit): z.ZodType => quantity(readSize, 'Expected a size such as 64MB.', limit);

export const between =
  (least: number, most: number, rule: string): Limit =>
  (value) =>
    value >= least && value <= most ? undefined : rule;

const SECRET_RULE = 'Write { env: NAME } or { file: PATH }.';

/** No message repeats what was given. */
export const secretSource: z.ZodType = z.preprocess(
  (given, context) => {
    if (!isRecord(given)) addFault(context, 'secret-in-file', `A secret must not stand in the file. ${SECRET_RULE}`);
    return given;
  },
  fieldsOf(
    {},
    {
      env: z
        .string()
        .regex(/^[A-Za-z_]\w{0,199}$/, 'Expected the name of an environment variable, not its value.')
        .meta({ description: 'An environment variable of the client.' }),
      file: z
        .string()
        .regex(/^[^\r\n]{1,1000}$/, 'Expected the path of a file, not its content.')
        .meta({ description: 'A file on the client’s computer.' }),
    },
  )
    .refine((source) => Object.keys(source).length === 1, SECRET_RULE)
    .meta({ id: 'SecretSource', description: 'Where the client reads a secret. A comparison never gets its value.' }),
);

/** A list in which no two entries have the same value of a field, in any case. */
export const distinctList = (entry: z.ZodType, field: string, what: string, lengthMax: number): z.ZodType => {
  const reportTwice = (entries: readonly unknown[], context: z.RefinementCtx): void => {
    const seen = new Set<string>();
    for (const [at, each] of entries.entries()) {
      const name = isRecord(each) ? each[field] : undefined;
      if (typeof name !== 'string') continue;
      if (seen.has(name.toLowerCase())) addFault(context, 'duplicate', `The ${what} ${name} is listed twice. Merge the two entries.`, at, field);
      seen.add(name.toLowerCase());
    }
  };
  // The length is checked first: a huge list would get an error for each entry.
  return z.preprocess(
    (given, context) => {
      const length = Array.isArray(given) ? given.length : 0;
      if (length > lengthMax) addFault(context, 'too-big', `It has ${length} entries, and at most ${lengthMax} are allowed.`);
      return given;
    },
    z
      .array(filled(entry))
      .max(lengthMax)
      .superRefine(reportTwice, { when: ({ value }) => Array.isArray(value) }),
  );
};
