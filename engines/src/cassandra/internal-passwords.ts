// Nodes know each other by their certificates, so only the superuser and JMX have passwords.
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { InternalPasswords } from '@holdfast/domain';
import { logsIn } from '../kit/logs-in.js';
import { CACHE_MS, hashOf } from './accounts.js';
import { LAYOUT } from './layout.js';
import { isLoginRefusal, quoteText, withSession } from './session.js';

const PRIVATE = { mode: 0o600 };

export const INTERNAL_PASSWORDS: InternalPasswords = {
  admits: (node, login) => logsIn(() => withSession(node, login, () => Promise.resolve()), isLoginRefusal),
  async use(node, { superuser }, signal) {
    const hash = await hashOf(superuser.password);
    await node.machine.writeFile(LAYOUT.superuser, `${superuser.user}\n${hash}\n`, PRIVATE);
    // The server reads this file at each login.
    await node.machine.writeFile(LAYOUT.jmxPassword, `holdfast ${randomBytes(24).toString('hex')}\n`, PRIVATE);
    // A login reads one copy, and consistency ALL fails with fewer nodes than AUTH_COPIES. So this is written through every node.
    const statement = `UPDATE system_auth.roles SET salted_hash = ${quoteText(hash)} WHERE role = ${quoteText(superuser.user)}`;
    await withSession(node, superuser, (session) => session.rows(statement));
    await sleep(CACHE_MS, undefined, { signal });
  },
};
