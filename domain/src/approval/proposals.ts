// Plans that wait for a person's approval. All proposals of a project share one stream, so its version orders their decisions and bounds their number.
import { accept, refuse, type Decision, type Refusal } from '../kernel/decision.js';
import type { RecordedFact } from '../kernel/fact.js';
import type { OperationPlan } from '../operation/operation.state.js';
import type { StateFold } from '../ports/event-store.js';
import { POLICIES, type Policy } from './policies.js';

/** Somebody who proposes or decides. */
export interface Party {
  /** The actor of the person or service account, or of the token if it belongs to neither or is a person's agent. */
  readonly identity: string;
  /** The identity, then the identities of those who created the token, back to a person. */
  readonly lineage: readonly string[];
  /** It is a token that can only read and propose. */
  readonly isAgent?: true;
  /** The person whose agent it is. */
  readonly holder?: string;
}

/** What is proposed. It never changes. */
export interface Proposed {
  readonly proposalId: string;
  readonly kind: string;
  /** Absent for a deployment. */
  readonly clusterId?: string;
  readonly clusterName: string;
  readonly nodeId?: string;
  readonly nodeName?: string;
  /** The fields of the request. */
  readonly input: Readonly<Record<string, unknown>>;
  readonly plan: OperationPlan;
  readonly planHash: string;
  /** Once approved, it waits for the cluster's maintenance window. */
  readonly inWindow?: true;
  /** Present for a held request, which starts no operation. Its approver needs the `permissions`. */
  readonly request?: { readonly summary: string; readonly permissions: readonly string[] };
  readonly proposer: Party;
  readonly expiresAt: string;
}

type AboutProposal = { project: string } & Pick<Proposed, 'proposalId' | 'kind' | 'clusterId' | 'clusterName' | 'nodeId'>;

/** In stream `proposals-{project}`. */
export type ProposalEvent =
  | { type: 'ProposalMade'; data: { project: string } & Proposed }
  /** Recorded before the operation is accepted. `planHash` differs from the proposal's if a newer plan was approved. */
  | { type: 'ProposalApproved'; data: AboutProposal & { planHash: string; operationId?: string } }
  /** The sender of a held request has repeated it after its approval, which is now spent. */
  | { type: 'ProposalUsed'; data: AboutProposal }
  /** The cluster changed between the approval and the acceptance, and nothing was done. The proposal is open again. */
  | { type: 'ApprovalVoided'; data: AboutProposal & { cause: string } }
  | { type: 'ProposalRejected'; data: AboutProposal }
  | { type: 'ProposalWithdrawn'; data: AboutProposal }
  | { type: 'FourEyesTurnedOn'; data: { project: string } }
  /** The rule holds until `endsAt`. */
  | { type: 'FourEyesTurnedOff'; data: { project: string; endsAt: string; by: Party } }
  | { type: 'PolicyTurnedOn'; data: { project: string; policy: Policy } }
  /** The policy holds until `endsAt`. */
  | { type: 'PolicyTurnedOff'; data: { project: string; policy: Policy; endsAt: string; by: Party } };

/** Four eyes or a policy, once turned on. */
export interface Rule {
  readonly endsAt?: string;
  readonly endedBy?: Party;
}

export interface Proposal extends Proposed {
  readonly actor: string;
  readonly reason?: string | undefined;
  readonly proposedAt: string;
  readonly usedAt?: string;
  readonly decision?: {
    readonly verdict: 'approved' | 'rejected' | 'withdrawn';
    readonly actor: string;
    readonly reason?: string | undefined;
    readonly at: string;
    readonly planHash?: string;
    readonly operationId?: string;
  } | undefined;
}

export interface Proposals {
  /** Newest first: all that are open, and CLOSED_MAX others. */
  readonly proposals: readonly Proposal[];
  /** Absent if it was never turned on. */
  readonly fourEyes?: Rule;
  readonly policies?: Readonly<Partial<Record<Policy, Rule>>>;
}

export const proposalsStream = (project: string): string => `proposals-${project}`;

/** The permissions of a token that can look, plan and propose, and change nothing. */
export const PROPOSE_ONLY = ['catalogue.read', 'cluster.read', 'cluster.plan', 'operation.read', 'backup.read', 'proposal.read', 'proposal.create'] as const;

/**
 * Those, and what it takes to diagnose a cluster. None of them shows a password, a server's log or its running and slow queries.
 * They do show a failed step's command and output, events' data and rehearsals' query plans.
 */
