import assert from 'node:assert/strict';
import type { EngineCredentials, PeerPasswords } from '@holdfast/domain';
import type { Server } from '../../world/server.js';
import type { World } from '../../world/world.js';
import type { Peer } from './ring.js';

const entered = new WeakMap<Server, { readonly password: string; readonly round: number }>();

export const roundOn = (server: Server, password: string | undefined): number => {
  const known = entered.get(server);
  return known !== undefined && known.password === password ? known.round : 0;
};

/** A new node enters the highest round that a member has entered. */
export const joinRound = (peer: Peer, { replication: { password, otherPassword } }: EngineCredentials): void => {
  const rounds = [...(peer.ring?.members ?? [])].map((member) => roundOn(member, password));
  entered.set(peer, { password, round: otherPassword === undefined ? Infinity : Math.max(1, ...rounds) });
};

export const peerPasswords = (world: World): PeerPasswords => ({
  roundOf: async (node, { replication }) => roundOn(world.manage(node), replication.password),
  async enterRound(node, { credentials: { replication } }, round) {
    const peer = world.manage<Peer>(node);
    const behind = [...(peer.ring?.members ?? [])].filter((member) => member !== peer && roundOn(member, replication.password) < round - 1);
    assert.ok(!peer.isRunning, `${node.name} enters round ${round} while it runs.`);
    assert.ok(behind.length === 0, `${node.name} enters round ${round}, and would shut ${behind[0]?.name} out.`);
    entered.set(peer, { password: replication.password, round });
  },
});
