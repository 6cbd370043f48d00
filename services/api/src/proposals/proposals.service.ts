import {
  aboutProposal, accept, decideFourEyes, decideProposal, findNode, findScheduled, needsSecondPerson, VersionConflict,
  decidePolicy, stateOfProposal, whyClosed, whySameParty, type Policy,
  type Cluster, type Decision, type EventStore, type OperationRequest, type Party, type Proposal, type ProposalEvent, type Proposals, type Proposed,
} from '@holdfast/domain';
import { ApiTokens, type AuthenticatedToken } from '@holdfast/infra/access';
import { canonicalJson, digestOf } from '@holdfast/infra/digest';
import { isAboutNode, OPERATIONS, type Operation } from '@holdfast/workflows/operations';
import { Inject, Injectable } from '@nestjs/common';
import { v4 } from 'uuid';
import { allows, requirePermission } from '../access/permissions.js';
import { EVENT_STORE } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import { requireUnchanged } from '../clusters/precondition.js';
import type { RequestContext } from '../http/requests.js';
import { needsFourEyes, OperationAcceptance, OperationPlanner, type PlannedOperation } from '../operations/accept-operation.js';
import type { AcceptedOperation } from '../operations/accepted-answer.js';
import { withExactTimes } from '../operations/clean-input.js';
import { requestOf, splitSecrets } from '../operations/operation-request.js';
import { malformed, notFound, Problem, refused } from '../problems/problem.js';
import { Schedules } from '../schedule/schedules.service.js';
import { holderOfAgent, identityOf, partyOf, readProposals, recordProposals, type ProposalsNow } from './proposal-stream.js';

export interface ProposalWish {
  readonly operation: string;
  /** Id or name. */
  readonly cluster?: string | undefined;
  /** As for a plan: the operation's fields, and `node`. */
  readonly input?: Readonly<Record<string, unknown>> | undefined;
  readonly planHash?: string | undefined;
  readonly inWindow?: boolean | undefined;
  readonly reuse?: boolean | undefined;
  readonly reason?: string | undefined;
}