export const AGENT_PERMISSIONS = [...PROPOSE_ONLY, 'cluster.metrics', 'alert.read', 'audit.read', 'query.read', 'database.read', 'account.read'] as const;

/** A token is an agent's by what it may do, so no token can claim to be one and act by itself. One without a list may do all that its holder may. */
export const isAgentToken = ({ permissions }: { readonly permissions?: readonly string[] | undefined }): boolean =>
  permissions?.includes('proposal.create') === true && permissions.every((name) => (AGENT_PERMISSIONS as readonly string[]).includes(name));

export const PROPOSAL_VALID_MS = 24 * 3_600_000;
export const OPEN_PROPOSALS_MAX = 100;
/** One script cannot use up the project's proposals. */
export const OPEN_PER_PROPOSER_MAX = 20;
const CLOSED_MAX = 100;
/** How long four eyes stay in force after one person has turned them off. */
export const FOUR_EYES_NOTICE_MS = 24 * 3_600_000;

export type ProposalState = 'open' | 'expired' | NonNullable<Proposal['decision']>['verdict'];

export const stateOfProposal = ({ decision, expiresAt }: Proposal, now: Date): ProposalState => decision?.verdict ?? (Date.parse(expiresAt) <= now.getTime() ? 'expired' : 'open');

export const isInForce = (rule: Rule | undefined, now: Date): boolean =>
  rule !== undefined && (rule.endsAt === undefined || now.getTime() < Date.parse(rule.endsAt));

export const hasFourEyes = ({ fourEyes }: Proposals, now: Date): boolean => isInForce(fourEyes, now);

export const policiesInForce = ({ policies }: Proposals, now: Date): Policy[] => POLICIES.filter((policy) => isInForce(policies?.[policy], now));

export const PROPOSALS_FOLD: StateFold<Proposals> = {
  name: 'proposals',
  shape: 2,
  initial: { proposals: [] },
  evolve: (state, fact) => {
    const event = fact as unknown as ProposalEvent;
    const by = { actor: fact.meta.actor, reason: fact.meta.reason };
    const decided = (id: string, decision: Proposal['decision']): Proposals => ({ ...state, proposals: state.proposals.map((each) => (each.proposalId === id ? { ...each, decision } : each)) });
    switch (event.type) {
      case 'ProposalMade':
        return { ...state, proposals: [{ ...event.data, ...by, proposedAt: fact.at }, ...withoutOldest(state.proposals, fact)] };
      case 'ProposalApproved':
        return decided(event.data.proposalId, { verdict: 'approved', ...by, at: fact.at, planHash: event.data.planHash, operationId: event.data.operationId });
      case 'ProposalUsed':
        return { ...state, proposals: state.proposals.map((each) => (each.proposalId === event.data.proposalId ? { ...each, usedAt: fact.at } : each)) };
      case 'ApprovalVoided':
        return decided(event.data.proposalId, undefined);
      case 'ProposalRejected':
        return decided(event.data.proposalId, { verdict: 'rejected', ...by, at: fact.at });
      case 'ProposalWithdrawn':
        return decided(event.data.proposalId, { verdict: 'withdrawn', ...by, at: fact.at });
      case 'FourEyesTurnedOn':
        return { ...state, fourEyes: {} };
      case 'FourEyesTurnedOff':
        return { ...state, fourEyes: { endsAt: event.data.endsAt, endedBy: event.data.by } };
      case 'PolicyTurnedOn':
        return { ...state, policies: { ...state.policies, [event.data.policy]: {} } };
      case 'PolicyTurnedOff':
        return { ...state, policies: { ...state.policies, [event.data.policy]: { endsAt: event.data.endsAt, endedBy: event.data.by } } };
      default:
        return state;
    }
  },
};

const withoutOldest = (proposals: readonly Proposal[], { at }: RecordedFact): Proposal[] => {
  const dropped = proposals.filter((each) => stateOfProposal(each, new Date(at)) !== 'open').slice(CLOSED_MAX);
  return proposals.filter((each) => !dropped.includes(each));
};

