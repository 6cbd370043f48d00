import { expect } from '@jest/globals';
import { traitsOf } from '@holdfast/engines/specs';
import { expectReplaced, internalLogins, whilePoolLogsIn } from '../../support/internal-passwords.js';
import { notePeerPasswords } from '../../support/peer-passwords.js';
import { downtimeOf, isOfPeers, type Chapter } from '../chapter.js';
import { NAME } from '../operator.js';

/** Later chapters inspect and restore the backup from before it, and replay the log across it. */
export const PASSWORDS: Chapter = {
  name: 'passwords',
  operations: ['rotate-passwords'],
  isIn: ({ engine, mode }) => traitsOf(engine).peers?.modes[mode]?.whyPasswordsStay === undefined,
  run: async ({ journey, stack, operator }) => {
    if (isOfPeers(journey)) {
      const expectPeersReplaced = await notePeerPasswords(stack, NAME);
      await operator.run('rotate-passwords', downtimeOf(journey));
      await expectPeersReplaced();
    } else {
      const former = await internalLogins(stack, NAME);
      await whilePoolLogsIn(stack, NAME, () => operator.run('rotate-passwords'));
      await expectReplaced(stack, NAME, former);
    }
    expect((await operator.get()).hasFormerPasswords).toBeUndefined();
  },
};
