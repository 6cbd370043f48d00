import { expect } from '@jest/globals';
import { holdsSoon } from '../support/holds-soon.js';
import type { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

/** Where sessions cannot be ended, the watcher completes a rotation of the application's password after its operation. */
export const rotationEnded = (stack: TestStack, name: string): Promise<void> =>
  holdsSoon(async () => {
    const { logins, busyWith } = await readCluster(stack, name);
    expect(logins?.application?.formerValidUntil ?? busyWith).toBeUndefined();
  }, 180_000);
