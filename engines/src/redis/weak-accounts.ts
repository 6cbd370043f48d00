// Asks a server which users need no password, and which are superusers.
import { CHECK_ACCOUNT, type WeakAccounts } from '@holdfast/domain';
import type { Session } from './session.js';

/** A server with a certificate has no port without TLS. */
export const readWeakAccounts = async (session: Session, superuser: string): Promise<WeakAccounts> => {
  const users = ((await session.ask('ACL', 'LIST')) as string[])
    .map((line) => line.split(' '))
    .filter(([, name, ...rules]) => name !== superuser && rules.includes('on'));
  const namesWith = (isWeak: (rules: readonly string[]) => boolean): string[] => users.filter(([, , ...rules]) => isWeak(rules)).map(([, name = '']) => name);
  const isOnlyRole = users.some(([, name, ...rules]) => name === CHECK_ACCOUNT && rules.slice(-2).join(' ') === '-@all +role');
  return {
    // The health check's user can only ask for the server's role.
    passwordless: namesWith((rules) => rules.includes('nopass')).filter((name) => name !== CHECK_ACCOUNT || !isOnlyRole),
    superusers: namesWith((rules) => rules.at(-1) === '+@all'),
    plaintext: [],
  };
};
