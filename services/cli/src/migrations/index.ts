import { setTimeout as delay } from 'node:timers/promises';
import { counted } from '@holdfast/domain/grammar';
import { Option, type Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, showBytes, showDuration } from '../output/format.js';

type Migration = NonNullable<components['schemas']['Migration']['migration']>;
/** A label, and the lines beside it. */
type Section = readonly [label: string, ...lines: (string | undefined | false)[]];

/** Later, the progress has the measured time. */
const BEFORE_COPY: readonly Migration['phase'][] = ['configured', 'waiting'];
const LABEL_WIDTH = 14;
const TABLES_SHOWN = 10;
const LOGS_INTERVAL_MS = 2_000;

export const addMigrationCommands = async (program: Command, running: Running, verb?: string): Promise<void> => {
  const summary = 'Move a database here: configure, validate, start, compare, cut-over, finish';
  await addWithOperations(program.command('migrations').summary(summary).description(`${summary}.`), running, verb, [show, logs]);
};

const show: Leaf<object> = {
  usage: 'show <cluster>',
  summary: "Show a migration's checks, progress, lag, differences and next step",
  examples: ['./holdfast migrations show shop'],
  run: async (context, [cluster = '']) => {
    const view = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/migrations/current', { params: { path: { cluster } } });
    context.document(view);
    for (const [label, ...lines] of [...(view.migration === undefined ? [] : sectionsOf(view.migration)), ['Next', view.next] as const]) {
      const shown = lines.flatMap((line) => (typeof line === 'string' ? line.split('\n') : []));
      context.print(shown.map((line, at) => `${(at === 0 ? label : '').padEnd(LABEL_WIDTH)}${escapeLine(line)}\n`).join(''));
    }
  },
};

export const sectionsOf = ({ id, phase, since, source, writer, forwardsTo, interruption, validation, progress, replication, comparison }: Migration): Section[] => [
  ['Migration', `${id}, ${phase} since ${since}`, interruption],
  ['Source', joined(`${source.host}:${source.port}`, `TLS ${source.tls}`, validation?.sourceVersion, validation?.databases?.join(' '), validation?.sizeBytes !== undefined && showBytes(validation.sizeBytes))],
  ['Writes', writer && `go to the ${writer === 'target' ? 'cluster' : 'source'}${writer === 'source' && forwardsTo !== undefined ? ', even those to the read-write address' : ''}`],
  ['Method', validation && joined(validation.method, validation.copyMs !== undefined && BEFORE_COPY.includes(phase) && `the copy takes about ${showDuration(validation.copyMs)}`)],
  ...(phase === 'configured' ? (validation?.checks ?? []) : []).map(({ id: check, level, found, objects = [], fix }): Section => [`  ${level}`, `${check}: ${found}`, objects.length > 0 && `  ${objects.join(', ')}`, fix && `  fix: ${fix}`]),
  ...(progress === undefined ? [] : [progressOf(progress, validation?.method === 'fast' && progress.work === 'copy')]),
  ...(replication === undefined ? [] : [replicationOf(replication)]),
  ...(comparison === undefined ? [] : [comparisonOf(comparison)]),
];

const joined = (...parts: readonly (string | undefined | false)[]): string => parts.filter(Boolean).join(', ');

const progressOf = ({ work, tablesDone, tableCount, rows, bytes, rowsPerSecond, elapsedMs, remainingMs, tables }: NonNullable<Migration['progress']>, isFiles: boolean): Section => [
  work === 'copy' ? 'Copied' : 'Compared',
  joined(`${tablesDone} of ${counted(tableCount, isFiles ? 'node' : 'table')}`, !isFiles && counted(rows, 'row'), `${showBytes(bytes)} in ${showDuration(elapsedMs)}`, !isFiles && `${rowsPerSecond} rows/s`, remainingMs !== undefined && `about ${showDuration(remainingMs)} left`),
  ...tables.filter(({ state }) => state !== 'done').slice(0, TABLES_SHOWN).map((table) => `  ${table.name}: ${table.state}, ${isFiles ? `${showBytes(table.bytes)} of about ${showBytes(table.totalBytes)}` : `${table.rows} of about ${table.totalRows} rows`}`),
];

const replicationOf = ({ state, problem, problemSince, lagBytes, lagMs, retention }: NonNullable<Migration['replication']>): Section => [
  'Replication',
  joined(problemSince === undefined ? state : `${state} since ${problemSince}`, lagBytes !== undefined && `${showBytes(lagBytes)} behind`, lagMs !== undefined && `lag ${showDuration(lagMs)}`),
  problem,
  retention,
];

const comparisonOf = ({ at, tables, rows, differingTables, differences, skipped }: NonNullable<Migration['comparison']>): Section => [
  'Comparison',
  differingTables === 0 ? `${counted(rows, 'row')} in ${counted(tables, 'table')} ${rows === 1 ? 'was' : 'were'} equal at ${at}` : `${differingTables} of ${counted(tables, 'table')} differed at ${at}`,
  ...differences.flatMap(({ table, problem, keys = [] }) => [`  ${table}: ${problem}`, ...keys.map(({ key, is }) => `    ${is}: ${key}`)]),
  ...skipped.map((why) => `  not compared: ${why}`),
];

const logs: Leaf<{ follow?: boolean }> = {
  usage: 'logs <cluster>',
  summary: "Show a migration's log",
  examples: ['./holdfast migrations logs shop', './holdfast migrations logs shop --follow'],
  options: [new Option('--follow', 'keep printing new messages').conflicts('json')],
  run: async (context, [cluster = ''], { follow }) => {
    const api = new HoldfastApi(context);
    for (let after = 0; ; await delay(LOGS_INTERVAL_MS)) {
      const page = await api.GET('/v1/clusters/{cluster}/migrations/current/logs', { params: { path: { cluster }, query: { after, limit: 5_000 } } });
      for (const { at, side, level, text } of page.items) context.printData(`${escapeLine(at)} ${side} ${level}: ${text.split('\n').map(escapeLine).join('\n    ')}\n`);
      after = page.items.at(-1)?.id ?? after;
      if (follow !== true) return context.document(page);
    }
  },
};
