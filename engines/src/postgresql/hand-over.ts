import { poolUserOf, type EngineHandOver } from '@holdfast/domain';
import { acceptedOf, removeOwnTools } from '../kit/hand-over.js';
import { stopArchiving } from './archiving.js';
import { writePassfile } from './passfile.js';
import { clearOtherPoolPassword } from './passwords.js';
import { isInRecovery } from './server.js';
import { reloadConfiguration } from './settings.js';
import { isWrongPassword, resetOwnedSettings, withSession } from './sql.js';
import { SUMMARIZER_GUARD } from './summarizer-guard.js';
import { resetPassword } from './users.js';

export const POSTGRESQL_HAND_OVER: EngineHandOver = {
  setPoolPassword: (primary, password, { superuser }) =>
    withSession(primary, superuser, async (session) => {
      await session.query('set synchronous_commit = local');
      await resetPassword(session, { user: poolUserOf(password), password });
      await clearOtherPoolPassword(session, password);
    }),
  apply: async (node, ours, theirs) => {
    // First: a replica that has lost its connection gets the new passwords only with this one.
    await writePassfile(node, theirs.replication);
    const accepted = await acceptedOf(ours, theirs, (login) => withSession(node, login, isInRecovery), isWrongPassword);
    await stopArchiving(node, accepted);
    await withSession(node, accepted.superuser, async (session) => {
      // Without its guard, a stuck summarizer would fill the disk.
      await resetOwnedSettings(session, ['summarize_wal']);
      await reloadConfiguration(session);
      if (await isInRecovery(session)) return;
      await session.query('set synchronous_commit = local');
      for (const login of [theirs.replication, theirs.superuser]) await resetPassword(session, login);
    });
    await node.machine.removeService(SUMMARIZER_GUARD);
    await removeOwnTools(node);
  },
};
