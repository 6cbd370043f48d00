// Runs a program in a process group of its own, with a time limit. Past the limit the whole group is ended, so that nothing is left behind.
import { spawn } from 'node:child_process';
import { createWriteStream, existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

const KILL_GRACE_MS = 10_000;
const OUTPUT_BYTES_MAX = 64 * 1024;

/** Prefers the Node binary in node_modules: tools need a newer one than the machine may have. */
export const nodeProgram = () => {
  const own = join(root, 'node_modules/node/bin/node');
  return existsSync(own) ? own : process.execPath;
};

export const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`;

const signalGroup = (pid, signal) => {
  if (pid === undefined) return;
  try {
    process.kill(-pid, signal);
  } catch (problem) {
    if (problem.code !== 'ESRCH') throw problem;
  }
};

const groups = new Set();
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'];
const endAll = () => {
  for (const pid of groups) signalGroup(pid, 'SIGTERM');
  process.exit(130);
};

/**
 * @param {string[]} argv program and arguments
 * @param {{ timeoutMs: number, logFile: string, onLine?: (line: string) => void, env?: Record<string, string>, stop?: AbortSignal }} options
 *   Everything printed goes to the log file, each line also to `onLine`. With `stop` the caller decides when the program ends early, also
 *   when this process gets a signal; without it a signal ends the program and this process.
 * @returns {Promise<{ exitCode: number | null, timedOut: boolean, stopped: boolean, durationMs: number, output: string }>} `output`: its last 64 KiB
 */
export const runLimited = (argv, { timeoutMs, logFile, onLine = () => undefined, env = {}, stop }) =>
  new Promise((resolve) => {
    const begun = performance.now();
    const log = createWriteStream(logFile);
    const child = spawn(argv[0], argv.slice(1), { cwd: root, stdio: ['ignore', 'pipe', 'pipe'], detached: true, env: { ...process.env, ...env } });
    let output = '';
    let timedOut = false;
    let kill;
    const rests = { stdout: '', stderr: '' };
    const take = (stream, piece) => {
      log.write(piece);
      output = (output + piece).slice(-OUTPUT_BYTES_MAX);
      const lines = (rests[stream] + piece).split('\n');
      rests[stream] = lines.pop() ?? '';
      lines.forEach(onLine);
    };
    const end = () => {
      signalGroup(child.pid, 'SIGTERM');
      kill ??= setTimeout(() => signalGroup(child.pid, 'SIGKILL'), KILL_GRACE_MS);
    };
    const limit = setTimeout(() => {
      timedOut = true;
      end();
    }, Math.min(timeoutMs, 2 ** 31 - 1));
    if (stop === undefined) {
      if (groups.size === 0) for (const signal of SIGNALS) process.on(signal, endAll);
      groups.add(child.pid);
    } else if (stop.aborted) end();
    else stop.addEventListener('abort', end, { once: true });

    for (const stream of ['stdout', 'stderr']) child[stream].setEncoding('utf8').on('data', (piece) => take(stream, piece));
    child.on('error', (problem) => take('stderr', `${problem.message}\n`));
    child.on('close', (exitCode) => {
      clearTimeout(limit);
      clearTimeout(kill);
      stop?.removeEventListener('abort', end);
      if (groups.delete(child.pid) && groups.size === 0) for (const signal of SIGNALS) process.off(signal, endAll);
      const stopped = !timedOut && stop?.aborted === true;
      if (timedOut || stopped) signalGroup(child.pid, 'SIGKILL');
      for (const rest of Object.values(rests)) if (rest !== '') onLine(rest);
      log.end(() => resolve({ exitCode, timedOut, stopped, durationMs: performance.now() - begun, output }));
    });
  });
