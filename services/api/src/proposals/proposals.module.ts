import { hasFourEyes, stateOfProposal, type Proposal } from '@holdfast/domain';
import { nameToConfirm, OPERATIONS, detailsOfProposal, titleOfProposal } from '@holdfast/workflows/operations';
import { Body, Controller, Get, Inject, Module, Param, Post, Put, Query } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import { z } from 'zod';
import { requirePermission } from '../access/permissions.js';
import { ClustersModule } from '../clusters/clusters.module.js';
import { Answers, Context, reason, type RequestContext } from '../http/requests.js';
import { acceptedOperation, type AcceptedOperation } from '../operations/accepted-answer.js';
import { AGREEMENT, planOrderOf, windowFieldOf } from '../operations/operation-request.js';
import { OperationsModule } from '../operations/operations.module.js';
import { Problem } from '../problems/problem.js';
import { withSubjects } from '../operations/plan-subjects.js';
import { operationPlan } from '../views/operation.view.js';
import { PoliciesController } from './policies.controller.js';
import type { ProposalsNow } from './proposal-stream.js';
import { findProposal, mayWithdraw, operationOf, ProposalsService, type ProposalWish } from './proposals.service.js';

const cluster = z.string().max(200).optional().meta({ description: 'Id or name; absent for a deployment.' });
const reuse = z.boolean().optional().meta({ description: 'If the same is already proposed and open, returns that proposal instead of a new one.' });
const wishes = OPERATIONS.map((operation) => planOrderOf(operation).extend({ cluster, reuse, ...AGREEMENT, ...windowFieldOf(operation) }));
const proposalBody = z.discriminatedUnion('operation', wishes as [(typeof wishes)[number], ...typeof wishes]).meta({ id: 'ProposalBody' });

const approvalBody = z
  .strictObject({
    planHash: AGREEMENT.planHash.unwrap().meta({ description: 'The plan that is approved: the proposed one, or the current one if they differ.', example: '9b2e'.repeat(16) }),
    confirm: z.string().max(200).optional().meta({ description: 'The name in `nameToType`, typed as confirmation.' }),
    reason,
  })
  .meta({ id: 'ApprovalBody' });
const reasonBody = z.strictObject({ reason }).optional();
const fourEyesBody = z.strictObject({ enabled: z.boolean(), reason }).meta({ id: 'FourEyesBody' });

const proposalState = z.enum(['open', 'approved', 'rejected', 'withdrawn', 'expired', 'interrupted']).meta({ description: '`interrupted`: it was approved, but the API failed before it accepted the operation. Nothing was done.' });
const listQuery = z.strictObject({ state: proposalState.optional() });

const proposalRow = z
  .object({
    id: z.string(),
    state: proposalState,
    kind: z.string(),
    title: z.string().meta({ example: 'Create user reports in shop' }),
    cluster: z.object({ id: z.string().optional().meta({ description: 'Absent for a deployment.' }), name: z.string() }),
    node: z.string().optional().meta({ description: 'Name.' }),
    actor: z.string(),
    byAgent: z.literal(true).optional().meta({ description: 'It was proposed with a token that can only read and propose.' }),
    reason: z.string().optional(),
    inWindow: z.literal(true).optional().meta({ description: 'Once approved, it waits for the maintenance window.' }),
    request: z
      .object({ summary: z.string(), usedAt: z.iso.datetime().optional() })
      .optional()
      .meta({ description: 'It is a request that the policy approve-settings holds. If it concerns no cluster, `cluster.name` is the project’s.' }),
    proposedAt: z.iso.datetime(),
    expiresAt: z.iso.datetime(),
    planHash: z.string(),
    decision: z.object({ actor: z.string(), at: z.iso.datetime(), reason: z.string().optional(), planHash: z.string().optional(), operationId: z.string().optional() }).optional(),
  })
  .meta({ id: 'ProposalRow' });
type ProposalRow = z.infer<typeof proposalRow>;

