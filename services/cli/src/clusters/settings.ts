import { InvalidArgumentError, Option } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { millisecondsOf } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

/** Throws unless the word is `on` or `off`. */
const onOrOff = (name: string, word: string): boolean => {
  if (word === 'on' || word === 'off') return word === 'on';
  throw new CliFailure(EXIT.refused, { title: 'The command is malformed', code: 'malformed-command', detail: `${name} is on or off, not ${JSON.stringify(word)}.` });
};

/** Undefined settings are not sent and remain unchanged. */
const change = async (context: CliContext, cluster: string, settings: Readonly<Record<string, unknown>>): Promise<void> => {
  const api = new HoldfastApi(context);
  context.document(await api.answer(api.http.PUT('/v1/clusters/{cluster}/settings', { params: { path: { cluster } }, body: settings })));
};

/** `0`, `512KiB`, `64MiB`, `1GiB`. */
const bytesOf = (text: string): number => {
  const [, amount, unit = ''] = /^(\d+)(KiB|MiB|GiB|)$/.exec(text) ?? [];
  if (amount === undefined) throw new InvalidArgumentError('Expected a number of bytes, or a size such as 64MiB.');
  return Number(amount) * 1024 ** ['', 'KiB', 'MiB', 'GiB'].indexOf(unit);
};

const reasonOption = (): Option => new Option('--reason <text>', 'why; it goes into the facts');

export const protectCluster: Leaf<{ reason?: string }> = {
  usage: 'protect <cluster> <on|off>',
  summary: 'Turn termination protection on or off: a protected cluster cannot be deleted',
  examples: ['./holdfast clusters protect shop on', './holdfast clusters protect shop off --reason "moved to the new one"'],
  options: [reasonOption()],
  run: async (context, [cluster = '', word = ''], { reason }) => {
    await change(context, cluster, { terminationProtection: onOrOff('Termination protection', word), reason });
    context.print(`Termination protection of ${cluster} is ${word}.\n`);
  },
};

export const autoFailover: Leaf<{ reason?: string; maxLoss?: number; perHour?: number }> = {
  usage: 'auto-failover <cluster> <on|off>',
  summary: 'Turn automatic failover on or off, and set its limits: a replica takes over from a primary that is lost',
  examples: [
    './holdfast clusters auto-failover shop off --reason "maintenance of the network"',
    './holdfast clusters auto-failover shop on',
    './holdfast clusters auto-failover shop on --max-loss 64MiB --per-hour 5',
  ],
  options: [
    new Option('--max-loss <size>', 'asynchronous clusters: how much log an automatic failover may lose, such as 0 or 64MiB').argParser(bytesOf),
    new Option('--per-hour <number>', 'so many failovers within an hour, then a person is asked').argParser(Number),
    reasonOption(),
  ],
  run: async (context, [cluster = '', word = ''], { maxLoss: maxLossBytes, perHour: failoversPerHour, reason }) => {
    await change(context, cluster, { autoFailover: onOrOff('Automatic failover', word), maxLossBytes, failoversPerHour, reason });
    context.print(`Automatic failover of ${cluster} is ${word}.\n`);
  },
};

export const autoReplace: Leaf<{ reason?: string; after: number }> = {
  usage: 'auto-replace <cluster> <on|off>',
  summary: 'Turn automatic replacement on or off: a lost member of a group, or replica of a shard, is replaced by a new node',
  examples: ['./holdfast clusters auto-replace cache on --after 10m', './holdfast clusters auto-replace cache off --reason "no spare hosts"'],
  options: [new Option('--after <duration>', 'how long a node must have been silent').argParser(millisecondsOf).default(1_800_000, '30m'), reasonOption()],
  run: async (context, [cluster = '', word = ''], { after, reason }) => {
    await change(context, cluster, { replaceAfterMs: onOrOff('Automatic replacement', word) ? Math.max(1, after) : 0, reason });
    context.print(`Automatic replacement of lost nodes of ${cluster} is ${word}.\n`);
  },
};

export const alternativeNames: Leaf<{ reason?: string }> = {
  usage: 'names <cluster> [names...]',
  summary: 'Set the DNS names and addresses that certificates include in addition to those of the machines',
  examples: ['./holdfast clusters names shop db.example.com 203.0.113.10', './holdfast clusters names shop     # none'],
  options: [reasonOption()],
  run: async (context, [cluster = '', ...names], { reason }) => {
    await change(context, cluster, { alternativeNames: names, reason });
    context.print(`Alternative names of ${cluster}: ${names.join(', ') || 'none'}. Certificates that lack one are renewed by themselves.\n`);
  },
};

interface Options {
  readonly for: number;
  readonly reason?: string;
}

const options = (): Option[] => [
  new Option('--for <duration>', 'how long; it ends automatically').argParser(millisecondsOf).default(3_600_000, '1h'),
  new Option('--reason <text>', 'the reason, for the person on call; required to start maintenance'),
];

const maintain = async (context: CliContext, { cluster, node }: { readonly cluster: string; readonly node?: string }, word: string, { for: forMs, reason }: Options): Promise<void> => {
  const isOn = onOrOff('Maintenance', word);
  const api = new HoldfastApi(context);
  const body = { forMs: isOn ? forMs : 0, ...(node === undefined ? {} : { node }), ...(reason === undefined ? {} : { reason }) };
  const view = await api.answer(api.http.PUT('/v1/clusters/{cluster}/maintenance', { params: { path: { cluster } }, body }));
  context.document(view);
  const subject = node === undefined ? view : view.nodes.find(({ id, name }) => id === node || name === node);
  context.print(isOn ? `${node ?? cluster} is in maintenance until ${subject?.maintenance?.until}: no failover or repair begins by itself.\n` : `Maintenance of ${node ?? cluster} is over.\n`);
};

export const maintainCluster: Leaf<Options> = {
  usage: 'maintenance <cluster> <on|off>',
  summary: 'Temporarily suspend automatic failover and repair of a cluster',
  examples: ['./holdfast clusters maintenance shop on --for 2h --reason "new switch"', './holdfast clusters maintenance shop off'],
  options: options(),
  run: (context, [cluster = '', word = ''], given) => maintain(context, { cluster }, word, given),
};

export const maintainNode: Leaf<Options & { readonly cluster?: string }> = {
  usage: 'maintenance <node> <on|off>',
  summary: 'Let the watcher leave a node alone for a while: it is not repaired, nor replaced where it is the primary',
  examples: ['./holdfast nodes maintenance pg-3f9a1c on --for 30m --reason "new disk"', './holdfast nodes maintenance pg-3f9a1c off'],
  options: options(),
  run: async (context, [node = '', word = ''], given) => {
    const api = new HoldfastApi(context);
    const found = await api.answer(api.http.GET('/v1/nodes/{node}', { params: { path: { node } } }));
    await maintain(context, { cluster: found.cluster.id, node }, word, given);
  },
};

export const supportLevel: Leaf<{ reason?: string }> = {
  usage: 'support <cluster> <1|2|3>',
  summary: 'Set the support level, once a month: remote backups are kept for 7, 14 or 30 days, and 0, 2 or 4 local ones',
  examples: ['./holdfast clusters support shop 2'],
  options: [reasonOption()],
  run: async (context, [cluster = '', level = ''], { reason }) => {
    await change(context, cluster, { supportLevel: Number(level), reason });
    context.print(`The support level of ${cluster} is ${level}. It applies to backups that are taken from now on.\n`);
  },
};
