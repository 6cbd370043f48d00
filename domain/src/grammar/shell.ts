/** Joins words into a command line for a POSIX shell, which reads each of them literally. */
export const quoteForShell = (words: readonly string[]): string => words.map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(' ');
