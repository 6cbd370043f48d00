// Which CAs peers trust, and whose certificates they show.
import type { ExistingCluster, PeersDriver } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { isIssuedBy } from '../../control-plane/secrets.js';
import type { World } from '../../world/world.js';
import type { Peer, Ring } from './ring.js';

export const withTrust = (world: World, engine: string, driver: PeersDriver): PeersDriver => ({
  ...driver,
  async certify(node, identity, credentials) {
    const isTaken = (await driver.certify?.(node, identity, credentials)) === true;
    const peer = world.manage<Peer>(node);
    peer.writtenIdentity = identity;
    if (traitsOf(engine).peers?.authorityRestarts !== true) peer.identity = identity;
    if (peer.ring) noteRefusals(peer.ring);
    return isTaken;
  },
});

export const noteRefusals = ({ up, refusals }: Ring): void => {
  for (const { name, identity } of up) {
    const stranger = up.find((other) => identity && other.identity && !isIssuedBy(other.identity.certificate, identity.authority));
    if (stranger) refusals.add(`${name} has refused the certificate of ${stranger.name}`);
  }
};

export const trustProblems = ({ authority, nextAuthority }: ExistingCluster, { up, refusals }: Ring): string[] => {
  const behind = authority === undefined || nextAuthority !== undefined ? [] : up.filter(({ identity }) => identity?.authority !== authority.fingerprint);
  return [...refusals, ...behind.map(({ name }) => `${name} still trusts a former CA`)];
};
