import type { EngineNode, MoveOptions } from '@holdfast/domain';
import { WrongNodeState } from '../../../../engines/src/kit/node-errors.js';
import { batchesOf, planMoves } from '../../../../engines/src/redis/slot-moves.js';
import type { World } from '../../world/world.js';
import { slotOf, type ShardNode } from './shard-node.js';

const AGREEMENT_TIMEOUT_MS = 60_000;

/** Moves slots with their rows, by the real driver's plan. @param drained gives all of its slots away */
export const moveToEvenShares = async (
  world: World,
  nodes: readonly EngineNode[],
  { signal, onProgress }: MoveOptions,
  drained?: EngineNode,
): Promise<void> => {
  const primaries = nodes.map((node) => world.connect<ShardNode>(node)).map((server) => server.upstream ?? server);
  for (const primary of primaries) {
    const serves = await world.until(() => primary.isClusterOk, AGREEMENT_TIMEOUT_MS, signal);
    if (!serves) throw new WrongNodeState(primary.name, 'it is not a member of its cluster.');
    if (primary.migrating && primaries.includes(primary.migrating.to)) finishMove(primary, primary.migrating);
    primary.migrating = undefined;
  }
  const moves = planMoves(
    primaries.map(({ slots }) => [...slots]),
    nodes.map((node) => node !== drained),
  );
  let slotsMoved = 0;
  for (const { from, to, slots } of batchesOf(moves)) {
    signal.throwIfAborted();
    const [giver, move] = [primaries[from]!, { slots, to: primaries[to]! }];
    giver.migrating = move;
    await world.spend(200);
    finishMove(giver, move);
    onProgress({ slotsMoved: (slotsMoved += slots.length), slotsToMove: moves.length });
  }
};

/** The servers give a move up if either of them has failed. */
const finishMove = (from: ShardNode, { slots, to }: NonNullable<ShardNode['migrating']>): void => {
  from.migrating = undefined;
  if ([from, to].some(({ answers, upstream }) => !answers || upstream) || !from.known.has(to) || slots.some((slot) => !from.slots.has(slot))) {
    throw new WrongNodeState(from.name, `${slots.length} slots did not move to ${to.name}.`);
  }
  for (const slot of slots) {
    from.slots.delete(slot);
    to.slots.add(slot);
  }
  const rows = [from, to].flatMap(({ data }) => data?.rows() ?? []);
  for (const node of [from, to]) node.replaceRows(rows.filter((row) => node.slots.has(slotOf(row))));
};