/** Proposes plans and decides about them. Every decision is one append at the version that was read, so of two at once only one counts. */
@Injectable()
export class ProposalsService {
  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(ApiTokens) private readonly tokens: ApiTokens,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(OperationPlanner) private readonly planner: OperationPlanner,
    @Inject(OperationAcceptance) private readonly acceptance: OperationAcceptance,
    @Inject(Schedules) private readonly schedules: Schedules,
  ) {}

  read(context: RequestContext): Promise<ProposalsNow> {
    return readProposals(this.store, context);
  }

  /** Returns the proposal's id. Throws what the operation's plan would be refused with. */
  async propose(context: RequestContext, wish: ProposalWish): Promise<string> {
    const { project, actor, idempotencyKey } = context;
    const proposalId = `pr-${digestOf([project, actor, idempotencyKey ?? v4()]).slice(0, 16)}`;
    const subject: Subject = { ...(await this.subjectOf(context, wish)), ...(wish.inWindow === true && { inWindow: true }) };
    const { pins } = operationOf(subject.kind);
    const isRepeat = ({ proposals }: Proposals): boolean => {
      const first = proposals.find((each) => each.proposalId === proposalId);
      // The first has also the field that was pinned.
      const input = { ...(pins && { [pins.field]: first?.input[pins.field] }), ...subject.input };
      if (first === undefined || isSameSubject(first, { ...subject, input })) return first !== undefined;
      throw new Problem(409, 'idempotency-key-reused', 'This Idempotency-Key was used for another proposal.');
    };
    if (isRepeat((await this.read(context)).state)) return proposalId;
    const { plan, planHash, clusterName, request } = await this.plan(context, subject);
    const pinned = { ...subject, input: { ...subject.input, ...(pins && { [pins.field]: pins.to(request.input) }) } };
    if (wish.planHash !== undefined && wish.planHash !== planHash) throw new Problem(412, 'plan-changed', 'The plan has changed and no longer has this hash. Review the new plan and send its hash.', { plan, planHash });
    const proposed = { ...pinned, proposalId, clusterName: subject.clusterName ?? clusterName, plan, planHash, proposer: await this.partyOf(context.token) };
    let reused: Proposal | undefined;
    await this.record(context, wish.reason, (current) => {
      if (isRepeat(current.state)) return accept();
      reused = wish.reuse === true ? findEqual(current, pinned, context.token) : undefined;
      return reused === undefined ? decideProposal(current.state, project, proposed, current.now) : accept();
    });
    return reused?.proposalId ?? proposalId;
  }

  /** The plan as it would be now. Throws its refusal. */
  async plan(context: RequestContext, subject: Subject): Promise<PlannedOperation> {
    const { clusterId, input } = subject;
    const history = await (clusterId === undefined ? this.locator.findByName(context, String(input['name'])) : this.locator.find(context, clusterId));
    await requireUnchanged(this.store, context, history?.cluster);
    return this.planner.plan(requestFor(subject), history, context, clusterId ?? '');
  }

  /** Throws 403 unless the caller may approve this proposal now. Acceptance checks the permissions that depend on the cluster's state. */
  async requireApprover({ token }: RequestContext, proposal: Proposal, { state, now }: ProposalsNow): Promise<void> {
    const { kind, input, request, proposer } = proposal;
    const operation = request === undefined ? operationOf(kind) : undefined;
    requirePerson(token);
    const needsTwo = operation === undefined || needsSecondPerson(state, operation.sets, needsFourEyes(operation, input), now);
    const why = whySameParty(proposer, await this.partyOf(token), needsTwo);
    if (why !== undefined) throw new Problem(403, 'own-proposal', why);
    const permissions = request?.permissions ?? [operation?.permission, operation?.furtherPermission?.(input as never)];
    for (const permission of permissions) if (permission !== undefined) requirePermission(token, permission);
  }

  /** Approves a held request, which its sender can then repeat once. */
  async permit(context: RequestContext, id: string, reason: string | undefined): Promise<void> {
    const current = await this.read(context);
    const proposal = openProposal(current, id);
    if (proposal.request === undefined) throw wrongApproval(id, 'starts an operation', 'approve');
    await this.requireApprover(context, proposal, current);
    const data = { ...aboutProposal(context.project, proposal), planHash: proposal.planHash };
    await this.record(context, reason, (then) => (openProposal(then, id), accept({ type: 'ProposalApproved', data })));
  }

  /** Accepts the operation in the approver's name. Throws 412 with the present plan if that does not have the given hash. */
  async approve(context: RequestContext, id: string, { planHash, confirm = '', reason }: { planHash: string; confirm?: string | undefined; reason?: string | undefined }): Promise<AcceptedOperation> {
    const current = await this.read(context);
    const proposal = openProposal(current, id);
    if (proposal.request !== undefined) throw wrongApproval(id, 'starts no operation', 'permit');
    await this.requireApprover(context, proposal, current);
    const about = aboutProposal(context.project, proposal);
    let approved: string | undefined;
    const recordApproval = async (operationId: string): Promise<void> => {
      if (approved !== undefined) return;
      await this.record(context, reason, (then) => (openProposal(then, id), accept({ type: 'ProposalApproved', data: { ...about, planHash, operationId } })));
      approved = operationId;
    };
    try {
      return await (proposal.inWindow ? this.schedules : this.acceptance).accept({
        kind: proposal.kind,
        context: { ...context, idempotencyKey: undefined },
        target: proposal.clusterId === undefined ? { newName: proposal.clusterName } : { cluster: proposal.clusterId },
        request: requestFor(proposal, confirm),
        body: proposal.input,
        reason: `Proposal ${id} of ${proposal.actor}${proposal.reason === undefined ? '.' : `: ${proposal.reason}`}`,
        planHash,
        recordApproval,
      });
    } catch (error) {
      // Another approval may have won, and be the cause of the refusal.
      if (approved === undefined && error instanceof Problem) openProposal(await this.read(context), id);
      // After any other error the operation may still be accepted, so the approval stays spent.
      const isRefused = error instanceof Problem || error instanceof VersionConflict;
      if (approved !== undefined && isRefused && !(await this.wasAccepted(approved))) await this.record(context, undefined, () => accept({ type: 'ApprovalVoided', data: { ...about, cause: error instanceof Problem ? error.detail : error.message } }));
      throw error;
    }
  }

  async reject(context: RequestContext, id: string, reason: string | undefined): Promise<void> {
    requirePerson(context.token);
    await this.record(context, reason, (current) => accept({ type: 'ProposalRejected', data: aboutProposal(context.project, openProposal(current, id)) }));
  }

  async withdraw(context: RequestContext, id: string, reason: string | undefined): Promise<void> {
    await this.record(context, reason, (current) => {
      const proposal = openProposal(current, id);
      if (!mayWithdraw(context.token, proposal)) {
        throw new Problem(403, 'forbidden', `Only ${proposal.proposer.identity} can withdraw proposal ${id}. Others can reject it.`);
      }
      return accept({ type: 'ProposalWithdrawn', data: aboutProposal(context.project, proposal) });
    });
  }

  async setFourEyes(context: RequestContext, enabled: boolean, reason: string | undefined): Promise<void> {
    const by = await this.partyOf(context.token);
    await this.record(context, reason, ({ state, now }) => decideFourEyes(state, context.project, { enabled, by }, now));
  }

  async setPolicy(context: RequestContext, policy: Policy, enabled: boolean, reason: string | undefined): Promise<void> {
    const by = await this.partyOf(context.token);
    await this.record(context, reason, ({ state, now }) => decidePolicy(state, context.project, policy, { enabled, by }, now));
  }

  async wasAccepted(operationId: string): Promise<boolean> {
    return (await this.store.readOperationBounds(operationId)).length > 0;
  }

  /** Reports whether the operation of a proposal was in its cluster's schedule at that time. */
  async wasScheduled(context: RequestContext, { inWindow, clusterId = '', decision }: Proposal, at: Date): Promise<boolean> {
    const then = inWindow && (await this.locator.load(context, clusterId, at));
    return then !== undefined && findScheduled(then.cluster, decision?.operationId ?? '') !== undefined;
  }

  /** Names become ids, so that an approval cannot hit another cluster or node that has taken the name since. */
  private async subjectOf(context: RequestContext, { operation: kind, cluster: named, input: { node, ...given } = {} }: ProposalWish): Promise<Subject> {
    const operation = operationOf(kind);
    const input = withExactTimes(operation, given);
    const [secret] = Object.keys(splitSecrets(operation, input).secrets);
    if (secret !== undefined) {
      throw new Problem(422, 'secret-in-proposal', `The field ${secret} is a secret, and a proposal is stored as an event. Request ${kind} directly.`);
    }
    if (operation.route.includes('{cluster}') !== (named !== undefined)) throw malformed([{ field: 'cluster', code: named === undefined ? 'required' : 'unknown-field', detail: named === undefined ? 'It is required.' : 'A deployment names its cluster in its input.' }]);
    if (named === undefined) return { kind, input };
    const { cluster } = await (operation.withBackups === undefined ? this.locator.findOr404(context, named) : this.locator.findBackups(context, named));
    const found = isAboutNode(operation) ? findNode(cluster, String(node)) : undefined;
    if (isAboutNode(operation) && found === undefined) throw notFound('unknown-node', `Cluster ${cluster.name} has no node ${String(node)}. It has: ${cluster.nodes.map(({ name }) => name).join(', ')}.`);
    return { kind, input, clusterId: cluster.id, clusterName: cluster.name, nodeId: found?.id, nodeName: found?.name };
  }

  private partyOf(caller: AuthenticatedToken): Promise<Party> {
    return partyOf(this.tokens, caller);
  }

  private record(context: RequestContext, reason: string | undefined, decide: (current: ProposalsNow) => Decision<ProposalEvent>): Promise<void> {
    return recordProposals(this.store, context, reason, decide);
  }
}

