import type { UpgradeJob, UpgradeSide } from '@holdfast/domain';
import { onNodes, opposite } from '../../kit/upgrade-sides.js';
import { alignDefaultUser, hasDefaultUser } from '../application-user.js';
import { type Session, withSession } from '../session.js';
import { furtherUsers, nameIn, wordsIn } from '../users.js';

const listOn = async (session: Session): Promise<string[]> => (await session.ask('ACL', 'LIST')) as string[];

/** Gives the other side the users of `from`, which replication does not carry. Holdfast's own logins keep the rights of their version. */
export const carryUsers = async (job: UpgradeJob, from: UpgradeSide): Promise<void> => {
  const { credentials } = job;
  const furtherIn = (lines: readonly string[]): string[] => furtherUsers(lines.join('\n'), credentials).split('\n').slice(0, -1);
  const all = await withSession(job[from].primary, credentials.superuser, listOn);
  const further = furtherIn(all);
  const managed = all.filter((line) => [credentials.application.user, credentials.administrator?.username].includes(nameIn(line)));
  await onNodes(job, job[opposite(from)], (node) =>
    withSession(node, credentials.superuser, async (session) => {
      for (const line of further) await session.ask('ACL', 'SETUSER', nameIn(line), 'reset', ...wordsIn(line).slice(2));
      for (const line of managed) await session.ask('ACL', 'SETUSER', nameIn(line), 'resetpass', ...wordsIn(line).filter((word) => word.startsWith('#')));
      for (const name of furtherIn(await listOn(session)).map(nameIn)) if (!further.map(nameIn).includes(name)) await session.ask('ACL', 'DELUSER', name);
      await alignDefaultUser(node, session, credentials, hasDefaultUser(all));
      await session.ask('ACL', 'SAVE');
    }),
  );
};
