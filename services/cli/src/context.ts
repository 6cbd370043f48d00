import { createInterface } from 'node:readline/promises';
import { fileURLToPath } from 'node:url';
import { cleanName } from '@holdfast/domain/grammar';
import { readConfiguration, withCommandsIn, type Configuration } from '@holdfast/infra/configuration';
import { renderTable, toSafeJson, toSafeJsonLine, type Column } from './output/format.js';
import { CliFailure, EXIT } from './problem.js';
import { commandName } from './system/command-name.js';

/** Options that every command understands. */
export interface CommonOptions {
  readonly json?: boolean;
  readonly project?: string;
  readonly context?: string;
  readonly idempotencyKey?: string;
  /** Not an option: the command is one of LOCAL_COMMANDS. */
  readonly isLocal?: boolean;
  readonly headers?: boolean;
  readonly color?: boolean;
  readonly yes?: boolean;
}

/** Where the command line reads and writes. Data goes to `out`, messages to `err`. */
export interface Streams {
  readonly out: { write(text: string): unknown; readonly isTTY?: boolean };
  readonly err: { write(text: string): unknown; readonly isTTY?: boolean };
  readonly in: NodeJS.ReadableStream & { readonly isTTY?: boolean };
  readonly env: NodeJS.ProcessEnv;
}

/** Streams, options and configuration of a command. */
export class CliContext {
  private readonly said = new Set<string>();

  constructor(
    readonly streams: Streams,
    readonly options: CommonOptions,
  ) {}

  get env(): NodeJS.ProcessEnv {
    return this.streams.env;
  }

  /** The project that was chosen; undefined for the token's own. Throws CliFailure. */
  get project(): string | undefined {
    const name = this.options.project ?? (this.env['HOLDFAST_PROJECT'] || undefined);
    if (name === undefined || PROJECT_NAME.test(cleanName(name))) return name && cleanName(name);
    throw new CliFailure(EXIT.refused, { title: 'Unknown project', code: 'unknown-project', detail: `${JSON.stringify(name)} is not the name of a project.` }, 'See: ./holdfast projects list');
  }

  get repository(): string {
    return REPOSITORY;
  }

  /** Throws ConfigurationError. */
  configuration(env: NodeJS.ProcessEnv = this.env): Configuration {
    return readConfiguration(env, REPOSITORY);
  }

  /** Reports whether standard output is a terminal. */
  get atTerminal(): boolean {
    return this.streams.out.isTTY === true && this.options.json !== true;
  }

  /** Reports whether questions can be asked at a terminal. */
  get canAsk(): boolean {
    return this.streams.in.isTTY === true && this.streams.err.isTTY === true;
  }

  /** Writes one line to standard error. */
  readonly say = (line: string): void => {
    this.streams.err.write(`${commandName.inText(inScope(this.options, line))}\n`);
  };

  sayOnce(line: string): void {
    if (!this.said.has(line)) this.say(line);
    this.said.add(line);
  }

  /** Writes text to standard output, unless `--json` is given. */
  print(text: string): void {
    this.printData(commandName.inText(inScope(this.options, text)));
  }

  /** Like `print`, for text that suggests no commands and must stay as it is. */
  printData(text: string): void {
    if (this.options.json !== true) this.streams.out.write(text);
  }

  /** Writes the JSON document, if `--json` is given. */
  document(value: unknown): void {
    const named = commandName.inDocument(value);
    if (this.options.json === true) this.streams.out.write(`${toSafeJson(named)}\n`);
  }

  /** Writes one JSON document of a stream, if `--json` is given. */
  documentLine(value: unknown): void {
    const named = commandName.inDocument(value);
    if (this.options.json === true) this.streams.out.write(`${toSafeJsonLine(named)}\n`);
  }

  /** Writes the rows as a table, as tab-separated values, or as the document. A terminal gets the sentence `none` instead of an empty table. */
  rows<Row>(rows: readonly Row[], columns: readonly Column<Row>[], document: unknown = { items: rows }, none = 'The list is empty.'): void {
    this.document(document);
    if (rows.length === 0 && this.atTerminal) this.say(none);
    else this.printData(renderTable(commandName.inDocument(rows), columns, { terminal: this.atTerminal, headers: this.options.headers !== false }));
    const { nextCursor } = document as { readonly nextCursor?: string };
    if (nextCursor !== undefined && this.options.json !== true) this.say(`More rows exist. To see them, repeat the command with: --cursor ${nextCursor}`);
  }

