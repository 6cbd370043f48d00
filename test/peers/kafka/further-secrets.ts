import { expect } from '@jest/globals';
import { plainLoginsOf } from '../../../engines/src/kafka/plain-logins.js';
import { listenersAt } from '../../../engines/src/kafka/spec/ports.js';
import type { EngineCredentials } from '@holdfast/domain';
import type { FurtherSecrets } from '../internal-passwords.js';

/** The logins on the listeners of brokers and of controllers. */
export const furtherSecrets: FurtherSecrets = async (scene) => {
  const answersTo = (credentials: EngineCredentials): Promise<boolean[]> => {
    const { holdfast, ofNodes } = plainLoginsOf(credentials, undefined);
    const listeners = scene.members.flatMap((node) => (['PEERS', 'CONTROLLER'] as const).map((name) => ({ ...node, port: listenersAt(node.port)[name] })));
    return Promise.all(listeners.flatMap((listener) => [holdfast, ...ofNodes].map((login) => scene.part('internalPasswords').admits(listener, login))));
  };
  const former = scene.credentials;
  expect(await answersTo(former)).not.toContain(false);
  return async () => {
    expect(await answersTo(former)).not.toContain(true);
    expect(await answersTo(scene.credentials)).not.toContain(false);
  };
};
