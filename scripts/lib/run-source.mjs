import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { nodeProgram, root } from './run-limited.mjs';

const OPTIONS = ['--import', 'tsx', '--conditions=holdfast-source', '--disable-warning=ExperimentalWarning', '--expose-gc'];

/**
 * Runs a TypeScript program of the repository, and exits as it does.
 * @param {string} path
 * @param {readonly string[]} args
 */
export const runSource = (path, args) => {
  const child = spawn(nodeProgram(), [...OPTIONS, join(root, path), ...args], { cwd: root, stdio: 'inherit' });
  // The program stops its servers when it is interrupted; this process only waits for that.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => child.kill(signal));
  child.once('exit', (code, signal) => {
    process.exitCode = signal === null ? (code ?? 1) : 1;
  });
};
