import { expect } from '@jest/globals';
import { expectReplaced, internalLogins, whilePoolLogsIn } from '../../support/internal-passwords.js';
import { isOfPeers, type Chapter } from '../chapter.js';
import { NAME } from '../operator.js';

/** Later chapters inspect and restore the backup from before it, and replay the log across it. */
export const PASSWORDS: Chapter = {
  name: 'passwords',
  operations: ['rotate-passwords'],
  isIn: (journey) => !isOfPeers(journey),
  run: async ({ stack, operator }) => {
    const former = await internalLogins(stack, NAME);
    await whilePoolLogsIn(stack, NAME, () => operator.run('rotate-passwords'));
    await expectReplaced(stack, NAME, former);
    expect((await operator.get()).hasFormerPasswords).toBeUndefined();
  },
};
