import { createHash } from 'node:crypto';
import { PART_NAMES, type PartName } from '../../services/cli/src/stack/part.js';

/** Faults of one server that last until they are ended. */
export const SERVER_FAULTS = ['kill', 'cut-off', 'isolate', 'partition', 'partition-from-control-plane', 'pause', 'suspend'] as const;
/** Faults that also need Holdfast on the servers. `kill-two` takes the target and its peer. */
const MEMBER_FAULTS = ['freeze-patroni', 'stall-etcd', 'kill-two', 'kill-all', 'reboot-all'] as const;
export type ServerFault = (typeof SERVER_FAULTS | typeof MEMBER_FAULTS)[number];
/** Nobody expects writes while these last. */
export const OUTAGES: readonly string[] = ['kill-two', 'kill-all', 'reboot-all'] satisfies ServerFault[];

/** Whether Holdfast runs on the cluster's three servers, or on this computer. */
export const LAYOUTS = ['shared', 'apart'] as const;
export type Layout = (typeof LAYOUTS)[number];

const APART = [...SERVER_FAULTS, 'reboot', 'switchover', 'restart-control-plane'] as const;
type Fault = (typeof APART)[number] | ServerFault;
export const FAULTS: Readonly<Record<Layout, readonly Fault[]>> = {
  apart: APART,
  shared: [...APART.filter((fault) => fault !== 'partition-from-control-plane'), ...MEMBER_FAULTS],
};

/**
 * Faults aim at roles, since the same seed may leave other nodes in them. `grantor` is the first grantor of leases, and `replica` the other replica.
 * `active` is the server on which Holdfast is active.
 */
export type Role = 'primary' | 'holder' | 'grantor' | 'replica' | 'active';
const TARGETS: readonly Role[] = ['primary', 'primary', 'holder', 'grantor', 'replica'];

const targetsOf = (fault: Fault, layout: Layout): readonly Role[] => {
  if (fault === 'switchover') return ['grantor', 'replica'];
  if (fault === 'freeze-patroni' || fault === 'stall-etcd') return ['active', 'active', 'primary'];
  return layout === 'shared' ? [...TARGETS, 'active', 'active'] : TARGETS;
};

export interface Round {
  readonly number: number;
  readonly fault: Fault;
  /** The server that is hit or promoted. */
  readonly target: Role;
  /** Which of the two other servers a partition separates it from, or is killed with it. */
  readonly peer: 0 | 1;
  /** How long a server's fault lasts at least. */
  readonly holdMs: number;
  /** Whether the fault goes on until writes have resumed. If not, it ends while Holdfast may still be reacting. */
  readonly outlastsRecovery: boolean;
  /** Parts of the control plane that are killed and started again, some time after the fault has begun. */
  readonly restart?: { readonly parts: readonly PartName[]; readonly afterMs: number };
}

/** Longer than a lease, so that writes after this time show that the primary does not depend on the lost server. */
export const OUTLAST_MS = 5_000;
/** On shared servers, half of the long faults also outlast the 20 s for which the store's leader is elected. */
const FURTHER_MS: Readonly<Record<Layout, number>> = { apart: 10_000, shared: 30_000 };

/** A number from 0 up to 1 that depends only on the arguments. */
const draw = (...key: readonly (string | number)[]): number => createHash('sha256').update(key.join('/')).digest().readUInt32BE() / 2 ** 32;

const pick = <T>(choices: readonly T[], chance: number): T => choices[Math.floor(chance * choices.length)] as T;

/** Rounds are numbered from 1. Faults come in shuffled sets, so that even a short run has every kind. */
export const roundOf = (seed: number, number: number, layout: Layout): Round => {
  const faults = FAULTS[layout];
  const set = Math.floor((number - 1) / faults.length);
  const shuffled = faults.toSorted((a, b) => draw(seed, set, a) - draw(seed, set, b));
  const fault = shuffled[(number - 1) % faults.length] as Fault;
  const chance = (what: string): number => draw(seed, number, what);
  const isLong = chance('outlasts') < 0.7;
  const some = layout === 'shared' ? PART_NAMES.filter((part) => part !== 'event-store') : [pick(PART_NAMES, chance('part'))];
  const parts = chance('all parts') < 0.3 ? PART_NAMES : some;
  const hasRestart = fault === 'restart-control-plane' || (chance('restart') < 0.2 && !OUTAGES.includes(fault));
  return {
    number,
    fault,
    target: pick(targetsOf(fault, layout), chance('target')),
    peer: pick([0, 1] as const, chance('peer')),
    holdMs: Math.round(isLong ? OUTLAST_MS + chance('hold') * FURTHER_MS[layout] : 200 + chance('hold') * 5_000),
    outlastsRecovery: isLong && !OUTAGES.includes(fault),
    ...(hasRestart && { restart: { parts, afterMs: Math.round(chance('restart after') * 4_000) } }),
  };
};

export const isServerFault = (fault: Round['fault']): fault is ServerFault => [...SERVER_FAULTS, ...MEMBER_FAULTS].some((each) => each === fault);

export const describeRound = ({ fault, target, holdMs, outlastsRecovery, restart }: Round): string => {
  const duration = isServerFault(fault) ? ` for ${holdMs} ms${outlastsRecovery ? ' and until writes resume' : ''}` : '';
  return [
    ...(fault === 'restart-control-plane' ? [] : [`${fault}${fault.endsWith('-all') ? '' : `: the ${target}`}${duration}`]),
    ...(restart === undefined ? [] : [`restart of ${restart.parts.join(', ')} after ${restart.afterMs} ms`]),
  ].join('; ');
};
