import { existsSync } from 'node:fs';
import module from 'node:module';
import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** An open connection must not keep the process running for longer. */
const LINGER_MS = 2_000;

/** A checkout, which has sources, keeps its own cache. Nothing is written into an installed package. */
const cacheDirectory = (): string => {
  if (existsSync(new URL('../src', import.meta.url))) return fileURLToPath(new URL('../../../node_modules/.cache/holdfast', import.meta.url));
  if (process.getuid?.() === 0) return '/var/cache/holdfast';
  const { XDG_CACHE_HOME: named = '', LOCALAPPDATA: windows } = process.env;
  return join(isAbsolute(named) ? named : (windows ?? join(homedir(), '.cache')), 'holdfast');
};

// Caches compiled code for the next command. Everything else is loaded after this.
module.enableCompileCache(cacheDirectory());
const { run } = await import('./run.js');

// The reader closed the pipe (`| head`).
process.stdout.on('error', (problem: NodeJS.ErrnoException) => process.exit(problem.code === 'EPIPE' ? 0 : 1));

process.exitCode = await run(process.argv.slice(2), { out: process.stdout, err: process.stderr, in: process.stdin, env: process.env });
setTimeout(() => process.exit(), LINGER_MS).unref();
