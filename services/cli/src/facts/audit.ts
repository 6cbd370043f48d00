import { createPublicKey, type KeyObject } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { Writable } from 'node:stream';
import { counted, INTERNAL_TYPES } from '@holdfast/domain/grammar';
import type { Recovery, Verification } from '@holdfast/infra/audit';
import { pemBlocksIn } from '@holdfast/infra/configuration';
import { Option, type Command } from 'commander';
import { pastTime, secretIn } from '../client/arguments.js';
import { HoldfastApi, listOptions, pageQuery, unreachable, type ListOptions } from '../client/holdfast-api.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { escapeLine, escapeLines, showTime, toSafeJsonLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';

type Filter = Partial<Record<'cluster' | 'node' | 'actor' | 'operation' | 'type' | 'since' | 'until' | 'text', string>> & { readonly internal?: boolean };

const filterOptions = (): Option[] => [
  new Option('--cluster <cluster>', 'only events of this cluster'),
  new Option('--node <node>', 'only events about this node'),
  new Option('--actor <actor>', 'only events of this actor'),
  new Option('--operation <id>', 'only events of this operation'),
  new Option('--type <types>', 'only events of these types, separated by commas'),
  new Option('--since <time>', 'start time, or how long ago: 30m, 2h, 7d').argParser(pastTime),
  new Option('--until <time>', 'end time (exclusive)').argParser(pastTime),
  new Option('--text <words>', 'only events with all these words in their description, reason, actor or type'),
  new Option('--internal', 'include the internal steps of operations (default, except in a table at a terminal)'),
  new Option('--no-internal', 'leave out the internal steps of operations, as the dashboard does'),
];

const filterOf = ({ cluster, node, actor, operation, type, since, until, text, internal = true }: Filter): Omit<Filter, 'internal'> & { exceptType?: string } => ({
  ...{ cluster, node, actor, operation, type, since, until, text },
  ...(!internal && { exceptType: INTERNAL_TYPES.join(',') }),
});

const showAudit: Leaf<ListOptions & Filter> = {
  usage: 'audit',
  summary: 'Show what happened, who asked for it and why; newest first',
  examples: ['./holdfast audit --cluster shop', './holdfast audit --actor token:admin --since 2h', './holdfast audit --text "disk full"', './holdfast audit --type NodePromoted --json'],
  options: [...filterOptions(), ...listOptions()],
  run: async (context, _args, options) => {
    const api = new HoldfastApi(context);
    const list = (filter: Filter) => api.GET('/v1/audit', { params: { query: { ...pageQuery(options), ...filterOf(filter) } } });
    // Programs get every event. So does whoever asks for a type or an operation, which may consist of such steps.
    const hides = context.atTerminal && (options.internal ?? options.type ?? options.operation) === undefined;
    const shorter = !hides ? undefined : await list({ ...options, internal: false }).catch(unlessOlderServer);
    const page = shorter ?? (await list(options));
    context.rows(
      page.items,
      [
        { header: 'at', cell: (entry) => showTime(entry.at, context.atTerminal) },
        { header: 'event', cell: (entry) => entry.type },
        { header: 'cluster', cell: (entry) => entry.cluster?.name },
        { header: 'actor', cell: (entry) => entry.meta.actor },
        { header: 'what', cell: (entry) => entry.sentence },
        { header: 'reason', cell: (entry) => entry.meta.reason },
      ],
      page,
      'No events match.',
    );
    if (shorter !== undefined) context.say('Internal steps are hidden. To see them, add --internal.');
  },
};

/** For `catch`: an older server refuses the types that it does not know. */
const unlessOlderServer = (error: unknown): undefined => {
  if (error instanceof CliFailure && error.problem.errors?.some(({ field }) => field === 'exceptType') === true) return undefined;
  throw error;
};

const exportAudit: Leaf<Filter & { format: string }> = {
  usage: 'export',
  summary: 'Export matching events to standard output, as CSV or JSON lines',
  examples: ['./holdfast audit export --since 30d > audit.csv', './holdfast audit export --format jsonl --cluster shop > shop.jsonl'],
  options: [new Option('--format <format>', 'the format').choices(['csv', 'jsonl']).default('csv'), ...filterOptions()],
  run: async (context, _args, options) => {
    const api = new HoldfastApi(context);
    const { out } = context.streams;
    const response = await api.download('/v1/audit/export', { ...filterOf(options), format: options.json === true ? 'jsonl' : options.format });
    try {
      for await (const chunk of response.setEncoding('utf8') as AsyncIterable<string>) {
        if (out.write(out.isTTY === true ? escapeLines(chunk.replaceAll('\r', '')) : chunk) === false && out instanceof Writable) await once(out, 'drain');
      }
    } catch (error) {
      if (response.errored === null) throw error;
      throw unreachable(api.url, 'the export was interrupted, and the output is incomplete');
    }
  },
};

