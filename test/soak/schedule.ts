import { createHash } from 'node:crypto';
import { PART_NAMES, type PartName } from '../../services/cli/src/stack/part.js';

/** Faults of one server that last until they are ended. */
export const SERVER_FAULTS = ['kill', 'cut-off', 'isolate', 'partition', 'partition-from-control-plane', 'pause', 'suspend'] as const;
export type ServerFault = (typeof SERVER_FAULTS)[number];

export const FAULTS = [...SERVER_FAULTS, 'reboot', 'switchover', 'restart-control-plane'] as const;

/** Faults aim at roles, since the same seed may leave other nodes in them. `replica` is the one that does not grant leases. */
export type Role = 'primary' | 'holder' | 'grantor' | 'replica';
const TARGETS: readonly Role[] = ['primary', 'primary', 'holder', 'grantor', 'replica'];

export interface Round {
  readonly number: number;
  readonly fault: (typeof FAULTS)[number];
  /** The server that is hit or promoted. */
  readonly target: Role;
  /** Which of the two other servers a partition separates it from. */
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

/** A number from 0 up to 1 that depends only on the arguments. */
const draw = (...key: readonly (string | number)[]): number => createHash('sha256').update(key.join('/')).digest().readUInt32BE() / 2 ** 32;

const pick = <T>(choices: readonly T[], chance: number): T => choices[Math.floor(chance * choices.length)] as T;

/** Rounds are numbered from 1. Faults come in shuffled sets, so that even a short run has every kind. */
export const roundOf = (seed: number, number: number): Round => {
  const set = Math.floor((number - 1) / FAULTS.length);
  const shuffled = FAULTS.toSorted((a, b) => draw(seed, set, a) - draw(seed, set, b));
  const fault = shuffled[(number - 1) % FAULTS.length] as Round['fault'];
  const chance = (what: string): number => draw(seed, number, what);
  const outlastsRecovery = chance('outlasts') < 0.7;
  const parts = chance('all parts') < 0.3 ? PART_NAMES : [pick(PART_NAMES, chance('part'))];
  const hasRestart = fault === 'restart-control-plane' || chance('restart') < 0.2;
  return {
    number,
    fault,
    target: pick<Role>(fault === 'switchover' ? ['grantor', 'replica'] : TARGETS, chance('target')),
    peer: pick([0, 1] as const, chance('peer')),
    holdMs: Math.round(outlastsRecovery ? OUTLAST_MS + chance('hold') * 10_000 : 200 + chance('hold') * 5_000),
    outlastsRecovery,
    ...(hasRestart && { restart: { parts, afterMs: Math.round(chance('restart after') * 4_000) } }),
  };
};

export const isServerFault = (fault: Round['fault']): fault is ServerFault => (SERVER_FAULTS as readonly string[]).includes(fault);

export const describeRound = ({ fault, target, holdMs, outlastsRecovery, restart }: Round): string => {
  const duration = isServerFault(fault) ? ` for ${holdMs} ms${outlastsRecovery ? ' and until writes resume' : ''}` : '';
  return [
    ...(fault === 'restart-control-plane' ? [] : [`${fault}: the ${target}${duration}`]),
    ...(restart === undefined ? [] : [`restart of ${restart.parts.join(', ')} after ${restart.afterMs} ms`]),
  ].join('; ');
};
