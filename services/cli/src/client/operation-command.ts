import { Option } from 'commander';
import { confirmName, type CliContext } from '../context.js';
import { reasonOption } from '../leaf.js';
import { escapeLine, escapeMessage, showDuration, showTime } from '../output/format.js';
import { showCost } from '../output/render-cost.js';
import { paintState, progressText, renderOperation, renderPlan, reviewOf } from '../output/render-operation.js';
import { CliFailure, EXIT, malformed, type ExitCode } from '../problem.js';
import { commandName } from '../system/command-name.js';
import { secondsOf } from './arguments.js';
import type { AcceptedOperation, HoldfastApi, OperationView, PlanAnswer } from './holdfast-api.js';

/** Options of every command that asks for an operation. */
export interface OperationOptions {
  readonly wait?: boolean;
  readonly timeout?: number;
  readonly planOnly?: boolean;
  readonly propose?: boolean;
  readonly inWindow?: boolean;
  readonly planHash?: string;
  readonly reason?: string;
  readonly confirm?: string;
  readonly idempotencyKey?: string;
}

export interface Agreement {
  readonly inWindow?: true;
  readonly reason?: string;
  readonly planHash?: string;
}

/** One operation as a command asks for it. */
export interface OperationRequest {
  readonly plan: () => Promise<PlanAnswer>;
  /** `confirm` is the typed name, for operations that ask for one. */
  readonly submit: (agreement: Agreement, confirm: string) => Promise<AcceptedOperation>;
  /** Returns the proposal. */
  readonly propose: (agreement: Agreement) => Promise<{ readonly id: string; readonly expiresAt: string }>;
  /** Set for operations that must be confirmed by typing a name. */
  readonly dangerous?: { readonly what: string; readonly name: string };
}

export const operationOptions = (dangerous?: string): Option[] => [
  ...(dangerous === undefined ? [] : [new Option('--confirm <name>', `the ${dangerous}'s name; asked for in a terminal`)]),
  new Option('--plan-only', 'print the plan and its hash without running it'),
  new Option('--propose', 'submit it for approval instead of running it').conflicts('planOnly'),
  new Option('--in-window', "start it in the cluster's next maintenance window"),
  new Option('--plan-hash <hash>', 'run only if the plan still has this hash').conflicts('planOnly'),
  new Option('--wait', 'wait until it finishes, and print the steps (default in a terminal)'),
  new Option('--no-wait', 'return as soon as the operation is accepted'),
  new Option('--timeout <seconds>', 'stop waiting after this long, such as 90 or 5m; the operation continues').argParser(secondsOf),
  reasonOption(),
];

/** Plans, asks, submits and waits, as the options say. Returns the exit code. */
export const requestOperation = async (context: CliContext, api: HoldfastApi, request: OperationRequest, options: OperationOptions): Promise<ExitCode> => {
  if (options.inWindow === true && options.wait === true) {
    throw malformed('A window may be a week away, so --wait cannot be used with --in-window.');
  }
  if (options.planOnly === true) {
    const answer = await request.plan();
    context.document(answer);
    context.print(renderPlan(answer));
    return EXIT.ok;
  }
  const when: Agreement = options.inWindow === true ? { inWindow: true } : {};
  if (options.propose === true) {
    const proposal = await api.atMostOnce(() => request.propose({ reason: options.reason, planHash: options.planHash, ...when }), options.idempotencyKey);
    context.document(proposal);
    context.print(`${proposal.id}\n`);
    context.say(`It runs when somebody else approves it, before ${proposal.expiresAt}: ./holdfast proposals approve ${proposal.id}`);
    return EXIT.ok;
  }
  const { confirm, planHash, warned } = await confirmed(context, request, options);
  const agreement = { ...(options.reason === undefined ? {} : { reason: options.reason }), ...(planHash === undefined ? {} : { planHash }), ...when };
  return reportAccepted(context, api, await api.atMostOnce(() => request.submit(agreement, confirm), options.idempotencyKey), { ...options, warned });
};

/** Prints the operation's id, or waits for its end, as the options say. Returns the exit code. */
export const reportAccepted = async (
  context: CliContext,
  api: HoldfastApi,
  accepted: AcceptedOperation,
  options: OperationOptions & Pick<Confirmed, 'warned'>,
): Promise<ExitCode> => {
  const { id, kind, cluster } = accepted.operation;
  const { scheduledFor } = accepted;
  const outcome = scheduledFor === undefined ? 'accepted' : `scheduled for the window from ${showTime(scheduledFor, context.atTerminal)}`;
  context.say(`${kind} of ${escapeLine(cluster.name)} ${outcome}: ${id}`);
  if (accepted.removes !== undefined) context.say(escapeLine(accepted.removes));
  if (accepted.cost !== undefined && accepted.cost.items.length > 0) context.say(`Cost change: ${showCost(accepted.cost)}`);
  for (const [label, text] of reviewOf(accepted)) if (options.warned?.includes(text) !== true) context.say(`${label}: ${escapeLine(text)}`);
  if (scheduledFor === undefined && (options.wait ?? context.atTerminal)) return awaitOperation(context, api, id, options.timeout);
  context.document(accepted);
  context.print(`${id}\n`);
  const command = scheduledFor === undefined ? `operations watch ${id}` : `clusters window show ${escapeLine(cluster.name)}`;
  if (context.streams.err.isTTY === true) context.say(`Follow it: ./holdfast ${command}`);
  return EXIT.ok;
};

