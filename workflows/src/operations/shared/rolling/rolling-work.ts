// What an operation asks of a rolling change.
import { allTold, type ClusterNode, type Told } from '@holdfast/domain';
import type { Duration, ForwardStep, InputOf, RunbookGiven, StepTools } from '../../../lib/operation.js';
import { PROMOTION_INPUT, type Switchover } from '../../nodes/promote-node.js';
import type { RollingScope, Turn } from './rolling-order.js';

export const ROLLING_INPUT = {
  allowDowntime: { type: 'flag', description: 'Continue even if clients have to wait because no other node can take over.' },
  ...PROMOTION_INPUT,
} as const;

export type RollingInput = InputOf<typeof ROLLING_INPUT>;

/** Must be safe to repeat. A `notice` in the result is shown. A retryable failure is retried until the deadline. */
export type NodeWork<R = unknown> = (tools: StepTools, node: ClusterNode) => Promise<R>;

export interface RollingChange extends RollingScope {
  /** Such as `update`. It names and describes the step of `whileStopped`. */
  readonly verb: string;
  /** For `prepare`, and for each node's `whileStopped` and start. Two hours when absent. */
  readonly deadline?: Duration;
  /** Runs on all nodes at once, before any is stopped. */
  readonly prepare?: { readonly title: string; readonly do: NodeWork };
  /** Asked first, from the results of earlier steps. If false, the node is passed over without a health check. */
  readonly concerns?: (node: ClusterNode) => boolean;
  /** Asked at the node's turn, while it serves. If false, it is neither stopped nor switched over. */
  readonly isNeeded?: NodeWork<boolean>;
  /** The machine must be up when this returns. */
  readonly whileStopped?: (tools: StepTools, node: ClusterNode, vacate: () => Promise<Told>) => Promise<unknown>;
  /** The endpoint stays on a node until `whileStopped` calls `vacate`, which it must do before it restarts the machine or the proxy. */
  readonly vacatesOnDemand?: true;
  /** Runs when the server has caught up, before clients are routed to it. */
  readonly afterStart?: NodeWork;
  /** Reverts the node at which the change stopped, while its server is stopped. Nodes that were finished stay changed. */
  readonly undo?: { readonly title: string; readonly do: NodeWork; /** It also runs if the machine is off. */ readonly powersOn?: boolean };
  /** With `forward`: gives the steps of an operation's second round other names. */
  readonly round?: 'again';
  /** With `all-or-nothing`: records the change once it can no longer be undone. */
  readonly publish?: ForwardStep<void>;
}

export type Given = Pick<RunbookGiven<RollingInput>, 'cluster' | 'input' | 'plan' | 'step' | 'forwardStep'>;

/** A rolling change whose steps are being listed. */
export interface Roll extends Given {
  readonly change: RollingChange;
  readonly turns: readonly Turn[];
}

/** Lists the steps before the switchover, and returns what remains. */
export type Steps = (roll: Roll) => {
  /** The turn whose successor, if it has one, takes over now. */
  readonly last?: Turn | undefined;
  /** Makes the switchover conditional, and leaves it to `finish` to make the former primary a replica. */
  readonly isNeeded?: () => boolean;
  readonly finish: (switched?: Switchover) => void;
};

/** During an outage, pooled transactions could not end any more. */
export const vacatesLate = ({ vacatesOnDemand }: RollingChange, { refuge, outage }: Turn): boolean =>
  vacatesOnDemand === true && refuge !== undefined && outage === undefined;

export const noticesOf = (...results: readonly unknown[]): Told => allTold(...results.map((result) => (result as Told | null)?.notice));
