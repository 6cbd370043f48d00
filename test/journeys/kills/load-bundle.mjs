// Preloaded into a journey's worker: replaces its two programs and its workflow thread with the bundles of worker-bundle.ts.
import { readFileSync } from 'node:fs';
import { flushCompileCache, registerHooks } from 'node:module';
import { basename, join } from 'node:path';

const STARTED_MS = 5_000;
const program = process.argv[1] ?? '';

// Reading source maps is a large part of a worker's start.
process.setSourceMapsEnabled(false);
// Node writes the cache at a process's exit, which a killed one never reaches.
setTimeout(flushCompileCache, STARTED_MS).unref();

if (/\/(worker\/dist\/(background-)?main|workflow-worker-thread)\.js$/.test(program)) {
  const hooks = registerHooks({
    load: (url, context, next) => {
      if (basename(url) !== basename(program)) return next(url, context);
      hooks.deregister();
      return { format: 'module', source: readFileSync(join(process.env.HOLDFAST_TEST_KILL_FOLDER, basename(program))), shortCircuit: true };
    },
  });
}
