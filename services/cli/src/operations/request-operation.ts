import { cleanName, mayHoldPassword } from '@holdfast/domain/grammar';
import { isAboutNode, nameToConfirm, OPERATIONS, restrictAccess, type Field, type Operation } from '@holdfast/workflows/operations';
import { InvalidArgumentError, Option, type Command } from 'commander';
import { millisecondsOf, numberOf, pastTime, secretIn, exactTextIn } from '../client/arguments.js';
import { HoldfastApi, type AcceptedOperation, type PlanAnswer } from '../client/holdfast-api.js';
import { operationOptions, requestOperation, type OperationOptions } from '../client/operation-command.js';
import type { CliContext } from '../context.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { malformed } from '../problem.js';
import { withFlagged } from './flagged-leaf.js';
import { proposeAllowlist } from './propose-allowlist.js';

/** Adds the operation commands of a command group, such as `promote <node>` to `nodes`. */
export const addOperationsOf = (noun: Command, running: Running): void => {
  for (const operation of OPERATIONS.filter(({ flag }) => flag === undefined)) {
    const [first, second] = operation.command.split(' ');
    // A command of three words belongs to a group that the noun has added.
    const group = wordsOf(operation).length > 2 ? noun.commands.find((command) => command.name() === second) : noun;
    if (first === noun.name() && group !== undefined) addLeaf(group, running, withFlagged(leafOf(operation), flaggedBeside(operation)));
  }
};

const flaggedBeside = ({ command }: Operation): Map<string, Leaf<Values>> =>
  new Map(OPERATIONS.flatMap((other) => (other.command === command && other.flag !== undefined ? [[other.flag, leafOf(other)] as const] : [])));

/** The command without its argument. */
const wordsOf = ({ command }: Operation): string[] => command.replace(/ <.*/, '').split(' ');

type Values = OperationOptions & { readonly cluster?: string } & Readonly<Record<string, unknown>>;

/** The command of one operation, made from its declaration: shows the plan, asks for the name, sends the request, and follows the operation. */
const leafOf = (operation: Operation): Leaf<Values> => {
  const usage = operation.command.split(' ').slice(wordsOf(operation).length - 1);
  const argument = operation.command.slice(operation.command.indexOf('<') + 1, -1);
  const aboutNode = isAboutNode(operation);
  const what = operation.confirmWith ?? (aboutNode ? 'node' : 'cluster');
  const listed = Object.entries(operation.input).find(([, { option }]) => option?.startsWith('<') === true);
  const fields = Object.entries(operation.input).filter(([name]) => name !== argument && name !== listed?.[0]);
  return {
    usage: [...usage, ...(listed === undefined ? [] : [listed[1].option])].join(' '),
    summary: operation.summary.replace(/\.$/, ''),
    examples: operation.examples.map((example) => `./holdfast ${wordsOf(operation).join(' ')} ${example}`),
    options: [
      ...(aboutNode ? [new Option('--cluster <cluster>', "the node's cluster (default: looked up by the node's name)")] : []),
      ...fields.flatMap(([name, field]) => [optionOf(name, field), ...[fileOptionOf(name, field) ?? []].flat()]),
      ...operationOptions(operation.confirm ? what : undefined).filter(({ long }) => long !== '--in-window' || operation.route.includes('{cluster}')),
    ],
    run: async (context, [subject = '', ...rest], given) => {
      const options = { ...given, ...fromFiles(context, fields, given) };
      const api = new HoldfastApi(context);
      const cluster = aboutNode ? await clusterOfNode(api, subject, options.cluster) : subject;
      const [method = '', path = ''] = operation.route.split(' ');
      const said = Object.fromEntries(fields.flatMap(([name, field]) => (options[keyOf(name, field)] === undefined ? [] : [[name, valueOf(name, field, options[keyOf(name, field)])]])));
      const input = { ...(argument in operation.input ? { [argument]: subject } : {}), ...(listed === undefined ? {} : { [listed[0]]: listed[1].type === 'text' ? rest[0] : rest }), ...said };
      const isNew = !path.includes('{cluster}');
      if (isNew) Object.assign(input, await proposeAllowlist(context, api, input, options));
      return requestOperation(
        context,
        api,
        {
          plan: () => api.send<PlanAnswer>('POST', isNew ? '/v1/plans' : `/v1/clusters/${encodeURIComponent(cluster)}/plans`, { operation: operation.name, input: { ...input, ...(aboutNode ? { node: subject } : {}) } }),
          propose: (agreement) => api.send('POST', '/v1/proposals', { operation: operation.name, ...(isNew ? {} : { cluster }), input: { ...input, ...(aboutNode ? { node: subject } : {}) }, ...agreement }),
          submit: (agreement, confirm) =>
            api.send<AcceptedOperation>(method, path.replace('{cluster}', encodeURIComponent(cluster)).replace('{node}', encodeURIComponent(subject)), {
              ...input,
              ...agreement,
              ...(operation.confirm ? { confirm } : {}),
            }),
          ...(operation.confirm ? { dangerous: { what, name: nameToConfirm(operation, input) ?? cleanName(subject) } } : {}),
        },
        options,
      );
    },
  };
};

const kebabCase = (name: string): string => name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

