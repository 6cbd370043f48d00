import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { InvalidArgumentError, Option } from 'commander';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import { PART_NAMES, readFrom, tailLog, type PartStatus } from '../stack/part.js';
import { Stack } from '../stack/stack.js';

export const statusCommand: Leaf<{ exitStatus?: boolean }> = {
  usage: 'status',
  summary: 'List the parts: state, process, address',
  examples: ['./holdfast status', './holdfast status --json', './holdfast status --exit-status && echo all run'],
  options: [new Option('--exit-status', 'end with 1 unless every part runs')],
  run: async (context, _args, options) => {
    const stack = new Stack(context.env, context.repository);
    const parts = await stack.status();
    context.rows<PartStatus>(
      parts,
      [
        { header: 'name', cell: (part) => part.name },
        { header: 'state', cell: (part) => part.state, paint: (text, part) => context.paint(isUp(part) ? 'green' : 'red', text) },
        { header: 'pid', cell: (part) => part.pid },
        { header: 'address', cell: (part) => part.address },
        { header: 'died', cell: ({ restarts }) => (restarts === undefined ? undefined : `${restarts.count > 1 ? `${restarts.count} times in a row, last ` : ''}at ${restarts.diedAt}`) },
      ],
      { home: stack.places.home, parts },
    );
    if (context.atTerminal && !parts.every(isUp)) context.say(parts.some(({ state }) => state === 'crash-loop') ? 'Next: ./holdfast doctor' : 'Next: ./holdfast up');
    return options.exitStatus === true && !parts.every(isUp) ? EXIT.failed : EXIT.ok;
  },
};

const isUp = (part: PartStatus): boolean => part.state === 'running' || part.state === 'elsewhere';

const LOGS = [...PART_NAMES, 'supervisor'] as const;
const FOLLOW_MS = 300;
const LINES_DEFAULT = 100;

const lineCount = (text: string): number => {
  const count = Number(text);
  if (!Number.isInteger(count) || count < 0) throw new InvalidArgumentError('It is a whole number.');
  return count;
};

export const logsCommand: Leaf<{ follow?: boolean; lines: number }> = {
  usage: 'logs [part]',
  summary: `Show the logs of a part (${LOGS.join(', ')}) or of all`,
  examples: ['./holdfast logs api', './holdfast logs worker --follow', './holdfast logs --lines 20'],
  options: [
    new Option('-f, --follow', 'keep printing new lines'),
    new Option('--lines <count>', 'how many of the newest lines').default(LINES_DEFAULT).argParser(lineCount),
  ],
  run: async (context, [part], options) => {
    const parts = part === undefined ? LOGS : [logNamed(part)];
    const { home } = new Stack(context.env, context.repository).places;
    const logs = parts.map((name) => ({ name, file: join(home, 'log', `${name}.log`) }));
    const offsets = new Map(logs.map(({ file }) => [file, existsSync(file) ? statSync(file).size : 0]));
    for (const { name, file } of logs) printLines(context, name, tailLog(file, options.lines), parts.length > 1);
    while (options.follow === true) {
      await delay(FOLLOW_MS);
      for (const { name, file } of logs) if (existsSync(file)) follow(context, name, file, offsets, parts.length > 1);
    }
  },
};

type LogName = (typeof LOGS)[number];

const logNamed = (text: string): LogName => {
  const log = LOGS.find((name) => name === text);
  if (log !== undefined) return log;
  throw new CliFailure(EXIT.refused, { title: 'No such part', code: 'unknown-part', detail: `There is no part ${text}. Parts: ${LOGS.join(', ')}.` });
};

/** Prints complete lines only. A partial line is left for the next poll. */
const follow = (context: CliContext, name: LogName, file: string, offsets: Map<string, number>, prefixed: boolean): void => {
  const { text, offset } = readFrom(file, offsets.get(file) ?? 0);
  const end = text.lastIndexOf('\n') + 1;
  offsets.set(file, offset - Buffer.byteLength(text.slice(end)));
  if (end > 0) printLines(context, name, text.slice(0, end - 1).split('\n'), prefixed);
};

const printLines = (context: CliContext, part: LogName, lines: readonly string[], prefixed: boolean): void => {
  for (const line of lines) {
    context.documentLine({ part, line });
    context.print(`${prefixed ? `${part.padEnd(11)} | ` : ''}${escapeLine(line)}\n`);
  }
};
