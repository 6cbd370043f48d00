import { escape } from 'mysql2';
import type { ClientPasswords } from '@holdfast/domain';
import type { Dialect } from './dialect.js';
import { withSession } from './session.js';
import { killConnection, listConnections } from './state.js';

/** An account has up to two passwords. Replicas and other members of a group get them with the log, as hashes. */
export const passwordsOf = (dialect: Dialect): ClientPasswords => {
  const compare: ClientPasswords['compare'] = async (node, account, logins, credentials) => {
    const stored = await withSession(dialect, node, credentials.superuser, (session) => dialect.passwords.storedHashes(session, account));
    const wanted = logins.map((login) => dialect.passwords.hashOf(login, credentials));
    return { hasAll: wanted.every((hash) => stored.includes(hash)), hasOthers: stored.some((hash) => !wanted.includes(hash)) };
  };
  return {
    areReplicated: true,
    compare,
    set: async (node, account, logins, credentials) => {
      const { hasAll, hasOthers } = await compare(node, account, logins, credentials);
      if (hasAll && !hasOthers) return;
      await withSession(dialect, node, credentials.superuser, async (session) => {
        for (const clause of dialect.passwords.clauses(logins, credentials)) await session.query(`ALTER USER ${escape(account)}@'%' ${clause}`);
      });
    },
    endSessions: (node, account, { superuser }) =>
      withSession(dialect, node, superuser, async (session) => {
        for (const { id, user } of await listConnections(session)) if (user === account) await killConnection(session, id);
      }),
  };
};
