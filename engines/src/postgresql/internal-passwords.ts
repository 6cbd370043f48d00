import { CHECK_ACCOUNT, type InternalPasswords } from '@holdfast/domain';
import { logsIn } from '../kit/logs-in.js';
import { LAYOUT } from './layout.js';
import { writePassfile } from './passfile.js';
import { clearOtherPoolPassword } from './passwords.js';
import { isInRecovery } from './server.js';
import { isWrongPassword, withSession } from './sql.js';
import { resetPassword, storedVerifier } from './users.js';

const SECURED_CHECK = new RegExp(`^host \\S+ "${CHECK_ACCOUNT}" \\S+ scram-sha-256$`, 'm');

/** A role has one password, which replication carries. Open connections stay, and libpq reads the passfile for each new one. */
export const POSTGRESQL_INTERNAL_PASSWORDS: InternalPasswords = {
  admits: (node, login) => logsIn(() => withSession(node, login, isInRecovery), isWrongPassword),
  use: async (node, { superuser, replication, checkPassword, isCheckOpen }) => {
    await withSession(node, superuser, async (session) => {
      if (await isInRecovery(session)) return;
      // One transaction, so that a server that admits the new superuser has all.
      await session.query('begin; set local synchronous_commit = local');
      for (const login of [replication, superuser]) await resetPassword(session, login);
      const hasCheck = checkPassword !== undefined && isCheckOpen !== true && (await storedVerifier(session, CHECK_ACCOUNT)) !== undefined;
      if (hasCheck) await resetPassword(session, { user: CHECK_ACCOUNT, password: checkPassword });
      await session.query('commit');
    });
    await writePassfile(node, replication);
  },
  isCheckOpen: async ({ machine }) => !SECURED_CHECK.test(await machine.readFile(LAYOUT.hba)),
  retirePoolPassword: (primary, password, { superuser }) => withSession(primary, superuser, (session) => clearOtherPoolPassword(session, password)),
};