interface Confirmed {
  readonly confirm: string;
  readonly planHash?: string;
  /** The warnings, changes and notes that were shown already. */
  readonly warned?: readonly string[] | undefined;
}

/** An interactive confirmation applies only to the plan that was shown, so its hash is sent with the request. */
const confirmed = async (context: CliContext, { dangerous, plan }: OperationRequest, options: OperationOptions): Promise<Confirmed> => {
  const given = options.planHash === undefined ? {} : { planHash: options.planHash };
  if (dangerous === undefined) return { confirm: '', ...given };
  if (options.confirm !== undefined || !context.canAsk) {
    return { confirm: await confirmName(context, dangerous.what, dangerous.name, options.confirm), ...given, warned: await tellRisks(context, plan) };
  }
  const shown = await plan();
  context.streams.err.write(commandName.inText(renderPlan(shown)));
  const warned = reviewOf(shown.plan).map(([, text]) => text);
  return { confirm: await confirmName(context, dangerous.what, dangerous.name, undefined), planHash: options.planHash ?? shown.planHash, warned };
};

/** Prints the plan's risks, and returns the texts of its review. */
const tellRisks = async (context: CliContext, plan: OperationRequest['plan']): Promise<readonly string[]> => {
  try {
    const shown = (await plan()).plan;
    context.say(`Data at risk: ${escapeLine(shown.dataAtRisk)}`);
    for (const [label, text] of reviewOf(shown)) context.say(`${label}: ${escapeLine(text)}`);
    return reviewOf(shown).map(([, text]) => text);
  } catch (error) {
    // The request reports its own refusal. It may succeed all the same: as a repeat, or with a token that may not plan.
    if (error instanceof CliFailure) return [];
    throw error;
  }
};

/** Prints the steps as they run, then the outcome. Ctrl-C ends the waiting, not the operation. */
export const awaitOperation = async (context: CliContext, api: HoldfastApi, operationId: string, timeoutS?: number): Promise<ExitCode> => {
  const operation = await watchOperation(context, api, operationId, stepTeller(context), timeoutS);
  context.document(operation);
  tellEnd(context, operation);
  return exitCodeOf(operation);
};

export const watchOperation = async (
  context: CliContext,
  api: HoldfastApi,
  operationId: string,
  onChange: (operation: OperationView) => void,
  timeoutS?: number,
): Promise<OperationView> => {
  const stop = new AbortController();
  const onInterrupt = (): void => stop.abort(interrupted(operationId));
  const onDisconnect = (): void => context.say('The API is unreachable; the operation continues. Waiting for it …');
  process.once('SIGINT', onInterrupt);
  try {
    return await api.settled(operationId, { signal: stop.signal, timeoutMs: timeoutS === undefined ? undefined : timeoutS * 1000, onChange, onDisconnect });
  } finally {
    process.removeListener('SIGINT', onInterrupt);
  }
};

/** One line on standard error for each step that began or ended. */
export const stepTeller = (context: CliContext): ((operation: OperationView) => void) => {
  const told = new Map<string, string>();
  return (operation) => {
    for (const [index, step] of operation.steps.entries()) {
      const now = `${step.status} ${step.attempt}${progressText(step)}`;
      if (step.status === 'pending' || told.get(step.name) === now) continue;
      told.set(step.name, now);
      const time = step.durationMs === undefined ? '' : ` in ${showDuration(step.durationMs)}`;
      const problem = step.status === 'failed' && step.problem !== undefined ? `: ${escapeMessage(step.problem.message)}` : '';
      context.say(`  ${index + 1}/${operation.steps.length} ${escapeLine(step.name)} ${paintState(context, step.status)}${time}${progressText(step)}${problem}`);
    }
  };
};

const tellEnd = (context: CliContext, operation: OperationView): void => {
  const { state, kind, cluster, durationMs } = operation;
  if (state === 'succeeded') {
    context.print(`${kind} of ${escapeLine(cluster.name)} succeeded${durationMs === undefined ? '' : ` in ${showDuration(durationMs)}`}.\n`);
    for (const { notice } of operation.steps) if (notice !== undefined) context.print(`${escapeMessage(notice)}\n`);
    // A notice may name the next command itself.
    if (context.atTerminal && !operation.steps.some(({ notice }) => notice?.includes('./holdfast '))) context.say(`Next: ./holdfast clusters show ${escapeLine(cluster.name)}`);
  } else {
    context.print(renderOperation(operation, context));
  }
};

export const isSettled = ({ state }: OperationView): boolean => !['accepted', 'running'].includes(state);

/** Exit code of `--wait`. */
export const exitCodeOf = ({ state }: OperationView): ExitCode => {
  switch (state) {
    case 'failed':
    case 'cancelled':
    case 'undone':
      return EXIT.failed;
    case 'stuck':
      return EXIT.stuck;
    default:
      return EXIT.ok;
  }
};

const interrupted = (operationId: string): CliFailure =>
  new CliFailure(EXIT.interrupted, { title: 'Interrupted', code: 'interrupted', detail: 'Waiting was interrupted; the operation continues.', operationId }, `Follow it: ./holdfast operations watch ${operationId}`);
