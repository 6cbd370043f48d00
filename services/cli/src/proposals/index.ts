import { Argument, Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi, type PlanAnswer } from '../client/holdfast-api.js';
import { reportAccepted, type OperationOptions } from '../client/operation-command.js';
import { confirmName, insist, type CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, showTime } from '../output/format.js';
import { renderPlan } from '../output/render-operation.js';
import { CliFailure, EXIT } from '../problem.js';

type Proposal = components['schemas']['Proposal'];

const subjectOf = ({ node, cluster }: Pick<Proposal, 'node' | 'cluster'>): string => (node === undefined ? cluster.name : `${node} of ${cluster.name}`);
const read = (api: HoldfastApi, proposal: string): Promise<Proposal> => api.GET('/v1/proposals/{proposal}', { params: { path: { proposal } } });

const listProposals: Leaf<{ state?: Proposal['state'] }> = {
  usage: 'list',
  summary: 'List the open proposals and the last hundred others, newest first',
  examples: ['./holdfast proposals list', './holdfast proposals list --state open --json'],
  options: [new Option('--state <state>', 'only those in this state').choices(['open', 'approved', 'rejected', 'withdrawn', 'expired', 'interrupted'])],
  run: async (context, _args, { state }) => {
    const page = await new HoldfastApi(context).GET('/v1/proposals', { params: { query: { state } } });
    context.rows(
      page.items,
      [
        { header: 'id', cell: (row) => row.id },
        { header: 'state', cell: (row) => row.state },
        { header: 'operation', cell: (row) => row.kind },
        { header: 'of', cell: (row) => subjectOf(row) },
        { header: 'proposed', cell: (row) => showTime(row.proposedAt, context.atTerminal) },
        { header: 'by', cell: (row) => row.actor },
        { header: 'decided by', cell: (row) => row.decision?.actor },
        { header: 'reason', cell: (row) => row.reason },
        { header: 'agent', cell: (row) => (row.byAgent ? 'yes' : undefined) },
        { header: 'title', cell: (row) => row.title },
      ],
      page,
      state === undefined ? 'There are no proposals.' : `No proposals are ${state}.`,
    );
  },
};

const showProposal: Leaf<object> = {
  usage: 'show <proposal>',
  summary: 'Show a proposal, its plan, and any changes to the plan',
  examples: ['./holdfast proposals show pr-4f1c9a7be2d0c355', './holdfast proposals show pr-4f1c9a7be2d0c355 --json'],
  run: async (context, [id = '']) => {
    const proposal = await read(new HoldfastApi(context), id);
    context.document(proposal);
    context.print(renderProposal(proposal));
  },
};

const renderProposal = (proposal: Proposal): string => {
  const { id, state, title, actor, reason, details, proposedAt, expiresAt, decision, newPlan, whyNot, request } = proposal;
  const head = [
    `Proposal ${id} is ${state}${state === 'open' ? ` until ${expiresAt}` : ''}: ${title}`,
    `Proposed by ${actor}${proposal.byAgent ? ' (an agent)' : ''} at ${proposedAt}${reason === undefined ? '' : `: ${reason}`}`,
    ...details.flatMap(({ label, values }) => values.map((value) => `  ${label}: ${value}`)),
    request?.summary,
    request && (request.usedAt ? `Its sender used it at ${request.usedAt}.` : `Once approved, its sender can repeat it once, before ${expiresAt}.`),
    proposal.inWindow && 'Once approved, it waits for the maintenance window.',
    decision && `Decided by ${decision.actor} at ${decision.at}${decision.reason === undefined ? '' : `: ${decision.reason}`}`,
    decision?.operationId && `Operation: ${decision.operationId}`,
    whyNot && `You cannot approve it now. ${whyNot}`,
  ];
  const linesOf = ({ plan, planHash }: Pick<PlanAnswer, 'plan' | 'planHash'>): string[] => renderPlan({ plan, planHash }).trimEnd().split('\n');
  const [before, now] = [linesOf(proposal), newPlan && linesOf(newPlan)];
  const marked = (mark: string, lines: readonly string[], other: readonly string[]): string[] => lines.map((line) => `${other.includes(line) ? ' ' : mark} ${line}`);
  const plans = now === undefined ? before : ['The plan has changed. Proposed plan:', ...marked('-', before, now), '', 'Current plan:', ...marked('+', now, before)];
  return `${[...head.flatMap((line) => (line === undefined ? [] : [escapeLine(line)])), ...(request ? [] : ['', ...plans])].join('\n')}\n`;
};

