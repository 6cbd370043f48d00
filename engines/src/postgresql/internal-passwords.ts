import type { InternalPasswords } from '@holdfast/domain';
import { logsIn } from '../kit/logs-in.js';
import { writePassfile } from './passfile.js';
import { clearOtherPoolPassword } from './passwords.js';
import { isInRecovery } from './server.js';
import { isWrongPassword, withSession } from './sql.js';
import { resetPassword } from './users.js';

/** A role has one password, which replication carries. Open connections stay, and libpq reads the passfile for each new one. */
export const POSTGRESQL_INTERNAL_PASSWORDS: InternalPasswords = {
  admits: (node, login) => logsIn(() => withSession(node, login, isInRecovery), isWrongPassword),
  use: async (node, { superuser, replication }) => {
    await withSession(node, superuser, async (session) => {
      if (await isInRecovery(session)) return;
      // One transaction, so that a server that admits the new superuser has both.
      await session.query('begin; set local synchronous_commit = local');
      for (const login of [replication, superuser]) await resetPassword(session, login);
      await session.query('commit');
    });
    await writePassfile(node, replication);
  },
  retirePoolPassword: (primary, password, { superuser }) => withSession(primary, superuser, (session) => clearOtherPoolPassword(session, password)),
};