const proposalView = proposalRow
  .extend({
    input: z.record(z.string(), z.unknown()),
    details: z.array(z.object({ label: z.string(), values: z.array(z.string()) })).meta({ description: 'The input in words.' }),
    plan: operationPlan,
    newPlan: z.object({ plan: operationPlan, planHash: z.string() }).optional().meta({ description: 'The plan as it would be now, if it differs. It can be approved instead.' }),
    nameToType: z.string().optional().meta({ description: 'An approval needs it as `confirm`.' }),
    whyNot: z.string().optional().meta({ description: 'Why the caller cannot approve the open proposal now.' }),
    isYours: z.boolean().meta({ description: 'Whether the caller may withdraw it.' }),
  })
  .meta({ id: 'Proposal' });
type ProposalView = z.infer<typeof proposalView>;

const fourEyesView = z
  .object({
    enabled: z.boolean(),
    endsAt: z.iso.datetime().optional().meta({ description: 'One person has turned it off; a second person can make that take effect sooner.' }),
    endedBy: z.string().optional(),
  })
  .meta({ id: 'FourEyes' });
type FourEyesView = z.infer<typeof fourEyesView>;

/** Longer than an acceptance can take after its approval was recorded. */
const ACCEPTANCE_MS_MAX = 120_000;

@ApiTags('proposals')
@Controller('v1')
class ProposalsController {
  constructor(@Inject(ProposalsService) private readonly proposals: ProposalsService) {}

  @Get('proposals')
  @Answers(200, 'Lists the open proposals and the last hundred others, newest first.', z.object({ items: z.array(proposalRow) }).meta({ id: 'ProposalList' }))
  async list(@Context() context: RequestContext, @Query({ schema: listQuery }) { state }: z.infer<typeof listQuery>): Promise<{ items: ProposalRow[] }> {
    const current = await this.proposals.read(context);
    const items: ProposalRow[] = [];
    for (const proposal of current.state.proposals) items.push(await this.rowOf(context, proposal, current));
    return { items: items.filter((row) => state === undefined || row.state === state) };
  }

  @Post('proposals')
  @Answers(201, 'Proposes an operation. Nothing is done until a person approves its plan, within a day.', proposalView)
  async propose(@Context() context: RequestContext, @Body({ schema: proposalBody }) body: ProposalWish): Promise<ProposalView> {
    return this.show({ ...context, ifMatch: undefined }, await this.proposals.propose(context, body));
  }

  @Get('proposals/:proposal')
  @Answers(200, 'Shows a proposal with its plan, and the current plan if the cluster has changed since.', proposalView)
  async show(@Context() context: RequestContext, @Param('proposal') id: string): Promise<ProposalView> {
    const current = await this.proposals.read(context);
    const proposal = findProposal(current, id);
    const row = await this.rowOf(context, proposal, current);
    const plan = withSubjects(proposal) as ProposalView['plan'];
    const view = { ...row, input: proposal.input, details: detailsOfProposal(proposal), plan, isYours: mayWithdraw(context.token, proposal) };
    if (row.state !== 'open') return view;
    const found: Partial<ProposalView> = {};
    try {
      const { plan, planHash, needs } = proposal.request ? { ...view, needs: undefined } : await this.proposals.plan(context, proposal);
      if (planHash !== proposal.planHash) found.newPlan = { plan: plan as ProposalView['plan'], planHash };
      else found.plan = plan as ProposalView['plan'];
      const operation = proposal.request ? undefined : operationOf(proposal.kind);
      if (operation?.confirm) found.nameToType = nameToConfirm(operation, proposal.input) ?? proposal.nodeName ?? proposal.clusterName;
      await this.proposals.requireApprover(context, proposal, current);
      for (const permission of ['proposal.decide', needs?.permission]) if (permission !== undefined) requirePermission(context.token, permission);
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      found.whyNot = error.detail;
    }
    return { ...view, ...found };
  }