const approve: Leaf<OperationOptions> = {
  usage: 'approve <proposal>',
  summary: "Approve a proposal's plan, and run its operation in your name",
  examples: ['./holdfast proposals approve pr-4f1c9a7be2d0c355', './holdfast proposals approve pr-4f1c9a7be2d0c355 --plan-hash 9b2e… --confirm shop --no-wait'],
  options: [
    new Option('--plan-hash <hash>', 'the hash of the plan that you reviewed; skips the prompt'),
    new Option('--confirm <name>', 'the name of the cluster or node, for a dangerous operation; asked for in a terminal'),
    new Option('--wait', 'wait until it finishes, and print the steps (default in a terminal)'),
    new Option('--no-wait', 'return as soon as the operation is accepted'),
    reasonOption(),
  ],
  run: async (context, [id = ''], options) => {
    const api = new HoldfastApi(context);
    const proposal = await read(api, id);
    // The API says why it cannot be approved, with its code.
    const isHopeless = proposal.state !== 'open' || proposal.whyNot !== undefined;
    if (proposal.request !== undefined) return permit(context, api, proposal, isHopeless, options);
    const planHash = options.planHash ?? (isHopeless ? proposal.planHash : await agreedHash(context, proposal));
    const { nameToType, node } = proposal;
    const what = node === undefined ? (nameToType === proposal.cluster.name ? 'cluster' : 'database or user') : 'node';
    const confirm = nameToType === undefined || isHopeless ? options.confirm : await confirmName(context, what, nameToType, options.confirm);
    const accepted = await api.POST('/v1/proposals/{proposal}/approve', { params: { path: { proposal: id } }, body: { planHash, confirm, reason: options.reason } });
    return reportAccepted(context, api, accepted, options);
  },
};

/** A held request never changes, so its id says what is approved. */
const permit = async (context: CliContext, api: HoldfastApi, proposal: Proposal, isHopeless: boolean, options: OperationOptions): Promise<void> => {
  if (!isHopeless && options.planHash !== proposal.planHash) {
    context.streams.err.write(renderProposal(proposal));
    await insist(context, 'Approve this request?');
  }
  const approved = await api.POST('/v1/proposals/{proposal}/permit', { params: { path: { proposal: proposal.id } }, body: { reason: options.reason } });
  context.document(approved);
  context.print(`Proposal ${approved.id} is approved. ${escapeLine(approved.actor)} can repeat the request once, before ${approved.expiresAt}.\n`);
};

/** `--yes` agrees to the proposed plan only: nobody has seen a newer one. */
const agreedHash = async (context: CliContext, proposal: Proposal): Promise<string> => {
  const { id, newPlan } = proposal;
  context.streams.err.write(renderProposal(proposal));
  if (newPlan !== undefined && (context.options.yes === true || !context.canAsk)) {
    const problem = { title: 'The plan has changed', code: 'plan-changed', detail: 'The plan has changed since it was proposed, and nothing was done.', ...newPlan };
    throw new CliFailure(EXIT.refused, problem, `To approve the new plan: ./holdfast proposals approve ${id} --plan-hash ${newPlan.planHash}`);
  }
  await insist(context, newPlan === undefined ? 'Approve this plan?' : 'Approve the new plan?');
  return (newPlan ?? proposal).planHash;
};

const closing = (verb: 'reject' | 'withdraw', summary: string): Leaf<{ reason?: string }> => ({
  usage: `${verb} <proposal>`,
  summary,
  examples: [`./holdfast proposals ${verb} pr-4f1c9a7be2d0c355 --reason "not before the release"`],
  options: [reasonOption()],
  run: async (context, [proposal = ''], { reason }) => {
    const closed = await new HoldfastApi(context).POST(`/v1/proposals/{proposal}/${verb}`, { params: { path: { proposal } }, body: { reason } });
    context.document(closed);
    context.print(`Proposal ${closed.id} is ${closed.state}.\n`);
  },
});

const fourEyes: Leaf<{ reason?: string }> = {
  usage: 'four-eyes',
  summary: "Show or set whether the project's dangerous operations need a second person",
  examples: ['./holdfast proposals four-eyes', './holdfast proposals four-eyes on'],
  options: [reasonOption()],
  run: async (context, [setting], { reason }) => {
    const api = new HoldfastApi(context);
    const state = await (setting === undefined ? api.GET('/v1/four-eyes') : api.PUT('/v1/four-eyes', { body: { enabled: setting === 'on', reason } }));
    context.document(state);
    const ending = state.endsAt === undefined ? '' : ` until ${state.endsAt}, or until a second owner besides ${escapeLine(state.endedBy ?? '')} turns it off`;
    context.print(`The four-eyes rule is ${state.enabled ? 'on' : 'off'}${ending}.\n`);
  },
};

export const addProposalCommands = (program: Command, running: Running): void => {
  const summary = 'Plans that wait for approval: list, show, approve, reject, withdraw, four-eyes';
  const noun = program.command('proposals').summary(summary).description(`${summary}. To propose an operation, add --propose to its command.`);
  addLeaf(noun, running, listProposals);
  addLeaf(noun, running, showProposal);
  addLeaf(noun, running, approve);
  addLeaf(noun, running, closing('reject', 'Reject a proposal'));
  addLeaf(noun, running, closing('withdraw', 'Withdraw a proposal of your own'));
  addLeaf(noun, running, fourEyes).addArgument(new Argument('[setting]', 'on, or off after a day or with a second owner').choices(['on', 'off']));
};
