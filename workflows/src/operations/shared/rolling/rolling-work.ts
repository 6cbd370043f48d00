// What an operation asks of a rolling change.
import { allTold, type ClusterNode, type Told } from '@holdfast/domain';
import type { Duration, StepTools } from '../../../lib/operation.js';
import type { RollingScope } from './rolling-order.js';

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
  readonly whileStopped?: NodeWork;
  /** Runs when the server has caught up, before clients are routed to it. */
  readonly afterStart?: NodeWork;
  /** Reverts the node at which the change stopped, while its server is stopped. Nodes that were finished stay changed. */
  readonly undo?: { readonly title: string; readonly do: NodeWork; /** It also runs if the machine is off. */ readonly powersOn?: boolean };
}

export const noticesOf = (...results: readonly unknown[]): Told => allTold(...results.map((result) => (result as Told | null)?.notice));
