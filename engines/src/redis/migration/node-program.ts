import { readScript } from '@holdfast/infra/scripts';

const PROGRAM = readScript(import.meta.url, 'scripts/node-program.pl');

/** The program's exit code when repeating the call does not help. */
export const EXIT_REFUSED = 71;

export type Word = string | number | Buffer;
export type Setting = readonly [name: string, ...words: Word[]];

const hexOf = (word: Word): string => (typeof word === 'object' ? word : Buffer.from(String(word))).toString('hex');

/** Returns the program with its settings, which hold passwords. */
export const renderProgram = (settings: readonly Setting[]): string =>
  `${PROGRAM}${settings.map(([name, ...words]) => `${[name, ...words.map(hexOf)].join(' ')}\n`).join('')}`;
