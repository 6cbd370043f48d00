import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { InvalidArgumentError, Option } from 'commander';
import type { CliContext } from '../context.js';
import { CliFailure, EXIT } from '../problem.js';

const ATTEMPTS = 3;
const RETRY_MS = 1_000;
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

/** The API has taken a connection and not answered. Its code is that of an API that cannot be reached, which programs may rely on. */
export const unanswered = (apiUrl: string, why: string, isChange: boolean): CliFailure => {
  const problem = { title: 'The API did not answer', code: 'api-unreachable', detail: `The API at ${apiUrl} gave no result: ${why}.` };
  if (!isChange) return new CliFailure(EXIT.unreachable, problem, 'It may be busy. Look: ./holdfast status   ./holdfast logs api');
  const detail = `${problem.detail} The change may have been made.`;
  return new CliFailure(EXIT.unreachable, { ...problem, detail, outcome: 'unknown' }, 'Check that before you repeat it. Look: ./holdfast status');
};

export const idempotencyKeyOption = (): Option =>
  new Option('--idempotency-key <key>', 'a repeat of the command with the same key finds the operation, and starts no second one').argParser((key) => {
    if (!/^[!-~]{1,255}$/.test(key)) throw new InvalidArgumentError('It is 1 to 255 visible ASCII characters.');
    return key;
  });

/** The event store may have committed what it did not confirm, and a proxy may give up on an API that goes on. */
const isInDoubt = ({ problem }: CliFailure): boolean =>
  problem['outcome'] === 'unknown' || problem.code === 'event-store-unavailable' || problem.status === 502 || problem.status === 504;

/** Sends a request that the API recognises by its key, and sends it again while its outcome is unknown. Throws CliFailure. */
export const untilAnswered = async <T>(send: (key: string) => Promise<T>, key: string = randomUUID()): Promise<T> => {
  let doubt: CliFailure | undefined;
  for (let attempt = 1; attempt <= ATTEMPTS; attempt += 1) {
    if (attempt > 1) await delay(RETRY_MS);
    try {
      return await send(key);
    } catch (failure) {
      if (!(failure instanceof CliFailure) || failure.exitCode !== EXIT.unreachable) throw failure;
      // An API that cannot be reached now may have accepted an earlier attempt.
      if (isInDoubt(failure)) doubt = failure;
      else if (doubt === undefined) throw failure;
    }
  }
  const { problem, message } = doubt as CliFailure;
  const detail = `${message.replace(/ The change may have been made\.$/, '')} The request may have been accepted.`;
  const next = `Look: ./holdfast operations list   Or repeat the command with --idempotency-key ${key} and it runs at most once.`;
  throw new CliFailure(EXIT.unreachable, { ...problem, detail, outcome: 'unknown', idempotencyKey: key }, next);
};
