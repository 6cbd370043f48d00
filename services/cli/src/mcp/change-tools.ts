// Tools that plan and propose. Their only writes are a new proposal and its withdrawal.
import { z } from 'zod';
import type { components } from '@holdfast/client';
import { operationNamed, OPERATIONS } from '@holdfast/workflows/operations';
import type { Session } from './agent-session.js';
import { PAGE, pageOf } from './bounds.js';
import { checkRequest, inputSchemaOf, needsCluster } from './operation-input.js';
import { CLUSTER, identifier, tool, type Tool } from './tool.js';

type Schemas = components['schemas'];

const OPERATION = z.enum(OPERATIONS.map(({ name }) => name));
const PROPOSAL_ID = identifier('The id of a proposal.');
const REASON = z.string().trim().min(1, 'Expected a reason.').max(500);
const REQUEST = {
  operation: OPERATION,
  cluster: CLUSTER.optional().describe('The name or id of the cluster. Leave it out only for a deployment.'),
  input: z.record(z.string().max(100), z.unknown()).default({}).describe('The operation’s fields, as describe_operations gives them.'),
};

/** A plan of many nodes has hundreds of steps, so each gets one line. */
const compactPlan = ({ steps, ...plan }: Schemas['OperationPlan']): object => ({
  ...plan,
  steps: steps.map(({ title, afterPointOfNoReturn }) => (afterPointOfNoReturn ? `${title} (cannot be undone)` : title)),
});

const describeOperations = tool({
  name: 'describe_operations',
  description: 'Lists the kinds of operation that can be planned and proposed. With `operation`, returns the JSON Schema of its `input`.',
  input: z.strictObject({ operation: OPERATION.optional() }),
  run: (_session, { operation: named }) => {
    if (named === undefined) return Promise.resolve({ items: OPERATIONS.map(({ name, summary }) => ({ operation: name, summary })) });
    const operation = operationNamed(named);
    return Promise.resolve({ operation: named, summary: operation.summary, needsCluster: needsCluster(operation), input: inputSchemaOf(operation) });
  },
});

const planOperation = tool({
  name: 'plan_operation',
  description: 'Shows what an operation would do: steps, write pause, data at risk, cost, warnings and how to undo it; or why it is refused. Changes nothing.',
  input: z.strictObject(REQUEST),
  run: async ({ api }, { operation, cluster, input }) => {
    checkRequest(operationNamed(operation), cluster, input);
    const body = { operation, input } as never;
    const { plan, ...rest } = await (cluster === undefined
      ? api.POST('/v1/plans', { body })
      : api.POST('/v1/clusters/{cluster}/plans', { params: { path: { cluster } }, body }));
    return { ...rest, plan: compactPlan(plan) };
  },
});

const proposeOperation = tool({
  name: 'propose_operation',
  description:
    'Asks a person to approve an operation. Nothing runs until they do, and the proposal expires after a day. ' +
    'If the same is already proposed and open, returns that proposal with its original reason.',
  effect: 'adds',
  input: z.strictObject({
    ...REQUEST,
    reason: REASON.describe('Why it is needed, for the person who decides. It is stored in the audit.'),
    planHash: z.string().max(64).optional().describe('From plan_operation. The proposal is refused if the plan has changed since.'),
    inWindow: z.boolean().optional().describe('Once approved, wait for the cluster’s maintenance window.'),
  }),
  run: async (session, { inWindow, ...wish }) => {
    const { api } = session;
    checkRequest(operationNamed(wish.operation), wish.cluster, wish.input);
    const body = { ...wish, ...(inWindow === true && { inWindow }), reuse: true } as Schemas['ProposalBody'];
    return viewProposal(session, await api.POST('/v1/proposals', { body }));
  },
});

/** Leaves out `whyNot`, which says why the caller cannot approve: an agent never can. */
const viewProposal = ({ project }: Session, { plan, newPlan, whyNot: _whyNot, ...proposal }: Schemas['Proposal']): object => {
  const command = `./holdfast proposals approve ${proposal.id}${project === undefined ? '' : ` --project ${project}`}`;
  const approval = `Nothing has been done yet. A person can approve it in the dashboard under Approvals, or with: ${command}`;
  return {
    ...proposal,
    ...(proposal.state === 'open' && { approval }),
    plan: compactPlan(plan),
    newPlan: newPlan && { ...newPlan, plan: compactPlan(newPlan.plan) },
  };
};

const listProposals = tool({
  name: 'list_proposals',
  description: 'Lists the open proposals and the last hundred others, newest first.',
  input: z.strictObject({ state: z.enum(['open', 'approved', 'rejected', 'withdrawn', 'expired', 'interrupted']).optional(), ...PAGE }),
  run: async ({ api }, { state, ...page }) => pageOf((await api.GET('/v1/proposals', { params: { query: { state } } })).items, page),
});

const getProposal = tool({
  name: 'get_proposal',
  description: 'Shows a proposal, its plan and the decision. Once it is approved, follow `decision.operationId` with get_operation.',
  input: z.strictObject({ proposalId: PROPOSAL_ID }),
  run: async (session, { proposalId: proposal }) =>
    viewProposal(session, await session.api.GET('/v1/proposals/{proposal}', { params: { path: { proposal } } })),
});

const withdrawProposal = tool({
  name: 'withdraw_proposal',
  description: 'Withdraws an open proposal of your own, so that nobody can approve it.',
  effect: 'removes',
  input: z.strictObject({ proposalId: PROPOSAL_ID, reason: REASON.optional() }),
  run: async ({ api }, { proposalId: proposal, reason }) => {
    const { id, state } = await api.POST('/v1/proposals/{proposal}/withdraw', { params: { path: { proposal } }, body: { reason } });
    return { id, state };
  },
});

export const CHANGE_TOOLS: readonly Tool[] = [describeOperations, planOperation, proposeOperation, listProposals, getProposal, withdrawProposal];
