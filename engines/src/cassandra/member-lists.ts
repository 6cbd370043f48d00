// The seeds and the banned addresses on every member.
import type { PeerAddress, PeerNode, Peers } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { allEnded } from '@holdfast/infra/waiting';
import { writeConfiguration } from './configuration.js';
import { LAYOUT, stateOf } from './layout.js';
import { addressOf, everyMember } from './ring.js';

/** Every member is a seed, so that any of them can start first. */
export const seedsFor = (node: PeerAddress, peers: Peers, isJoining = false): string[] =>
  everyMember(peers)
    .filter(({ name }) => !isJoining || name !== node.name)
    .map(addressOf);

export const writeSeeds = async (peers: Peers): Promise<void> => {
  await allEnded(
    peers.members.map(async (node) => {
      const state = await stateOf(node);
      const seeds = seedsFor(node, peers, state?.isJoining);
      if (state !== undefined && seeds.join() !== state.seeds.join()) await writeConfiguration(node, { ...state, seeds });
    }),
  );
};

/** The bans of all members. An address that belongs to a member again is no longer banned. */
const bansOf = async (peers: Peers, added: readonly PeerAddress[]): Promise<string> => {
  const texts = await allEnded(peers.members.map(async ({ machine }) => (await readIfThere(machine, LAYOUT.banned)) ?? ''));
  const banned = new Set([...texts.flatMap((text) => text.split('\n').filter(Boolean)), ...added.map(addressOf)]);
  for (const node of everyMember(peers)) banned.delete(addressOf(node));
  return [...banned].join('\n');
};

export const writeBans = async (peers: Peers, ...added: PeerAddress[]): Promise<void> => {
  const text = await bansOf(peers, added);
  await allEnded(peers.members.map(({ machine }) => machine.writeFile(LAYOUT.banned, text)));
};

export const fetchBans = async ({ machine }: PeerNode, peers: Peers): Promise<void> => machine.writeFile(LAYOUT.banned, await bansOf(peers, []));
