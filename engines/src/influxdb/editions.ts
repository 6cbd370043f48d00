import type { ClientPasswords, EngineNode } from '@holdfast/domain';
import { isAmong, usersOf } from './accounts.js';
import type { Edition } from './edition.js';
import { admits } from './session.js';
import { VERSION_1 } from './v1/index.js';
import { VERSION_2 } from './v2/index.js';

export const editionOf = ({ engineVersion }: EngineNode): Edition => (engineVersion === '1' ? VERSION_1 : VERSION_2);

export const PASSWORDS: ClientPasswords = {
  areReplicated: false,
  set: (node, ...rest) => editionOf(node).setLogins(node, ...rest),

  async compare(node, account, logins, credentials) {
    const hasAll = (await Promise.all(logins.map((login) => admits(node, login)))).every(Boolean);
    const existing = await editionOf(node).listLogins(node, credentials);
    return { hasAll, hasOthers: usersOf(account).some((user) => existing.includes(user) && !isAmong(logins, user)) };
  },

  // Queries and writes carry their password. A sign-in to version 2 cannot be ended, and expires within an hour.
  endSessions: () => Promise.resolve(),
};
