import type { OperationPlan, PlannedStep, PlanReview } from '@holdfast/domain';
import { BESIDE_SOURCE, isRehearsal, makesCluster } from '@holdfast/domain/grammar';
import type { OperationView, PlanAnswer, StepView } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { escapeLine, escapeLines, escapeMessage, showBytes, showDuration, showTime } from './format.js';
import { costLines } from './render-cost.js';

const TONES = { succeeded: 'green', completed: 'green', failed: 'red', stuck: 'red', running: 'yellow', accepted: 'yellow', undone: 'yellow', cancelled: 'yellow', skipped: 'dim', pending: 'dim' } as const;

/** A state in its colour. */
export const paintState = (context: CliContext, state: string, text = state): string => {
  const tone = TONES[state as keyof typeof TONES] as (typeof TONES)[keyof typeof TONES] | undefined;
  return tone === undefined ? text : context.paint(tone, text);
};

/** An operation as text: steps, problem, and possible answers. */
export const renderOperation = (operation: OperationView, context: CliContext): string => {
  const { id, kind, cluster, actor, reason, acceptedAt, durationMs } = operation;
  const facts = [
    `${kind} of ${cluster.name}: `,
    `Operation   ${id}`,
    `Requester   ${actor}${reason === undefined ? '' : `: ${reason}`}`,
    `Accepted    ${showTime(acceptedAt, context.atTerminal)}${durationMs === undefined ? '' : `, took ${showDuration(durationMs)}`}`,
  ].map(escapeLine);
  const head = `${facts[0]}${paintState(context, operation.state)}\n${facts.slice(1).join('\n')}\n`;
  return `${head}${operation.steps.map((step, index) => renderStep(step, index + 1, context)).join('')}${renderTrouble(operation)}`;
};

const renderStep = (step: StepView, number: number, context: CliContext): string => {
  const time = step.durationMs === undefined ? '' : ` in ${showDuration(step.durationMs)}`;
  const attempt = step.attempt > 1 ? `, attempt ${step.attempt}` : '';
  const problem = step.problem === undefined || step.status === 'completed' ? '' : `\n     ${escapeMessage(step.problem.message)}`;
  const notice = step.notice === undefined ? '' : `\n     ${escapeMessage(step.notice)}`;
  return `  ${number}. ${escapeLine(step.name)}: ${paintState(context, step.status)}${time}${progressText(step)}${attempt}  ${context.paint('dim', escapeLine(step.title))}${problem}${notice}\n`;
};

/** Why the operation failed or is stuck, with the last lines of the node's output. */
const renderTrouble = (operation: OperationView): string => {
  const { stuck, problem, cause, undone, failedStep, allowedAnswers, id, kind, cluster, state } = operation;
  const lines: string[] = [];
  if (failedStep !== undefined) lines.push(`Failed at   ${failedStep}`);
  const why = stuck?.problem ?? problem;
  if (stuck !== undefined) lines.push(`Stuck at    ${stuck.step}${stuck.undoing ? ' during rollback' : ''}`);
  if (why !== undefined) lines.push(`Error       ${why.message} (${why.code}${why.node === undefined ? '' : `, on ${why.node}`})`);
  if (cause !== undefined) lines.push(`Undo reason ${cause}`);
  if (undone !== undefined && undone.length > 0) lines.push(`Rolled back ${undone.join(', ')}`);
  const output = why?.outputTail === undefined ? '' : `${escapeLines(why.outputTail.trimEnd()).replaceAll(/^/gm, '  | ')}\n`;
  const answers = stuck === undefined || allowedAnswers.length === 0 ? '' : `Resolve     ${allowedAnswers.map((verb) => `./holdfast operations ${verb} ${escapeLine(id)}`).join('\n            ')}\n`;
  // A failed deployment leaves no cluster to show.
  const next = state === 'failed' && !makesCluster(kind) ? `Next        ${whereToLook(kind, escapeLine(cluster.name))}, and what to do\n` : '';
  return `${lines.map((line) => `${escapeMessage(line)}\n`).join('')}${output}${answers}${next}`;
};

