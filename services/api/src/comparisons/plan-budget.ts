import { setImmediate as nextTurn } from 'node:timers/promises';
import { Problem } from '../problems/problem.js';

/** About ten documents of the largest size, or 40 changes for each cluster of the CLI's batches. */
const PLANS_MAX = 10_000;

/** Bounds the work of one comparison. Most plans wait for nothing, so they would keep the API from answering anybody else. */
export class PlanBudget {
  private plans = 0;

  constructor(private readonly isClientGone: () => boolean) {}

  /** Called before each plan. Lets other requests run, and throws if this one must end. */
  async takeOne(): Promise<void> {
    await nextTurn();
    this.requireClient();
    this.plans += 1;
    if (this.plans <= PLANS_MAX) return;
    const advice = 'Send fewer documents at a time, or add their users and databases in several steps.';
    throw new Problem(422, 'too-many-changes', `The documents need more than ${PLANS_MAX} planned changes, which is the limit of one comparison. ${advice}`);
  }

  requireClient(): void {
    if (this.isClientGone()) throw new Problem(400, 'connection-closed', 'The connection was closed before the comparison ended.');
  }
}
