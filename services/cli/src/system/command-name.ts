import { existsSync, realpathSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { withCommandName, withCommandNameIn } from '@holdfast/domain/grammar';
import { isInstalledPackage } from '@holdfast/infra/configuration';
import { quoteForShell } from '@holdfast/infra/scripts';

/** How this process was started. */
export interface Call {
  /** The script's absolute path, with its symbolic links unresolved. */
  readonly script: string;
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

/** Returns what the user types to run the installed package again. */
export const nameOfCall = ({ script, cwd, env }: Call): string => {
  // Started by a wrapper: that of npm on Windows, of the container, or systemd.
  if (/\.c?js$/.test(script)) return 'holdfast';
  // npx puts the command on the PATH only for this run. From its cache, the name would be looked up in the registry.
  if (env['npm_command'] === 'exec') return script.includes('/_npx/') ? quoted(script) : 'npx holdfast';
  const name = basename(script);
  const onPath = (env['PATH'] ?? '')
    .split(delimiter)
    .filter((folder) => isAbsolute(folder))
    .map((folder) => join(folder, name))
    .find((file) => existsSync(file));
  if (onPath !== undefined && realpathSync(onPath) === realpathSync(script)) return quoted(name);
  const fromHere = relative(cwd, script);
  return quoted(fromHere.startsWith('..') || dirname(cwd) === cwd ? script : `./${fromHere}`);
};

const quoted = (word: string): string => (/^[\w@%+=:,./-]+$/.test(word) ? word : quoteForShell([word]));

/** The fields in which people write what they like. */
const FREE_TEXT = new Set(['reason', 'note', 'comment', 'query', 'statement', 'value']);

/** Writes the command's name into what the CLI prints. Without a name it changes nothing. */
export class CommandName {
  /** What users wrote, as far as it mentions the command. A command passes its document before it prints the same as text. */
  private readonly given = new Set<string>();

  constructor(private readonly name: string | undefined) {}

  inText(text: string): string {
    const { name } = this;
    if (name === undefined) return text;
    const around = (rest: string, [kept, ...others]: readonly string[]): string =>
      kept === undefined
        ? withCommandName(name, rest)
        : rest
            .split(kept)
            .map((piece) => around(piece, others))
            .join(kept);
    return around(
      text,
      [...this.given].sort((one, other) => other.length - one.length),
    );
  }

  inDocument<T>(document: T): T {
    if (this.name === undefined) return document;
    this.noteGiven(document, '');
    return withCommandNameIn(this.name, document);
  }

  private noteGiven(value: unknown, key: string): void {
    if (typeof value === 'object' && value !== null) for (const [field, each] of Object.entries(value)) this.noteGiven(each, field);
    else if (typeof value === 'string' && FREE_TEXT.has(key)) for (const line of value.split('\n')) if (line.includes('./holdfast')) this.given.add(line);
  }
}

/** That of this process. A checkout's messages already have its name. */
export const commandName = new CommandName(
  isInstalledPackage(fileURLToPath(new URL('../../../..', import.meta.url)))
    ? nameOfCall({ script: process.argv[1] ?? '.js', cwd: process.env['PWD'] ?? '/', env: process.env })
    : undefined,
);