const whereToLook = (kind: string, name: string): string => {
  if (/-rows?\b/.test(kind)) return `./holdfast rows show ${name} says where the rows stand`;
  return kind.endsWith('-migration') ? `./holdfast migrations show ${name} says where the migration stands` : `./holdfast clusters show ${name} says what is wrong with the cluster now`;
};

/** A plan as text: whether it can be done now, its impact, what it changes, and its steps. */
export const renderPlan = ({ plan, planHash, whyNotNow }: Omit<PlanAnswer, 'cluster'>): string => {
  const turn = plan.steps.findIndex((step) => step.afterPointOfNoReturn);
  const lines = [
    `Plan for ${plan.kind}`,
    ...(whyNotNow === undefined ? [] : [`Cannot run now   ${whyNotNow}`]),
    `Write pause      ${writePauseOf(plan)}`,
    `Data at risk     ${plan.dataAtRisk}`,
    `How to undo      ${plan.undo}`,
    ...costLines(plan),
    ...reviewOf(plan).map(([label, text]) => `${label.padEnd(17)}${text}`),
    `Affected nodes   ${plan.nodesTouched.length === 0 ? 'none' : plan.nodesTouched.join(', ')}`,
    'Steps',
    ...plan.steps.flatMap((step, index) => [...(index === turn ? ['  -- point of no return --'] : []), renderPlannedStep(step, index + 1)]),
    `Hash             ${planHash}`,
  ];
  return `${lines.map(escapeLine).join('\n')}\n`;
};

type Reviewed = { readonly [Field in keyof PlanReview | 'warnings']?: OperationPlan[Field] | undefined };

/** Dangers, changed values and notes, each with its label. In a plan of an earlier release, every warning counts as a danger. */
export const reviewOf = ({ warnings = [], dangers = warnings, changes = [], notes = [] }: Reviewed): (readonly [label: string, text: string])[] => [
  ...dangers.map((danger) => ['Warning', danger] as const),
  ...changes.map(({ name, from, to }) => ['Change', `${name}: ${from} → ${to}`] as const),
  ...notes.map((note) => ['Note', note] as const),
];

const writePauseOf = ({ kind, steps, expectedWritePauseMs }: OperationPlan): string => {
  if (isRehearsal(kind)) return 'none: it runs on a copy';
  if (makesCluster(kind)) return 'none: a new cluster has no clients';
  if (BESIDE_SOURCE.includes(kind)) return 'none: the source is not paused';
  const last = steps.findLast(({ writes }) => writes === 'none');
  const estimate = expectedWritePauseMs === 0 ? undefined : `about ${showDuration(expectedWritePauseMs)}`;
  if (last === undefined) return estimate ?? 'none';
  return `clients cannot write${last === steps.at(-1) ? '' : ` until ${last.name} is done`}${estimate === undefined ? '' : `, ${estimate}`}`;
};

const renderPlannedStep = ({ name, title, deadlineMs, undo, afterPointOfNoReturn }: PlannedStep, number: number): string => {
  if (afterPointOfNoReturn) return `  ${number}. ${name}: ${title} (within ${showDuration(deadlineMs)})`;
  const back = 'how' in undo ? `undo: ${undo.how}` : `no undo: ${undo.none}`;
  return `  ${number}. ${name}: ${title} (within ${showDuration(deadlineMs)}; ${back})`;
};

/** `, 1.2 GiB of about 4 GiB, 50 s left`. */
export const progressText = ({ progress }: StepView): string =>
  progress === undefined ? '' : `, ${showBytes(progress.doneBytes)}${progress.totalBytes === undefined ? ' so far' : ` of about ${showBytes(progress.totalBytes)}, ${showDuration(progress.remainingMs ?? 0)} left`}`;
