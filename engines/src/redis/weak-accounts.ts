// Asks a server which users need no password, and which are superusers.
import type { WeakAccounts } from '@holdfast/domain';
import type { Session } from './session.js';

/** A server with a certificate has no port without TLS. */
export const readWeakAccounts = async (session: Session, superuser: string): Promise<WeakAccounts> => {
  const users = ((await session.ask('ACL', 'LIST')) as string[])
    .map((line) => line.split(' '))
    .filter(([, name, ...rules]) => name !== superuser && rules.includes('on'));
  const namesWith = (isWeak: (rules: readonly string[]) => boolean): string[] => users.filter(([, , ...rules]) => isWeak(rules)).map(([, name = '']) => name);
  return {
    passwordless: namesWith((rules) => rules.includes('nopass')),
    superusers: namesWith((rules) => rules.at(-1) === '+@all'),
    plaintext: [],
  };
};
