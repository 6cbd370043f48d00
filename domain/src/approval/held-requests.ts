// Requests that start no operation, and wait for a second person under the policy approve-settings.
// Such a request becomes a proposal. Holdfast stores none of its secrets, so its sender repeats it once it is approved.
import type { OperationPlan } from '../operation/operation.state.js';
import type { Setting } from './policies.js';
import { hasFourEyes, isInForce, stateOfProposal, type Party, type Proposal, type Proposals } from './proposals.js';

/** The kind of a held request's plan. */
export const HELD_REQUEST = 'repeat-request';

export const approvesSettings = ({ policies }: Proposals, now: Date): boolean => isInForce(policies?.['approve-settings'], now);

/** Reports whether the project requires a second person for an operation. */
export const needsSecondPerson = (state: Proposals, setting: Setting | undefined, isDangerous: boolean, now: Date): boolean =>
  (isDangerous && hasFourEyes(state, now)) || (setting !== undefined && approvesSettings(state, now));

/** Returns the sender's proposal of the request with this hash, if it is open, or approved and neither used nor expired. */
export const findHeldRequest = ({ proposals }: Proposals, sender: Party, hash: string, now: Date): Proposal | undefined =>
  proposals.find(
    (each) =>
      each.planHash === hash &&
      each.proposer.identity === sender.identity &&
      each.usedAt === undefined &&
      ['open', 'approved'].includes(stateOfProposal(each, now)) &&
      now.getTime() < Date.parse(each.expiresAt),
  );

/** Every proposal has a plan. This one has no steps, and names the request in its warning. */
export const planOfHeldRequest = (summary: string): OperationPlan => ({
  kind: HELD_REQUEST,
  steps: [],
  nodesTouched: [],
  expectedWritePauseMs: 0,
  dataAtRisk: 'Nothing until its sender repeats the request.',
  costChange: { perHourMicroUsd: 0, perMonthMicroUsd: 0 },
  warnings: [summary],
  undo: 'An approval that is not used expires with the proposal.',
});
