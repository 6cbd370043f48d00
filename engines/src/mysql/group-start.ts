import { setTimeout as sleep } from 'node:timers/promises';
import { type EngineNode, type MemberHealth, MachineUnreachable } from '@holdfast/domain';
import { WrongNodeState } from '../kit/node-errors.js';
import { LAYOUT } from './layout.js';
import type { Server } from './server.js';

/**
 * A group may briefly lose quorum when a member dies, and some engines recover on their own after all members were killed. A group is
 * bootstrapped again, which stops every running server, only if no member has served for this long.
 */
const SETTLE_MS = 30_000;
const LOOK_EVERY_MS = 500;
const GREETING_TIMEOUT_MS = 5_000;

export interface SeenMember {
  readonly node: EngineNode;
  readonly health: MemberHealth;
}

/** Reports whether the member is in a group with quorum, synced or not. */
export const isInGroup = (health: MemberHealth): boolean => health.reachable && health.hasQuorum;

export const isFull = (health: MemberHealth): boolean => health.reachable && health.writable;

export interface Search {
  readonly server: Server;
  readonly members: readonly EngineNode[];
  /** Names of members that an operator has declared lost. */
  readonly lost: readonly string[];
  /** Names of members that are known to have wrong data. */
  readonly wrong: readonly string[];
  readonly signal: AbortSignal;
  readonly look: (node: EngineNode) => Promise<MemberHealth>;
}

export interface Found {
  /** A member of the running group; undefined if no group is running. */
  readonly running: { readonly name: string; readonly position: string } | undefined;
  /** Members whose machines answer, in the order in which they may start the group and join it: those with wrong data last. */
  readonly present: readonly EngineNode[];
  /**
   * The list of members for those that join. The last one is the preferred donor, so those with wrong data come first.
   * Unreachable members stay in a running group. Members declared lost are left out of a new one.
   */
  readonly whole: readonly EngineNode[];
  /** Names of the members whose machines do not answer. */
  readonly missing: readonly string[];
}

/**
 * Looks for the group without changing anything.
 *
 * @throws the machine's error if no group is running and a member not declared lost is unreachable: it may have the newest data
 * @throws WrongNodeState if two groups are running
 */
export const findGroup = async ({ server, members, lost, wrong, signal, look }: Search): Promise<Found> => {
  const asked = await Promise.all(members.map((node) => isRunning(server, node)));
  const rank = ({ name }: EngineNode): number => Number(wrong.includes(name));
  const present = members.filter((_, at) => typeof asked[at] === 'boolean').sort((one, other) => rank(one) - rank(other));
  const missing = [...members.filter((node) => !present.includes(node)).map(({ name }) => name), ...lost.filter((name) => !members.some((node) => node.name === name))];
  const serving = await searchUntilSettled(server, present, signal, look);
  const [first] = serving;
  const whole = (first === undefined ? present : members).toSorted((one, other) => rank(other) - rank(one));
  if (first === undefined) {
    const missed = asked.find((answer, at): answer is MachineUnreachable => typeof answer !== 'boolean' && !lost.includes(members[at]?.name ?? ''));
    if (missed !== undefined) throw missed;
    return { running: undefined, present, whole, missing };
  }
  const apart = serving.find(({ node, health }) => !health.members.includes(first.node.name) && !first.health.members.includes(node.name));
  if (apart !== undefined) throw new WrongNodeState(apart.node.name, `it and ${first.node.name} are in separate groups that both accept writes. Decide which has the right data, and stop the other's servers.`);
  return { running: { name: first.node.name, position: first.health.position }, present, whole, missing };
};

/** Whether the machine runs the server, or why the machine cannot be asked. */
const isRunning = async (server: Server, node: EngineNode): Promise<boolean | MachineUnreachable> => {
  try {
    return await server.isRunning(node);
  } catch (error) {
    if (error instanceof MachineUnreachable) return error;
    throw error;
  }
};

type Serving = SeenMember & { readonly health: Extract<MemberHealth, { reachable: true }> };

const searchUntilSettled = async (server: Server, present: readonly EngineNode[], signal: AbortSignal, look: Search['look']): Promise<readonly Serving[]> => {
  for (const begun = performance.now(); ; await sleep(LOOK_EVERY_MS, undefined, { signal })) {
    const seen = await Promise.all(present.map(async (node) => ({ node, health: await look(node) })));
    const serving = seen.filter((member): member is Serving => isInGroup(member.health));
    if (serving.length > 0) return serving;
    if (performance.now() - begun > SETTLE_MS) {
      await refuseOutOfReach(seen);
      return [];
    }
    const running = await Promise.all(present.map((node) => server.isRunning(node)));
    if (!running.includes(true)) return [];
  }
};

/** Bootstrapping stops all servers. Throws if one is unreachable only from this worker, because it may be serving clients. */
const refuseOutOfReach = async (seen: readonly SeenMember[]): Promise<void> => {
  for (const { node, health } of seen) {
    if (health.reachable || !(await greets(node))) continue;
    throw new WrongNodeState(node.name, 'its server responds locally but not to this worker, so it may be serving clients. Nothing was stopped. Check for a firewall between them.');
  }
};

/** Checks for the server's greeting, which needs no login. */
const greets = async ({ machine }: EngineNode): Promise<boolean> => {
  try {
    return (await machine.exchange(`${LAYOUT.data}/server.sock`, '', GREETING_TIMEOUT_MS)) !== '';
  } catch {
    return false; // Nobody listens.
  }
};

export const named = (identity: string | undefined): { readonly identity?: string } => (identity === undefined ? {} : { identity });
