// Why a change of members is refused.
import type { PeerAddress, Peers } from '@holdfast/domain';
import type { NodeState } from './layout.js';
import { addressOf, downIn, entryOf, everyMember, nameAt, withoutQuorum, type Ring } from './ring.js';

const whyMoving = ({ members }: Ring, peers: Peers, except?: string): string | undefined => {
  const moving = members.find(({ address, state }) => state !== 'normal' && address !== except);
  return moving && `${nameAt(peers, moving.address)} is still ${moving.state}, and its data is being moved. Wait until that has ended, or remove that node.`;
};

const whyIncomplete = (ring: Ring, peers: Peers, except?: string): string | undefined => {
  const down = downIn(ring).find((address) => address !== except);
  return down && `${nameAt(peers, down)} is down, so its data cannot be moved. Start or replace it first.`;
};

export const whyUnsafeToAdd = (ring: Ring, peers: Peers): string | undefined => whyMoving(ring, peers) ?? whyIncomplete(ring, peers);

export const whyUnsafeToStop = (ring: Ring, node: PeerAddress, peers: Peers): string | undefined => {
  if (entryOf(ring, node)?.isUp !== true) return undefined;
  const down = downIn(ring);
  // A keyspace with two copies has no quorum during any restart, and must not block them all.
  const short = down.length === 0 ? [] : withoutQuorum(ring, [...down, addressOf(node)]).filter((keyspace) => ring.copies[keyspace] !== 1);
  if (short.length === 0) return whyMoving(ring, peers);
  return `Without ${node.name}, ${short.join(', ')} would have no QUORUM. First start or replace ${down.map((each) => nameAt(peers, each)).join(', ')}.`;
};

export const whyUnsafeToRemove = (ring: Ring, node: PeerAddress, peers: Peers): string | undefined => {
  const entry = entryOf(ring, node);
  if (entry === undefined || entry.state === 'joining') return undefined;
  const left = new Set(ring.owners).size - 1;
  if (left === 0) return `${node.name} has the only copy of the data. Delete the cluster instead.`;
  const keyspaces = Object.entries(ring.copies);
  const wide = keyspaces.find(([, copies]) => copies > left);
  if (wide !== undefined) {
    const remedy = `${entry.isUp ? 'Add a node first' : 'Replace the node instead'}, or lower the factor with ALTER KEYSPACE.`;
    return `The keyspace ${wide[0]} has a replication factor of ${wide[1]}, and only ${left} of the nodes would remain. ${remedy}`;
  }
  const single = keyspaces.find(([, copies]) => copies === 1);
  if (single !== undefined && !entry.isUp) {
    return `${node.name} is down, and has the only copy of some rows of ${single[0]}. Start it, or drop that keyspace.`;
  }
  return whyMoving(ring, peers, entry.address) ?? whyIncomplete(ring, peers, entry.address);
};

/** The member whose tokens a new node takes. `admit` clears `replaces` while the join can still be undone. */
export const replacedBy = (node: PeerAddress, { replaces, repairAfter }: Partial<NodeState>, others: Peers): PeerAddress | undefined =>
  everyMember(others).find((each) => addressOf(each) === replaces || (node.isJoining === true && each.number === repairAfter));
