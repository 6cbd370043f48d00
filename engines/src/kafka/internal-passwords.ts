import type { InternalPasswords, PeerPasswords } from '@holdfast/domain';
import { logsIn } from '../kit/logs-in.js';
import { noteRound, roundOf } from '../kit/password-rounds.js';
import { securitySettings, updateServerFile } from './configuration.js';
import { isLoginRefusal, withSession } from './wire/session.js';

export const INTERNAL_PASSWORDS: InternalPasswords = {
  admits: (node, login) => logsIn(() => withSession(node, login, () => Promise.resolve()), isLoginRefusal),
  // A running server can change none of them.
  use: () => Promise.resolve(),
};

/** See plain-logins.ts. */
export const PEER_PASSWORDS: PeerPasswords = {
  roundOf,
  async enterRound(node, peers, round) {
    await updateServerFile(node, securitySettings(node, peers, round));
    await noteRound(node, peers.credentials, round);
  },
};