export const decideProposal = ({ proposals }: Proposals, project: string, proposed: Omit<Proposed, 'expiresAt'>, now: Date): Decision<ProposalEvent> => {
  const open = proposals.filter((each) => stateOfProposal(each, now) === 'open');
  const { identity, holder } = proposed.proposer;
  // A person's agents share one limit, or more tokens would raise it. The person has their own, which no agent can use up.
  const own = open.filter(({ proposer }) => (holder === undefined ? proposer.identity === identity : proposer.holder === holder));
  if (own.length >= OPEN_PER_PROPOSER_MAX) {
    const who = holder === undefined ? `${identity} has` : `The agents of ${holder} have`;
    return refuse('conflict', 'too-many-proposals', `${who} ${OPEN_PER_PROPOSER_MAX} open proposals. Withdraw one, or wait until one is decided.`);
  }
  if (open.length >= OPEN_PROPOSALS_MAX) return refuse('conflict', 'too-many-proposals', `The project has ${OPEN_PROPOSALS_MAX} open proposals. Wait until one is decided.`);
  return accept({ type: 'ProposalMade', data: { project, ...proposed, expiresAt: new Date(now.getTime() + PROPOSAL_VALID_MS).toISOString() } });
};

/** Why the proposal can no longer be approved, rejected or withdrawn. */
export const whyClosed = (proposal: Proposal, now: Date): Refusal | undefined => {
  const { proposalId, decision, expiresAt } = proposal;
  if (decision !== undefined) return { kind: 'conflict', code: 'proposal-decided', detail: `Proposal ${proposalId} was already ${decision.verdict} by ${decision.actor}.` };
  return stateOfProposal(proposal, now) === 'open' ? undefined : { kind: 'conflict', code: 'proposal-expired', detail: `Proposal ${proposalId} expired at ${expiresAt}. It has to be proposed again.` };
};

/**
 * Why the approver counts as the proposer. A person may approve what a token that they have created proposes, which is how scripts are supervised.
 * Where four eyes are required, that would be the same two eyes.
 */
export const whySameParty = (proposer: Party, approver: Party, needsFourEyes: boolean): string | undefined => {
  if (approver.lineage.includes(proposer.identity)) return `${proposer.identity} has proposed this, so neither they nor their tokens can approve it. Ask somebody else.`;
  const shared = needsFourEyes ? sharedBy(proposer, approver) : undefined;
  return shared && `The token that proposed this goes back to ${shared}, and the project requires four eyes. Ask somebody else.`;
};

const sharedBy = (one: Party, other: Party): string | undefined => one.lineage.find((identity) => other.lineage.includes(identity));

export const aboutProposal = (project: string, { proposalId, kind, clusterId, clusterName, nodeId }: Proposed): AboutProposal => ({ project, proposalId, kind, clusterId, clusterName, nodeId });

interface Turn {
  readonly enabled: boolean;
  readonly by: Party;
}

/** Turning the rule off takes a second person or a day's notice. Otherwise one person could turn it off, act, and turn it on again. */
export const decideFourEyes = (state: Proposals, project: string, turn: Turn, now: Date): Decision<ProposalEvent> => {
  if (!changesRule(state.fourEyes, turn, now)) return accept();
  if (turn.enabled) return accept({ type: 'FourEyesTurnedOn', data: { project } });
  return accept({ type: 'FourEyesTurnedOff', data: { project, by: turn.by, endsAt: endOf(state.fourEyes, true, now) } });
};

/** A policy ends as four eyes do. Where nothing needs a second person it ends at once, since one person could delete the clusters too. */
export const decidePolicy = (state: Proposals, project: string, policy: Policy, turn: Turn, now: Date): Decision<ProposalEvent> => {
  const rule = state.policies?.[policy];
  if (!changesRule(rule, turn, now)) return accept();
  if (turn.enabled && policy === 'approve-settings' && !hasFourEyes(state, now)) {
    return refuse('conflict', 'four-eyes-off', 'The policy approve-settings extends four eyes. Run ./holdfast proposals four-eyes on first.');
  }
  const needsNotice = hasFourEyes(state, now) || isInForce(state.policies?.['approve-settings'], now);
  if (turn.enabled) return accept({ type: 'PolicyTurnedOn', data: { project, policy } });
  return accept({ type: 'PolicyTurnedOff', data: { project, policy, by: turn.by, endsAt: endOf(rule, needsNotice, now) } });
};

const changesRule = (rule: Rule | undefined, { enabled, by }: Turn, now: Date): boolean => {
  const first = rule?.endedBy;
  if (enabled) return rule === undefined || first !== undefined;
  return isInForce(rule, now) && (first === undefined || sharedBy(first, by) === undefined);
};

const endOf = (rule: Rule | undefined, needsNotice: boolean, now: Date): string =>
  new Date(now.getTime() + (needsNotice && rule?.endedBy === undefined ? FOUR_EYES_NOTICE_MS : 0)).toISOString();
