// For a single node and for shards. The trait `whyPasswordsStay` says why not for replicas.
import type { InternalPasswords, PeerPasswords } from '@holdfast/domain';
import { noteRound, roundOf } from '../kit/password-rounds.js';
import { admits, applyAccess } from './access.js';
import { publish } from './server.js';
import { sqlOn } from './sql.js';

export const INTERNAL_PASSWORDS: InternalPasswords = {
  admits,
  accept: (node, credentials) => applyAccess(node, credentials, {}),
  // No node logs in as the superuser.
  use: () => Promise.resolve(),
};

export const PEER_PASSWORDS: PeerPasswords = {
  // The list of members has the one secret with which shards sign their queries to each other.
  useTogether: (peers) => publish(peers),
  // A queue of background inserts keeps the secret with which it was made, even while it is empty. Only a server that has one must restart.
  roundOf: async (node, credentials) =>
    (await sqlOn(node, { credentials }).run('SELECT 1 FROM system.distribution_queue LIMIT 1')).length === 0 ? 1 : roundOf(node, credentials),
  enterRound: (node, { credentials }, round) => noteRound(node, credentials, round),
};
