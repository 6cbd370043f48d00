import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { Command } from 'commander';
import { CliFailure, EXIT } from './problem.js';
import { examplesText, type Running } from './leaf.js';
import { REPOSITORY } from './context.js';
import { commandName } from './system/command-name.js';

const configurationPage = (): string => readFileSync(join(REPOSITORY, 'docs/reference/configuration.md'), 'utf8');

export const isDocumentedVariable = (name: string): boolean => name.startsWith('TEMPORAL_TLS_') || configurationPage().split(/\W+/).includes(name);

/** Reads the table of variables from the documentation, so that it is maintained in one place. */
const variables = (): string => {
  const rows = configurationPage()
    .split('\n')
    .filter((line) => line.startsWith('| `'))
    .map((line) => line.replaceAll(/\[([^\]]+)\]\(([^)#]+)[^)]*\)/g, (_, text: string, page: string) => `${text} (${posix.join('docs/reference', page)})`))
    .map((line) => line.replaceAll('`', '').split('|').map((cell) => cell.trim()));
  return `Environment\n${rows.map(([, names = '', byDefault = '', meaning = '']) => `  ${names}\n      ${meaning}${byDefault === '' ? '' : `; default: ${byDefault}`}\n`).join('')}`;
};

const TOPICS: Readonly<Record<string, () => string>> = {
  'exit-codes': () => `Exit codes
  0    done; with --wait: the operation succeeded
  1    the operation failed or was rolled back, or a local error occurred
  2    the command was refused or is malformed
  3    the operation is stuck and must be resolved: holdfast operations retry|skip|abort|cancel
  4    the API cannot be reached or cannot serve now: ./holdfast up
  5    apply: the clusters differ from the file, after --plan-only or while a proposal waits for approval
  130  interrupted by Ctrl-C; an accepted operation continues
`,
  json: () => `JSON
  --json prints one JSON document on standard output and nothing else. A failure is printed there too, as
  application/problem+json (title, code, detail, errors, …), and the exit code stays what it is.
  operations watch and logs stream one JSON document per line.
  Times are RFC 3339 UTC, sizes are in bytes, durations in milliseconds, prices in millionths of a US dollar.
`,
  environment: variables,
};

const FIRST_STEPS = [
  './holdfast demo                                  a 3-node PostgreSQL cluster with a switchover',
  './holdfast up                                    start Holdfast on this computer',
  './holdfast clusters deploy shop --engine postgresql --nodes 3',
  './holdfast clusters show shop',
  './holdfast nodes promote shop-2 --plan-only   show what a switchover would do',
];

/** `holdfast help`, `help <topic>`, `help <command>`; the help begins with examples. */
export const addHelpTopics = (program: Command, running: Running): void => {
  program.helpCommand(false);
  program.addHelpText('before', examplesText(FIRST_STEPS));
  program.addHelpText('after', `\nTopics: ${Object.keys(TOPICS).map((topic) => `holdfast help ${topic}`).join(', ')}`);
  program
    .command('help [words...]')
    .summary('Show help on a command or a topic')
    .description(`Help on a command or a topic: ${Object.keys(TOPICS).join(', ')}.`)
    .action((words: string[]) => {
      const topic = TOPICS[words.join(' ')];
      if (topic !== undefined) running.streams.out.write(commandName.inText(topic()));
      else findCommand(program, words).outputHelp();
    });
};

const findCommand = (program: Command, words: readonly string[]): Command =>
  words.reduce((parent, word) => {
    const found = parent.commands.find((command) => [command.name(), ...command.aliases()].includes(word));
    if (found !== undefined) return found;
    throw new CliFailure(EXIT.refused, { title: 'No such command', code: 'unknown-command', detail: `There is no command or topic ${word}.` }, 'See: ./holdfast help');
  }, program);
