// The compiler copies none of the programs that modules read with `readScript`.
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** @type {(folder: string) => string[]} */
const scriptsIn = (folder) =>
  existsSync(folder) ? readdirSync(folder, { recursive: true }).filter((file) => /\.(?:sh|zsh|fish|pl|awk|lua|java)$/.test(file)) : [];

/**
 * Makes the scripts in a package's `dist` equal to those in its `src`. An unchanged file is not written, since a process may be reading it.
 * @type {(folder: string) => void}
 */
export const copyScripts = (folder) => {
  const [sources, output] = [join(folder, 'src'), join(folder, 'dist')];
  for (const file of scriptsIn(output)) if (!existsSync(join(sources, file))) rmSync(join(output, file), { force: true });
  for (const file of scriptsIn(sources)) {
    const [source, copy] = [join(sources, file), join(output, file)];
    if (existsSync(copy) && readFileSync(copy).equals(readFileSync(source))) continue;
    mkdirSync(dirname(copy), { recursive: true });
    copyFileSync(source, copy);
  }
};
