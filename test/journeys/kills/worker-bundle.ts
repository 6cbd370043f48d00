// The worker's two processes each load 3,000 modules, which is most of the processor time of a kill. As one file, the same code starts much sooner.
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build, stop, type Plugin } from 'esbuild';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';

/** They have native code, are optional, or are also loaded by their path. */
const EXTERNAL = ['@swc/core', '@temporalio/core-bridge', 'webpack', 'ssh2', 'pg-native', 'cassandra-driver'];

const inPlace: Plugin = {
  name: 'in-place',
  setup: ({ onLoad, onResolve }) => {
    // A package that is loaded on demand stays so.
    onResolve({ filter: /^[^./]/ }, ({ kind, path }) => (kind === 'dynamic-import' && !path.startsWith('@holdfast/') ? { external: true } : undefined));
    // Each module still finds the files beside it.
    onLoad({ filter: /\.js$/ }, async ({ path }) => ({
      contents: (await readFile(path, 'utf8'))
        .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(path)))
        .replaceAll('__dirname', JSON.stringify(dirname(path)))
        .replaceAll('require.resolve(', `requireAt(${JSON.stringify(path)}).resolve(`),
    }));
  },
};

/** Writes the compiled worker, with report-activities.mjs, into the folder. */
export const bundleWorker = async (folder: string): Promise<void> => {
  await bundle(folder, ['services/worker/dist/main.js'], ['report-activities.mjs', 'no-source-map.mjs']);
  await bundle(folder, ['services/worker/dist/background-main.js', 'node_modules/@temporalio/worker/lib/workflow/workflow-worker-thread.js']);
  await stop();
};

const bundle = async (folder: string, programs: string[], additions: string[] = []): Promise<void> => {
  await build({
    entryPoints: programs.map((file) => join(REPOSITORY_ROOT, file)),
    inject: additions.map((file) => fileURLToPath(new URL(file, import.meta.url))),
    banner: { js: "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);" },
    outdir: folder,
    entryNames: '[name]',
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: [],
    minifyWhitespace: true,
    external: EXTERNAL,
    plugins: [inPlace],
    logLevel: 'error',
  });
};
