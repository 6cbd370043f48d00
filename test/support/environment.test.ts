import { setTimeout as delay } from 'node:timers/promises';
import { beforeEach, expect, it } from '@jest/globals';

const TIMEOUT_MS = 2_000;
const ended: string[] = [];
const outlast = async (what: string) => void ended.push(await delay(TIMEOUT_MS + 50, what));

beforeEach(() => outlast('hook'), TIMEOUT_MS);

it(
  'hooks and tests get more time than their timeout says',
  async () => {
    await outlast('test');
    expect(ended).toEqual(['hook', 'test']);
  },
  TIMEOUT_MS,
);