const showCheckpoint: Leaf<object> = {
  usage: 'checkpoint',
  summary: 'Print the latest signed checkpoint; store it outside this installation',
  examples: ['./holdfast audit checkpoint >> checkpoints.jsonl'],
  run: async (context) => {
    const api = new HoldfastApi(context);
    context.streams.out.write(`${toSafeJsonLine(await api.GET('/v1/audit/checkpoint'))}\n`);
  },
};

const verify: Leaf<{ against?: string[]; key?: string }> = {
  usage: 'verify',
  summary: 'Check the audit log for tampering; needs direct access to the database',
  examples: ['./holdfast audit verify', './holdfast audit verify --against checkpoints.jsonl --key audit-signing.pub --json'],
  options: [
    new Option('--against <files...>', "additional checkpoint files to check against"),
    new Option('--key <file>', "your copy of the public key (default: the installation's)"),
  ],
  run: async (context, _args, { against = [], key }) => {
    const { stackPlaces, withStorage } = await import('../stack/stack-places.js');
    const places = stackPlaces(context.env, context.repository);
    const keyFile = key ?? places.configuration.keys.auditVerifying;
    const missing = [keyFile, ...against].find((file) => !existsSync(file));
    if (missing !== undefined) {
      throw new CliFailure(EXIT.refused, { title: 'A file is missing', code: 'file-missing', detail: `${missing} does not exist.` }, 'Run this where a worker has run, or pass --key and --against.');
    }
    const { checkpointsFile, checkpointsIn, verifyAudit } = await import('@holdfast/infra/audit');
    const publicKeys = publicKeysIn(keyFile);
    for (const file of against) {
      if (!(await holdsAny(checkpointsIn(file, 1)))) throw unusable(`${file} contains no checkpoint. Expected one per line, as ./holdfast audit checkpoint prints it.`);
    }
    const files = [checkpointsFile(places.configuration.auditDirectory, publicKeys[0]), ...against].filter((file) => existsSync(file));
    const verification = await withStorage(places, (storage) => verifyAudit(storage, publicKeys, files));
    context.document(verification);
    context.print(linesOf(verification).map((line) => `${escapeLine(line)}\n`).join(''));
    return verification.verdict === 'intact' ? EXIT.ok : EXIT.failed;
  },
};

const unusable = (detail: string): CliFailure => new CliFailure(EXIT.refused, { title: 'A file cannot be used', code: 'file-unusable', detail });

const publicKeysIn = (file: string): [KeyObject, ...KeyObject[]] => {
  try {
    const [first = '', ...later] = pemBlocksIn(secretIn(file));
    return [createPublicKey(first), ...later.map((pem) => createPublicKey(pem))];
  } catch (error) {
    throw unusable(`${file} is not a public key in PEM format, such as audit-signing.pub: ${(error as Error).message}`);
  }
};

const holdsAny = async (pages: AsyncIterable<readonly unknown[]>): Promise<boolean> => {
  for await (const page of pages) if (page.length > 0) return true;
  return false;
};

const VERDICTS = {
  intact: 'No tampering was found.',
  incomplete: 'No tampering was found, but the check is incomplete.',
  tampered: 'The audit log has changed since it was sealed. For each finding and what to do, see docs/explanation/audit.md',
};

const linesOf = ({ verdict, findings, findingCount, gaps, recoveries, sealedFacts, unsealedFacts, checkpoints, keptCheckpoints, sealedAt = 'no time' }: Verification): string[] => [
  ...findings.map(({ kind, where, detail }) => `${kind}: ${where}. ${detail}`),
  ...(findingCount > findings.length ? [`${counted(findingCount - findings.length, 'more finding is', 'more findings are')} not shown.`] : []),
  ...recoveries.map(tellRecovery),
  ...gaps,
  `${counted(sealedFacts, 'event is', 'events are')} sealed by ${counted(checkpoints, 'checkpoint')}, the last at ${sealedAt}; ` +
    `${counted(keptCheckpoints, 'copy outside the database agrees', 'copies outside the database agree')}. ` +
    `${counted(unsealedFacts, 'newer event is', 'newer events are')} not sealed yet.`,
  VERDICTS[verdict],
];

const tellRecovery = ({ at, backupAt, lost }: Recovery): string =>
  `On ${at} the control plane was recovered from its backup of ${backupAt}. Events between those times are lost and cannot be checked. ${
    lost === undefined
      ? 'No saved checkpoint shows how many there were.'
      : `By ${lost.until} the former database had sealed ${lost.facts} more events than the backup.`
  }`;

export const addAuditCommands = (program: Command, running: Running): void => {
  const audit = addLeaf(program, running, showAudit).enablePositionalOptions();
  addLeaf(audit, running, exportAudit);
  addLeaf(audit, running, verify);
  addLeaf(audit, running, showCheckpoint);
};
