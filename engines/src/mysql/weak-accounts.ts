// Asks a server which accounts need no password or no TLS, and which are superusers.
import type { WeakAccounts } from '@holdfast/domain';
import type { Session } from './dialect.js';

const COLUMNS = `User AS name, Super_priv = 'Y' AND User <> SUBSTRING_INDEX(CURRENT_USER(), '@', 1) AS isSuperuser,
  COALESCE(authentication_string, '') = '' AND plugin NOT LIKE '%socket' AND plugin <> 'mysql_no_login' AND ssl_type IN ('', 'ANY') AS isPasswordless,
  ssl_type = '' AND NOT @@require_secure_transport AND Host NOT IN ('localhost', '127.0.0.1', '::1') AS isPlaintext`;

/** Locked accounts and roles cannot log in. MariaDB's view has no column for a lock. */
const ACCOUNTS = {
  mysql: `SELECT ${COLUMNS} FROM mysql.user WHERE account_locked = 'N' LIMIT 10000`,
  mariadb: `SELECT ${COLUMNS} FROM mysql.user JOIN mysql.global_priv USING (Host, User)
    WHERE is_role = 'N' AND NOT COALESCE(JSON_VALUE(Priv, '$.account_locked'), 0) LIMIT 10000`,
};

export const readWeakAccounts = async (session: Session, isOnLoopback: boolean): Promise<WeakAccounts> => {
  const accounts = await session.query(ACCOUNTS[session.dialect.software]);
  const namesWith = (column: string): string[] => accounts.filter((row) => row[column] === '1').map((row) => row['name'] ?? '');
  return { passwordless: namesWith('isPasswordless'), superusers: namesWith('isSuperuser'), plaintext: isOnLoopback ? [] : namesWith('isPlaintext') };
};
