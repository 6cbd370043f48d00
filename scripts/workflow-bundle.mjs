// Bundles the workflows for Temporal's sandbox. Fails when one of them, or the domain below them, imports what would make a
// replay differ: Node's built-in modules and anything that depends on them. Imports no project code, so any package can use it.
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleWorkflowCode } from '@temporalio/worker';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

export const ENCRYPTING_CONVERTER = join(root, 'infra/src/temporal/failure-converter.ts');

/** Loaded once for all workflows, so their modules must keep no state. */
const STATELESS = ['domain/src/index.ts', 'engines/src/specs.ts'].map((file) => join(root, file));

/** Logs only warnings and errors. */
const quiet = {
  log: () => undefined,
  trace: () => undefined,
  debug: () => undefined,
  info: () => undefined,
  warn: (message) => console.error(message),
  error: (message) => console.error(message),
};

/**
 * Bundles from the sources, so that no build is needed first. The sandbox creates failures itself; if payloads are encrypted, their
 * messages must be, too: by `ENCRYPTING_CONVERTER`.
 * @param {{ workflowsPath?: string, failureConverterPath?: string }} [options] other modules than the product's own
 * @returns {Promise<string>} the code
 */
export const bundleWorkflows = async ({
  workflowsPath = join(root, 'workflows/src/index.ts'),
  failureConverterPath,
} = {}) => {
  const { code } = await bundleWorkflowCode({
    workflowsPath,
    ...(failureConverterPath === undefined ? {} : { failureConverterPath }),
    preloadModules: STATELESS,
    logger: quiet,
    // Stack traces need only the map's positions, and a worker keeps several copies of it.
    webpackConfigHook: (config) => ({ ...config, devtool: 'inline-nosources-source-map', resolve: { ...config.resolve, conditionNames: ['holdfast-source', '...'] } }),
  });
  return code;
};

/** Writes the bundle atomically, since other processes may be reading the file. */
export const writeWorkflowBundle = async (file, options) => {
  const code = await bundleWorkflows(options);
  mkdirSync(dirname(file), { recursive: true });
  const part = `${file}.${process.pid}.part`;
  writeFileSync(part, code);
  renameSync(part, file);
  return code.length;
};