type Subject = Pick<Proposed, 'kind' | 'input' | 'clusterId' | 'nodeId' | 'nodeName' | 'inWindow'> & { readonly clusterName?: string };

const isSameSubject = (one: Subject, other: Subject): boolean =>
  (['kind', 'clusterId', 'nodeId', 'input', 'inWindow'] as const).every((name) => canonicalJson(one[name]) === canonicalJson(other[name]));

/** Its plan may be out of date: the approver is then shown the current one. */
const findEqual = ({ state, now }: ProposalsNow, subject: Subject, caller: AuthenticatedToken): Proposal | undefined =>
  state.proposals.findLast(
    (each) => stateOfProposal(each, now) === 'open' && isSameSubject(each, subject) && (allows(caller, 'proposal.read') || mayWithdraw(caller, each)),
  );

/** @param confirm the typed name; absent for a plan */
const requestFor = ({ kind, input, nodeId }: Subject, confirm?: string) => (cluster: Cluster): OperationRequest => requestOf(operationOf(kind), cluster, input, { node: nodeId, confirm });

/** A newer version may have made the proposal. */
export const operationOf = (kind: string): Operation => {
  const operation = OPERATIONS.find(({ name }) => name === kind);
  if (operation === undefined) throw new Problem(409, 'unknown-operation-kind', `This version of Holdfast has no operation ${kind}.`);
  return operation;
};

const wrongApproval = (id: string, what: string, route: string): Problem =>
  new Problem(409, 'wrong-approval', `Proposal ${id} ${what}. Use POST /v1/proposals/${id}/${route}, or the CLI of this version.`);

/** Throws 404. */
export const findProposal = ({ state }: ProposalsNow, id: string): Proposal => {
  const proposal = state.proposals.find(({ proposalId }) => proposalId === id);
  if (proposal === undefined) throw notFound('unknown-proposal', `There is no proposal ${id}. Old ones are only in the audit log.`);
  return proposal;
};

/** Throws 404, and 409 if it is decided or expired. */
const openProposal = (current: ProposalsNow, id: string): Proposal => {
  const proposal = findProposal(current, id);
  const refusal = whyClosed(proposal, current.now);
  if (refusal !== undefined) throw refused(refusal);
  return proposal;
};

/** A person may withdraw the proposals of their agent, but not the other way round. */
export const mayWithdraw = (caller: AuthenticatedToken, { actor, proposer }: Proposal): boolean =>
  holderOfAgent(caller) === undefined ? identityOf(caller) === (proposer.holder ?? proposer.identity) : caller.actor === actor;

/** A token of the installation counts as a person: without members, it is how people work. */
const requirePerson = ({ member }: AuthenticatedToken): void => {
  if (member?.kind === 'service-account') {
    throw new Problem(403, 'person-required', `${member.actor} is a service account, and only a person can approve or reject a proposal.`);
  }
};
