import module from 'node:module';
import { fileURLToPath } from 'node:url';

/** An open connection must not keep the process running for longer. */
const LINGER_MS = 2_000;

// Caches compiled code for the next command (Node 22.1 or later). Everything else is loaded after this.
(module as Partial<typeof module>).enableCompileCache?.(fileURLToPath(new URL('../../../node_modules/.cache/holdfast', import.meta.url)));
const { run } = await import('./run.js');

// The reader closed the pipe (`| head`).
process.stdout.on('error', (problem: NodeJS.ErrnoException) => process.exit(problem.code === 'EPIPE' ? 0 : 1));

process.exitCode = await run(process.argv.slice(2), { out: process.stdout, err: process.stderr, in: process.stdin, env: process.env });
setTimeout(() => process.exit(), LINGER_MS).unref();
