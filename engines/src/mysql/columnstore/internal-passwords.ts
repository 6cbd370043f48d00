// MariaDB's accounts take two passwords while it runs. ColumnStore gets the one for joins from a file that is copied at each start.
import type { InternalPasswords, PeerPasswords } from '@holdfast/domain';
import { noteRound, roundOf } from '../../kit/password-rounds.js';
import { internalPasswords } from '../internal-passwords.js';
import { MARIADB } from '../mariadb.dialect.js';
import { renderStartStatements } from './accounts.js';
import { changeConfiguration } from './configuration.js';

const nothing = (): Promise<void> => Promise.resolve();

export const INTERNAL_PASSWORDS: InternalPasswords = {
  ...internalPasswords(MARIADB, { accounts: (credentials) => renderStartStatements(credentials), use: nothing }),
  use: nothing,
};

export const PEER_PASSWORDS: PeerPasswords = {
  roundOf,
  async enterRound(node, { credentials }, round) {
    await changeConfiguration(node, credentials);
    await noteRound(node, credentials, round);
  },
};
