import { setTimeout as sleep } from 'node:timers/promises';
import type { EngineMessage } from '@holdfast/domain';

interface Position {
  readonly offset: number;
}

const LOOKS = 10;
const LOOK_MS = 100;

/**
 * A replica reconnects after each refusal of its relay, and its link is up until the next. Returns that refusal if the replica is behind, and gets no
 * further.
 */
export const lastingRefusal = async (
  messages: readonly Pick<EngineMessage, 'level' | 'text'>[],
  { writing, reading }: Readonly<Record<'writing' | 'reading', Position>>,
  readAgain: () => Promise<Position>,
): Promise<string | undefined> => {
  const last = messages.findLast(({ level }) => level !== 'info');
  if (last?.level !== 'error' || reading.offset >= writing.offset) return undefined;
  for (let look = 0; look < LOOKS; look += 1) {
    await sleep(LOOK_MS);
    if ((await readAgain()).offset !== reading.offset) return undefined;
  }
  return last.text;
};

/** Returns the relay's reason for a link that is down. Between two refusals, its last message only announces the next attempt. */
export const whyDown: typeof lastingRefusal = async (messages, positions, readAgain) => {
  const last = messages.at(-1);
  return last !== undefined && last.level !== 'info' ? last.text : lastingRefusal(messages, positions, readAgain);
};
