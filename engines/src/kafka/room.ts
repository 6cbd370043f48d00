// Keeps moves from filling a disk, which would stop its broker.
import { planMoves, type Goal, type Move } from './placement.js';
import { diskOf, keyOf, type Partition } from './view.js';
import type { Session } from './wire/session.js';

/** Of the space that Kafka uses or could use. */
const RESERVE = 0.15;

export interface Room {
  /** Bytes by `keyOf`. */
  readonly sizes: ReadonlyMap<string, number>;
  /** By broker: the bytes that it can still take. */
  readonly spare: ReadonlyMap<number, number>;
}

export const roomOf = async (sessions: ReadonlyMap<number, Session>): Promise<Room> => {
  const [sizes, spare] = [new Map<string, number>(), new Map<number, number>()];
  for (const [id, session] of sessions) {
    const { freeBytes, partitions } = await diskOf(session);
    spare.set(id, Math.max(0, freeBytes - RESERVE * partitions.reduce((sum, { bytes }) => sum + bytes, freeBytes)));
    for (const partition of partitions) sizes.set(keyOf(partition), Math.max(partition.bytes, sizes.get(keyOf(partition)) ?? 0));
  }
  return { sizes, spare };
};

/** A move that only evens out is dropped if it does not fit. Others go to a broker with room, or are `tooLarge`. */
export const planWithinRoom = (partitions: readonly Partition[], goal: Goal, room: Room): { moves: Move[]; homeless: Partition[]; tooLarge: Partition[] } => {
  const [plan, spare, moves, tooLarge] = [planMoves(partitions, goal), new Map(room.spare), [] as Move[], [] as Partition[]];
  for (const planned of plan.moves) {
    const bytes = room.sizes.get(keyOf(planned)) ?? 0;
    const fits = (id: number): boolean => planned.replicas.includes(id) || bytes <= (spare.get(id) ?? 0);
    const way = planned.target.every(fits)
      ? { moves: [planned], homeless: [] }
      : planMoves([planned], { ...goal, takers: goal.takers.filter(fits), spreads: false });
    for (const id of way.moves[0]?.target ?? []) if (!planned.replicas.includes(id)) spare.set(id, (spare.get(id) ?? 0) - bytes);
    moves.push(...way.moves);
    tooLarge.push(...way.homeless);
  }
  return { moves, homeless: plan.homeless, tooLarge };
};