  /** Colours the text, if colours are on. */
  paint(color: 'red' | 'green' | 'yellow' | 'dim' | 'bold', text: string): string {
    return this.colorful() ? `\u001b[${SGR[color]}m${text}\u001b[0m` : text;
  }

  /** NO_COLOR and FORCE_COLOR as no-color.org and force-color.org say, and FORCE_COLOR=0 as in Node.js; the options take precedence; JSON never has colour. */
  private colorful(): boolean {
    if (this.options.json === true) return false;
    if (this.options.color !== undefined) return this.options.color;
    if ((this.env['NO_COLOR'] ?? '') !== '' || this.env['FORCE_COLOR'] === '0') return false;
    return (this.env['FORCE_COLOR'] ?? '') !== '' || this.streams.out.isTTY === true;
  }
}

/** Repeats the option `--project` in the commands that a text suggests. They inherit HOLDFAST_PROJECT anyway. */
const inProject = (option: string | undefined, text: string): string => (option !== undefined && PROJECT_NAME.test(option) ? withCommandsIn(option, text) : text);

/** They act on the installation on this computer, never on a context's server. */
export const LOCAL_COMMANDS = 'demo up down status logs reset doctor install service control-plane recover event-store secrets projections images'.split(' ');

const REMOTE_COMMAND = new RegExp(`\\./holdfast (?!(?:${[...LOCAL_COMMANDS, 'login', 'context', 'help'].join('|')})(?![\\w-]))(?=[a-z-])`, 'g');

/** Repeats `--project` and `--context`, without which a suggested command could act on another cluster of the same name. */
export const inScope = ({ project, context }: { readonly project?: string | undefined; readonly context?: string | undefined }, text: string): string => {
  const scoped = inProject(project, text);
  return context !== undefined && /^[\w.-]+$/.test(context) ? scoped.replace(REMOTE_COMMAND, (start) => `${start}--context ${context} `) : scoped;
};

const PROJECT_NAME = /^[a-z0-9-]+$/;

/** Select Graphic Rendition, ECMA-48. */
const SGR = { red: 31, green: 32, yellow: 33, dim: 2, bold: 1 } as const;

/** The root of the checkout. Source and compiled files are at the same depth. */
export const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url)).replace(/\/$/, '');

/** Reads one line; undefined at the end of the input. */
export const askLine = async (context: CliContext, question: string): Promise<string | undefined> => {
  const reader = createInterface({ input: context.streams.in, terminal: false });
  try {
    context.streams.err.write(question);
    for await (const line of reader) return line.trim();
    return undefined;
  } finally {
    reader.close();
  }
};

/** Asks for agreement. Returns true without asking for `--yes`, CI=true, or without a terminal. */
export const agree = async (context: CliContext, question: string): Promise<boolean> => {
  if (context.options.yes === true || context.env['CI'] === 'true' || !context.canAsk) return true;
  return ['', 'y', 'yes'].includes(((await askLine(context, `${question} [Y/n] `)) ?? 'n').toLowerCase());
};

/** Asks for confirmation. Fails without a terminal unless `--yes` is given. */
export const insist = async (context: CliContext, question: string): Promise<void> => {
  if (context.options.yes === true) return;
  if (!context.canAsk) {
    throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'confirmation-required', detail: `${question} Without a terminal, confirm with --yes.` });
  }
  if (((await askLine(context, `${question} [y/N] `)) ?? '').toLowerCase() !== 'y') {
    throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'not-confirmed', detail: 'Nothing was done.' });
  }
};

/** The name of the object, typed or given by `--confirm`. Fails without a terminal. */
export const confirmName = async (context: CliContext, what: string, name: string, given: string | undefined): Promise<string> => {
  if (given !== undefined) return given;
  if (!context.canAsk) {
    throw new CliFailure(
      EXIT.refused,
      {
        title: 'Not confirmed',
        code: 'confirmation-required',
        detail: `This command must be confirmed with the ${what}'s name, and there is no terminal to ask in.`,
      },
      `Add: --confirm ${name}`,
    );
  }
  const typed = await askLine(context, `Type the ${what}'s name to continue (${name}): `);
  if (typed === name) return typed;
  throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'not-confirmed', detail: `That is not the ${what}'s name. Nothing was done.` });
};
