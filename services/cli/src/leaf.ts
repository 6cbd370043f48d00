import { cleanName } from '@holdfast/domain/grammar';
import { Option, type Command } from 'commander';
import { CliContext, LOCAL_COMMANDS, type CommonOptions, type Streams } from './context.js';
import { commonOptions } from './grammar/common-options.js';
import { EXIT, malformed, type ExitCode } from './problem.js';

/** A command such as `holdfast clusters list`. */
export interface Leaf<Options> {
  /** Name and arguments, as commander reads them: `show <cluster>`. */
  readonly usage: string;
  readonly summary: string;
  /** One of LOCAL_COMMANDS that takes `--context` all the same. */
  readonly isAlsoRemote?: true;
  /** Whole command lines; the help begins with them. */
  readonly examples: readonly string[];
  /** Options besides the common ones. */
  readonly options?: readonly Option[];
  /** Returns the exit code; undefined means 0. */
  run(context: CliContext, args: readonly string[], options: Options & CommonOptions): Promise<ExitCode | void>;
}

/** Streams of the commands, and the exit code that they set. */
export interface Running {
  readonly streams: Streams;
  exitCode: ExitCode;
  /** The option `--project`, which may also stand before the command. */
  project?: string | undefined;
  /** Likewise `--context`. */
  context?: string | undefined;
  /** The common options that stand before the command. */
  readonly leading?: CommonOptions;
}

export const reasonOption = (): Option => new Option('--reason <text>', 'the reason, for the audit log');

/** Adds the command to its parent, and returns it. Variadic arguments are flattened. */
export const addLeaf = <Options>(parent: Command, running: Running, leaf: Leaf<Options>): Command => {
  const command = parent.command(leaf.usage).summary(leaf.summary).description(leaf.summary);
  for (const option of [...(leaf.options ?? []), ...commonOptions()]) command.addOption(inAnyCase(option));
  command.addHelpText('before', examplesText(leaf.examples));
  return command.action(async () => {
    const own = command.opts<Options & CommonOptions>();
    running.project = own.project ?? running.project;
    const typed = Object.entries(own).filter(([name]) => command.getOptionValueSource(name) === 'cli');
    const options = { ...own, ...running.leading, ...Object.fromEntries(typed), ...(running.project !== undefined && { project: running.project }) };
    running.context = options.context;
    const isLocal = LOCAL_COMMANDS.includes(topOf(command).name());
    if (isLocal && options.context !== undefined && leaf.isAlsoRemote !== true) {
      throw malformed('This command acts on this computer only: leave out --context, or run it on the server.');
    }
    const given = command.processedArgs.flat().filter((value) => value !== undefined).map(String);
    running.exitCode = (await leaf.run(new CliContext(running.streams, { ...options, isLocal }), given, options)) ?? EXIT.ok;
  });
};

const topOf = (command: Command): Command => (command.parent?.parent ? topOf(command.parent) : command);

/** Lets an option's choices be written in any case. */
const inAnyCase = (option: Option): Option => {
  const { argChoices: choices, parseArg: check } = option as { argChoices?: string[]; parseArg?: (text: string, before: unknown) => unknown };
  if (choices === undefined || check === undefined) return option;
  return option.argParser((text, before: unknown) => check(choices.find((choice) => cleanName(choice) === cleanName(text)) ?? text, before));
};

export const examplesText = (examples: readonly string[]): string => `Examples:\n${examples.map((line) => `  ${line}\n`).join('')}`;
