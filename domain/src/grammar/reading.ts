/** What a grammar made of a text: the clean value, or sentences with the cause and the fix. No grammar throws. */
export type Reading<T> = { readonly value: T; readonly problem?: undefined } | Unreadable;

export interface Unreadable {
  readonly value?: undefined;
  readonly problem: string;
}

/** The longest time, duration or size. The limit also bounds the work of their regular expressions. */
export const VALUE_LENGTH_MAX = 100;

/** The longest URL or host. */
export const URL_LENGTH_MAX = 2_000;

/** Converts a value that was read, and passes a problem on. */
export const mapReading = <T, R>(reading: Reading<T>, convert: (value: T) => R): Reading<R> =>
  reading.problem === undefined ? { value: convert(reading.value) } : reading;

/** Without the quotes that a value has in JSON, SQL or an `.env` file, and without spaces around them. */
export const unquoted = (text: string): string => text.trim().replace(/^(["'])(.*)\1$/, '$2');

/** Lower case with single spaces. Returns an empty text, which no grammar accepts, if the value is too long. */
export const wordsOf = (text: string): string => {
  const trimmed = text.trim();
  return trimmed.length > VALUE_LENGTH_MAX ? '' : trimmed.replaceAll(/\s+/g, ' ').toLowerCase();
};
