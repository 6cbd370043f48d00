// Nodes know each other by their certificates. The superuser has one password, in an index.
import type { InternalPasswords, PeerPasswords } from '@holdfast/domain';
import { noteRound, roundOf } from '../kit/password-rounds.js';
import { accepts, pathOf } from './accounts.js';
import { addNextAdminName, dropFormerAdminName } from './admin-names.js';
import { withAdminCertificate } from './api.js';
import { hashOf } from './security-files.js';
import { writeSettings } from './server.js';

export const INTERNAL_PASSWORDS: InternalPasswords = {
  admits: accepts,
  // The restarts that follow empty the caches that may still have the former password.
  async use(node, { superuser: { user, password } }) {
    if (await accepts(node, { user, password })) return;
    // No user may change a reserved one.
    await withAdminCertificate(node, async (api) => api('PUT', pathOf(user), { hash: await hashOf(password), reserved: true }));
  },
};

/** See admin-names.ts. */
export const PEER_PASSWORDS: PeerPasswords = {
  roundOf,
  async enterRound(node, peers, round) {
    await addNextAdminName(node, peers);
    if (round > 1) await dropFormerAdminName(node, peers);
    await writeSettings(node, peers);
    await noteRound(node, peers.credentials, round);
  },
};
