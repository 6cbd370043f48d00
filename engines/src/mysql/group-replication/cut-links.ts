// After a crashed member has rejoined, one other member sometimes gets no more messages from it. Only the oldest member expels, so this can last.
// All take writes meanwhile, but the loss of a third member ends the majority.
import type { EngineNode, MemberHealth } from '@holdfast/domain';
import { isFull, type SeenMember } from '../group-start.js';

type Serving = Extract<MemberHealth, { reachable: true }>;

/** The group expels a member 5 s after it was marked as unreachable, and checks that every 15 s. */
const EXPELLED_MS = 25_000;

/** Hides the unheard members of successive looks for as long as the group may still expel them. */
export class LastingCuts {
  #since = new Map<string, number>();

  confirm({ unheard = [], ...health }: Serving, nowMs: number): Serving {
    this.#since = new Map(unheard.map((name) => [name, this.#since.get(name) ?? nowMs]));
    const lasting = [...this.#since].filter(([, sinceMs]) => nowMs - sinceMs >= EXPELLED_MS).map(([name]) => name);
    return lasting.length === 0 ? health : { ...health, unheard: lasting };
  }
}

/** The member whose restart opens new connections. None unless all take writes. Of several it is the last, since clients prefer the first. */
export const unheardAmong = (all: readonly SeenMember[]): EngineNode | undefined => {
  if (!all.every(({ health }) => isFull(health))) return undefined;
  const names = all.flatMap(({ health }) => (health.reachable ? (health.unheard ?? []) : []));
  return all.findLast(({ node }) => names.includes(node.name))?.node;
};
