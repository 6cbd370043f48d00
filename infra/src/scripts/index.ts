// Loads the shell, Perl and other programs that Holdfast runs on machines. The rules for writing them are in infra/README.md.
import { readFileSync } from 'node:fs';
import { quoteForShell } from '@holdfast/domain/grammar';

export { quoteForShell };

const INCLUDE = /^(?:\. (\.\.?\/[\w./-]+\.sh)|(?:require|dofile) '(\.\.?\/[\w./-]+\.(?:pl|lua))';)\n/gm;

/**
 * Returns a program as one text: a line `. ./other.sh`, `require './other.pl';` or `dofile './other.lua';` is replaced by that file, once.
 * Call it while the module loads, since an upgrade of Holdfast replaces the files under a running process.
 *
 * @param moduleUrl the caller's `import.meta.url`, to which `path` is relative
 */
export const readScript = (moduleUrl: string, path: string): string => {
  const included = new Set<string>();
  const read = (file: URL): string => {
    if (included.has(file.href)) return '';
    included.add(file.href);
    return readFileSync(file, 'utf8').replace(INCLUDE, (_line, shell: string | undefined, other: string) => read(new URL(shell ?? other, file)));
  };
  return read(new URL(path, moduleUrl));
};

/** Binds the first arguments of a shell script, for a file whose caller cannot pass them, such as a server's hook. */
export const withArguments = (script: string, values: readonly string[]): string =>
  script.replace(/^(?:#!.*\n)?/, (interpreter) => `${interpreter}set -- ${quoteForShell(values)} "$@"\n`);
