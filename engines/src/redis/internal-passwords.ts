import { passwordsOf, type EngineCredentials, type EngineNode, type InternalPasswords } from '@holdfast/domain';
import { logsIn } from '../kit/logs-in.js';
import { quoteWord } from './configuration.js';
import { LAYOUT } from './layout.js';
import { isWrongPassword, withSession } from './session.js';
import { hashOf, saveUsers } from './users.js';

/** Each server has its own users, and a user can have several passwords. A replica keeps its connection when `masterauth` changes. */
export const REDIS_INTERNAL_PASSWORDS: InternalPasswords = {
  admits: (node, login) => logsIn(() => withSession(node, login, (session) => session.ask('ACL', 'WHOAMI')), isWrongPassword),
  accept: (node, credentials) =>
    withSession(node, credentials.superuser, async (session) => {
      const { superuser, replication } = credentials;
      const replicas = ((await session.ask('ACL', 'USERS')) as string[]).filter((user) => user.startsWith(replication.user));
      for (const login of [...replicas.map((user) => ({ ...replication, user })), superuser]) {
        await session.ask('ACL', 'SETUSER', login.user, 'resetpass', ...passwordsOf(login).map(hashOf));
      }
      await saveUsers(node, session, credentials);
    }),
  use: (node, credentials) => useUpstreamPassword(node, credentials),
};

export const useUpstreamPassword = async (node: EngineNode, { superuser, replication }: EngineCredentials): Promise<void> => {
  await saveUpstreamPassword(node, replication.password);
  await withSession(node, superuser, (session) => session.ask('CONFIG', 'SET', 'masterauth', replication.password));
};

/** For the server's next start. */
export const saveUpstreamPassword = async ({ machine }: EngineNode, password: string): Promise<void> => {
  const config = (await machine.readFile(LAYOUT.config)).replace(/^masterauth .*$/m, () => `masterauth ${quoteWord(password)}`);
  await machine.writeFile(LAYOUT.config, config, { mode: 0o600 });
};