const optionOf = (name: string, field: Field): Option => {
  if (field.type === 'secret') {
    const file = new Option(`--${kebabCase(name)}-file <file>`, `${field.description} From a file; - is standard input`);
    return field.exact ? file.argParser(exactTextIn).makeOptionMandatory() : file.argParser(secretIn);
  }
  const argument = field.type === 'flag' ? '' : ` <${field.type === 'number' || field.type === 'duration' ? field.type : kebabCase(name)}>`;
  const option = new Option(field.option ?? `--${kebabCase(field.type === 'duration' ? name.replace(/Ms$/, '') : name)}${argument}`, field.description.replaceAll('`', '').replace(/\.$/, ''));
  if (field.required === true && field.fileOption === undefined) option.makeOptionMandatory();
  if (field.option?.endsWith('<time>') === true) option.argParser(pastTime);
  if (field.type === 'number') option.argParser(numberOf);
  if (field.type === 'duration') option.argParser(millisecondsOf);
  if (field.type === 'texts' || field.type === 'networks') option.argParser((text, before: readonly string[] = []) => [...before, text]);
  if (field.type === 'pairs') option.argParser((text, before: object = {}) => ({ ...before, ...pairOf(text) }));
  if (field.type === 'choice' && field.means === undefined) option.choices(field.of.map(String));
  return option;
};

const fileOptionOf = (name: string, { fileOption }: Field): Option | undefined =>
  fileOption === undefined ? undefined : new Option(fileOption, `a file with a URL, instead of --${name}; - is standard input`).argParser(secretIn).conflicts(name);

/** The values of the fields that may come from a file. Throws CliFailure if a required one is given in neither way. */
const fromFiles = (context: CliContext, fields: readonly (readonly [string, Field])[], options: Values): Readonly<Record<string, unknown>> =>
  Object.fromEntries(
    fields.flatMap(([name, field]) => {
      const file = fileOptionOf(name, field);
      if (file === undefined) return [];
      const [typed, read] = [options[name] as string | undefined, options[file.attributeName()]];
      if (mayHoldPassword(typed ?? '')) context.say(`Other users of this computer can see the password in the process list. ${file.long} avoids that.`);
      if (field.required !== true || (typed ?? read) !== undefined) return [[name, typed ?? read]];
      throw malformed(`Give --${name} or ${file.long}.`);
    }),
  );

/** Commander's name of the option's value: `--support <level>` → `support`. */
const keyOf = (name: string, field: Field): string => optionOf(name, field).attributeName();

const valueOf = (name: string, field: Field, given: unknown): unknown => {
  if (field.means !== undefined) return field.means;
  // Commander reads `--no-backup` as `backup`, which is true unless the option is given.
  if (field.type === 'flag' && /^no[A-Z]/.test(name)) return given === false || undefined;
  return field.type === 'choice' ? field.of.find((choice) => String(choice) === String(given)) : given;
};

const pairOf = (text: string): Record<string, string> => {
  const at = text.indexOf('=');
  if (at < 1) throw new InvalidArgumentError('Expected a name and a value: work_mem=16MB.');
  return { [text.slice(0, at).trim()]: text.slice(at + 1) };
};

/** The cluster that is named, else the one that the node belongs to. Throws CliFailure when there is no such node. */
const clusterOfNode = async (api: HoldfastApi, node: string, given: string | undefined): Promise<string> => {
  if (given !== undefined) return given;
  const found = await api.GET('/v1/nodes/{node}', { params: { path: { node } } });
  return found.cluster.id;
};

const listAllowed: Leaf<object> = {
  usage: 'list <cluster>',
  summary: 'List the addresses and ranges that may connect to a cluster, one per line',
  examples: ['./holdfast access list shop', './holdfast access list shop --json'],
  run: async (context, [cluster = '']) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/allowlist', { params: { path: { cluster } } });
    const { allow, you, youMayConnect, notYetOn } = answer;
    context.document(answer);
    context.print(allow.map((network) => `${network}\n`).join(''));
    if (allow.length === 0) context.say(`Any address may connect to ${escapeLine(cluster)}.`);
    if (you !== undefined) context.say(`You would connect from ${you}, which is ${youMayConnect === true ? '' : 'not '}allowed.`);
    if (notYetOn.length > 0) context.say(`The list is not yet enforced on ${notYetOn.join(', ')}, which could not be reached.`);
  },
};

/** One way to ask for restrict-access: the first field is given as arguments, the others as options. */
const accessLeaf = (verb: string, summary: string, examples: readonly string[], [first, ...more]: readonly string[]): Leaf<Values> => {
  const fields = Object.entries(restrictAccess.input).filter(([name]) => [first, ...more, 'allowLockout'].includes(name));
  const input = Object.fromEntries(fields.map(([name, field]) => [name, name === first ? { ...field, option: '<address...>' } : field]));
  return leafOf({ ...restrictAccess, command: `access ${verb} <cluster>`, summary, examples, input });
};

const allowOnly = (): Leaf<Values> => accessLeaf('allow', 'Replace the allowlist: only these addresses and ranges can connect', restrictAccess.examples, ['allow']);

/** The same operation with an empty list. */
const openCluster = (): Leaf<Values> => ({
  ...allowOnly(),
  usage: 'open <cluster>',
  summary: 'Remove the allowlist, so that any address can connect',
  examples: ['./holdfast access open shop --plan-only', './holdfast access open shop --reason "behind a firewall now"'],
});

export const addAccessCommands = (program: Command, running: Running): void => {
  const noun = program.command('access').summary('Who may connect to a cluster: add, remove, allow, list, open');
  noun.description(`${noun.summary()}.`);
  addLeaf(noun, running, accessLeaf('add', 'Add addresses and ranges to the allowlist', ['shop 203.0.113.5 2001:db8::/32 --wait'], ['add', 'remove']));
  addLeaf(noun, running, accessLeaf('remove', 'Remove entries from the allowlist', ['shop 203.0.113.5 --wait'], ['remove']));
  addLeaf(noun, running, allowOnly());
  addLeaf(noun, running, listAllowed);
  addLeaf(noun, running, openCluster());
};
