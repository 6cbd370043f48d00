// Parsers of options: see docs/reference/input.md. Each throws InvalidArgumentError, which commander prints with the option's name.
import { readFileSync } from 'node:fs';
import {
  encodingOf,
  inLocalZone,
  readDuration,
  readNumber,
  readSize,
  readTextFile,
  readTime,
  secretOf,
  SECOND_MS,
  type Reading,
} from '@holdfast/domain/grammar';
import { InvalidArgumentError } from 'commander';

const valueOf = <T>(reading: Reading<T>): T => {
  if (reading.problem !== undefined) throw new InvalidArgumentError(reading.problem);
  return reading.value;
};

/** RFC 3339 in UTC. `2h` is two hours ago, and a time without a zone is local. */
export const pastTime = (text: string): string => valueOf(readTime(text, inLocalZone(Date.now(), 'past')));

/** As `pastTime`, but `2h` is in two hours. */
export const futureTime = (text: string): string => valueOf(readTime(text, inLocalZone(Date.now(), 'future')));

export const millisecondsOf = (text: string): number => valueOf(readDuration(text));

/** A duration above zero. A number without a unit is seconds. */
export const secondsOf = (text: string): number => {
  const ms = valueOf(readDuration(text, SECOND_MS));
  if (ms === 0) throw new InvalidArgumentError('Expected a number of seconds above 0, or a duration such as 5m.');
  return ms / SECOND_MS;
};

export const bytesOf = (text: string): number => valueOf(readSize(text));

export const numberOf = (text: string): number => valueOf(readNumber(text));

/** The text of a user's file; `-` is standard input. The error does not repeat the name, which may be a secret that was passed by mistake. */
export const textIn = (file: string): string => valueOf(readTextFile(bytesIn(file)));

/** As `textIn`, with the file's line ends and byte order mark: they can be data, and count for its digest. */
export const exactTextIn = (file: string): string => {
  const bytes = bytesIn(file);
  valueOf(readTextFile(bytes));
  return new TextDecoder(encodingOf(bytes), { ignoreBOM: true }).decode(bytes);
};

/** Secrets are read from files, since arguments can be seen in the list of processes. */
export const secretIn = (file: string): string => secretOf(textIn(file));

const bytesIn = (file: string): Buffer => {
  try {
    return readFileSync(file === '-' ? 0 : file);
  } catch (error) {
    throw new InvalidArgumentError(`It cannot be read (${(error as NodeJS.ErrnoException).code}).`);
  }
};
