import { Option, type Command } from 'commander';
import { HoldfastApi, listOptions, pageQuery, type ListOptions, type OperationView } from '../client/holdfast-api.js';
import { awaitOperation, exitCodeOf, watchOperation } from '../client/operation-command.js';
import { temporalPage } from '../client/temporal-page.js';
import type { CliContext } from '../context.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { escapeLine, escapeMessage, showTime } from '../output/format.js';
import { paintState, renderOperation } from '../output/render-operation.js';
import { EXIT } from '../problem.js';

export const addOperationCommands = (program: Command, running: Running): void => {
  const noun = program.command('operations').summary('Operations: follow them, resolve stuck ones').description('Operations: follow them, resolve stuck ones.');
  addLeaf(noun, running, listOperations);
  addLeaf(noun, running, showOperation);
  addLeaf(noun, running, watchOperationCommand);
  for (const verb of ['cancel', 'retry', 'skip', 'abort'] as const) addLeaf(noun, running, answerOperation(verb));
};

const listOperations: Leaf<ListOptions & { stuck?: boolean; cluster?: string; state?: string }> = {
  usage: 'list',
  summary: 'List operations, newest first',
  examples: ['./holdfast operations list', './holdfast operations list --stuck', './holdfast operations list --cluster shop --json'],
  options: [
    new Option('--stuck', 'only stuck operations'),
    new Option('--cluster <cluster>', 'only those of this cluster'),
    new Option('--state <state>', 'only those in this state'),
    ...listOptions(),
  ],
  run: async (context, _args, options) => {
    const api = new HoldfastApi(context);
    const query = {
      ...pageQuery(options),
      ...(options.stuck === true ? { stuck: 'true' } : {}),
      ...(options.cluster === undefined ? {} : { cluster: options.cluster }),
      ...(options.state === undefined ? {} : { state: options.state }),
    };
    const page = await api.GET('/v1/operations', { params: { query: query as never } });
    context.rows(
      page.items,
      [
        { header: 'operation', cell: (row) => row.id },
        { header: 'state', cell: (row) => row.state, paint: (text, row) => paintState(context, row.state, text) },
        { header: 'cluster', cell: (row) => row.cluster.name },
        { header: 'step', cell: (row) => row.step },
        { header: 'requested by', cell: (row) => row.actor },
        { header: 'accepted', cell: (row) => showTime(row.acceptedAt, context.atTerminal) },
        { header: 'ended', cell: (row) => (row.endedAt === undefined ? undefined : showTime(row.endedAt, context.atTerminal)) },
      ],
      page,
      options.stuck === true ? 'No stuck operations were found.' : 'No operations were found.',
    );
  },
};

const showOperation: Leaf<object> = {
  usage: 'show <operation>',
  summary: "Show an operation's steps, what blocks it, and how to resolve that",
  examples: ['./holdfast operations show promote-node.shop.4f1c…', './holdfast operations show promote-node.shop.4f1c… --json'],
  run: async (context, [operation = '']) => {
    const view = await new HoldfastApi(context).GET('/v1/operations/{operation}', { params: { path: { operation } } });
    context.document(view);
    const page = await temporalPage(context, view.id);
    context.print(`${renderOperation(view, context)}${page === undefined ? '' : `In Temporal ${page}\n`}`);
  },
};

const watchOperationCommand: Leaf<object> = {
  usage: 'watch <operation>',
  summary: 'Follow an operation to its end; one JSON document per line with --json',
  examples: ['./holdfast operations watch promote-node.shop.4f1c…', './holdfast operations watch promote-node.shop.4f1c… --json'],
  run: async (context, [id = '']) => {
    const api = new HoldfastApi(context);
    if (context.atTerminal) return awaitOperation(context, api, id);
    return exitCodeOf(await watchOperation(context, api, id, changeTeller(context)));
  },
};

/** For programs: a line for each step that began or ended, or a document for each change. */
const changeTeller = (context: CliContext): ((operation: OperationView) => void) => {
  const told = new Map<string, string>();
  return (operation) => {
    context.documentLine(operation);
    for (const step of operation.steps) {
      if (step.status === 'pending' || told.get(step.name) === step.status) continue;
      told.set(step.name, step.status);
      context.print(`${step.name}\t${step.status}\t${step.durationMs ?? '-'}\n`);
    }
    if (told.get('') !== operation.state) context.print(`${operation.kind}\t${operation.state}\t${operation.durationMs ?? '-'}\n`);
    told.set('', operation.state);
  };
};

type Verb = 'cancel' | 'retry' | 'skip' | 'abort';

const SUMMARIES: Readonly<Record<Verb, string>> = {
  cancel: 'Cancel an operation and roll it back; possible up to its point of no return',
  retry: 'Retry the failed step of a stuck operation',
  skip: 'Skip the failed step of a stuck operation',
  abort: 'Abort a stuck operation and roll it back',
};

/** A person's answer to a running or stuck operation. */
const answerOperation = (verb: Verb): Leaf<{ step?: string; reason?: string; wait?: boolean }> => ({
  usage: `${verb} <operation>`,
  summary: SUMMARIES[verb],
  examples: [`./holdfast operations ${verb} promote-node.shop.4f1c… --reason "the disk is larger now"`, `./holdfast operations ${verb} promote-node.shop.4f1c… --wait`],
  options: [new Option('--step <step>', 'the step to act on (default: the current one)'), reasonOption(), new Option('--wait', 'wait until the operation finishes')],
  run: async (context, [operation = ''], { step: given, reason, wait }) => {
    const api = new HoldfastApi(context);
    // A cancel is meant for the whole operation, everything else for the step that the person has seen.
    const step = given ?? (verb === 'cancel' ? undefined : await showStuckStep(context, api, operation));
    const body = { ...(reason === undefined ? {} : { reason }), ...(step === undefined ? {} : { step }) };
    const answer = await api.POST(`/v1/operations/{operation}/${verb}`, { params: { path: { operation } }, body });
    context.say(`Sent ${verb} to the operation.`);
    if (wait === true) return awaitOperation(context, api, operation);
    context.document(answer);
    if (context.atTerminal) context.say(`Follow it: ./holdfast operations watch ${operation}`);
    return EXIT.ok;
  },
});

/** Prints the stuck step's problem, if any, and returns the name of the current step. */
const showStuckStep = async (context: CliContext, api: HoldfastApi, operation: string): Promise<string | undefined> => {
  const { stuck, steps } = await api.GET('/v1/operations/{operation}', { params: { path: { operation } } });
  const step = stuck?.step ?? steps.findLast(({ status }) => status !== 'pending')?.name;
  if (stuck !== undefined) context.say(`${escapeLine(stuck.step)}${stuck.undoing ? ' (rolling back)' : ''}: ${escapeMessage(stuck.problem.message)}`);
  return step;
};
