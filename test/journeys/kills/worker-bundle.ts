// The worker's two processes each load 3,000 modules, which is most of the processor time of a kill. As one file, the same code starts much sooner.
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build, type Plugin } from 'esbuild';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';

/** They have native code, are optional, or are also loaded by their path. */
const EXTERNAL = ['@temporalio/core-bridge', '@swc/core', 'webpack', 'ssh2', 'pg-native', 'cassandra-driver'];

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
  await build({
    entryPoints: ['main.js', 'background-main.js'].map((file) => join(REPOSITORY_ROOT, 'services/worker/dist', file)),
    inject: [fileURLToPath(new URL('report-activities.mjs', import.meta.url))],
    banner: { js: "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);" },
    outdir: folder,
    bundle: true,
    platform: 'node',
    format: 'esm',
    conditions: [],
    keepNames: true,
    minifyWhitespace: true,
    external: EXTERNAL,
    plugins: [inPlace],
    logLevel: 'error',
  });
};