  @Post('proposals/:proposal/approve')
  @Answers(202, "Approves the plan with this hash, and accepts the operation. Needs a person other than the proposer, with the operation's permissions.", acceptedOperation)
  approve(@Context() context: RequestContext, @Param('proposal') id: string, @Body({ schema: approvalBody }) body: z.infer<typeof approvalBody>): Promise<AcceptedOperation> {
    return this.proposals.approve(context, id, body);
  }

  @Post('proposals/:proposal/permit')
  @ApiBody({ required: false })
  @Answers(200, 'Approves a request that the policy approve-settings holds. Its sender can repeat it once, until the proposal expires.', proposalView)
  async permit(
    @Context() context: RequestContext,
    @Param('proposal') id: string,
    @Body({ schema: reasonBody }) body: z.infer<typeof reasonBody>,
  ): Promise<ProposalView> {
    await this.proposals.permit(context, id, body?.reason);
    return this.show(context, id);
  }

  @Post('proposals/:proposal/reject')
  @ApiBody({ required: false })
  @Answers(200, 'Rejects a proposal. Needs a person.', proposalView)
  async reject(@Context() context: RequestContext, @Param('proposal') id: string, @Body({ schema: reasonBody }) body: z.infer<typeof reasonBody>): Promise<ProposalView> {
    await this.proposals.reject(context, id, body?.reason);
    return this.show(context, id);
  }

  @Post('proposals/:proposal/withdraw')
  @ApiBody({ required: false })
  @Answers(200, "Withdraws one of the caller's proposals.", proposalView)
  async withdraw(@Context() context: RequestContext, @Param('proposal') id: string, @Body({ schema: reasonBody }) body: z.infer<typeof reasonBody>): Promise<ProposalView> {
    await this.proposals.withdraw(context, id, body?.reason);
    return this.show(context, id);
  }

  @Get('four-eyes')
  @Answers(200, 'Shows whether dangerous operations of the project need the approval of a second person.', fourEyesView)
  async fourEyes(@Context() context: RequestContext): Promise<FourEyesView> {
    const { state, now } = await this.proposals.read(context);
    return hasFourEyes(state, now) ? { enabled: true, endsAt: state.fourEyes?.endsAt, endedBy: state.fourEyes?.endedBy?.identity } : { enabled: false };
  }

  @Put('four-eyes')
  @Answers(200, 'Turns four eyes on at once. Turns them off after a day, or as soon as a second person does the same.', fourEyesView)
  async setFourEyes(@Context() context: RequestContext, @Body({ schema: fourEyesBody }) body: z.infer<typeof fourEyesBody>): Promise<FourEyesView> {
    await this.proposals.setFourEyes(context, body.enabled, body.reason);
    return this.fourEyes(context);
  }

  private async rowOf(context: RequestContext, proposal: Proposal, { now }: ProposalsNow): Promise<ProposalRow> {
    const { proposalId: id, kind, clusterId, clusterName, nodeName: node, actor, reason: because, proposedAt, expiresAt, planHash, decision, inWindow } = proposal;
    const dueAt = new Date(Date.parse(decision?.at ?? '') + ACCEPTANCE_MS_MAX);
    const isMissing = decision?.operationId !== undefined && now > dueAt && !(await this.proposals.wasAccepted(decision.operationId));
    const isInterrupted = isMissing && !(await this.proposals.wasScheduled(context, proposal, dueAt));
    const decided = decision && { actor: decision.actor, at: decision.at, reason: decision.reason, planHash: decision.planHash, operationId: isInterrupted ? undefined : decision.operationId };
    const state = isInterrupted ? 'interrupted' : stateOfProposal(proposal, now);
    const request = proposal.request && { summary: proposal.request.summary, usedAt: proposal.usedAt };
    const subject = { title: titleOfProposal(proposal), cluster: { id: clusterId, name: clusterName }, node, request };
    return { id, state, kind, ...subject, inWindow, actor, byAgent: proposal.proposer.isAgent, reason: because, proposedAt, expiresAt, planHash, decision: decided };
  }
}

@Module({ imports: [ClustersModule, OperationsModule], controllers: [ProposalsController, PoliciesController], providers: [ProposalsService] })
export class ProposalsModule {}
