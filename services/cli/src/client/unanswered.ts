import type { HoldfastError } from '@holdfast/client';
import { InvalidArgumentError, Option } from 'commander';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';

const NOTE_AGAIN_MS = 30_000;

/** What to tell the user when a request has taken `afterMs`. */
export interface WaitNote {
  readonly text: string;
  readonly afterMs: number;
}

/** Says the note if the work is slow, and then every half minute that it goes on. */
export const withNote = async <T>(context: Pick<CliContext, 'say'>, { text, afterMs }: WaitNote, work: Promise<T>): Promise<T> => {
  const began = performance.now();
  const first = setTimeout(() => context.say(text), afterMs);
  const later = setInterval(() => context.say(`Still waiting after ${Math.round((performance.now() - began) / 1000)} s …`), NOTE_AGAIN_MS);
  try {
    return await work;
  } finally {
    clearTimeout(first);
    clearInterval(later);
  }
};

export const idempotencyKeyOption = (): Option =>
  new Option('--idempotency-key <key>', 'repeating a command with the same key returns the first result and changes nothing').argParser((key) => {
    if (!/^[!-~]{1,255}$/.test(key)) throw new InvalidArgumentError('Expected 1 to 255 visible ASCII characters.');
    return key;
  });

/** Says how to find out whether a change was made. */
export const unknownOutcome = ({ problem, message, idempotencyKey: key }: HoldfastError, isOperation: boolean): CliFailure => {
  const detail = isOperation ? message.replace('The change may have been made.', 'The request may have been accepted.') : message;
  const repeat = `repeat the command with --idempotency-key ${key}`;
  const next = isOperation
    ? `Check: ./holdfast operations list   Or ${repeat} and it runs at most once.`
    : `Check: ./holdfast audit   Or ${repeat} within an hour.`;
  return new CliFailure(EXIT.unreachable, { ...problem, detail }, next);
};
