// Type checks and compiles packages with the native TypeScript compiler: all of them, or those named as arguments.
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { copyScripts } from './lib/copy-scripts.mjs';
import { pruneOutput } from './lib/prune-output.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const folders = {
  domain: 'domain', workflows: 'workflows', activities: 'activities', infra: 'infra', engines: 'engines', client: 'client',
  api: 'services/api', worker: 'services/worker', projector: 'services/projector', cli: 'services/cli', dashboard: 'services/dashboard', test: 'tsconfig.tests.json',
};
const targets = process.argv.slice(2).map((name) => folders[name] ?? name);
const result = spawnSync(process.execPath, [join(root, 'node_modules/ts7/bin/tsc'), '-b', ...targets], { cwd: root, stdio: 'inherit' });
if (result.status === 0) for (const name of ['domain', 'workflows', 'activities', 'infra', 'engines', 'client', 'worker']) pruneOutput(join(root, folders[name]));
for (const name of ['infra', 'engines', 'cli']) copyScripts(join(root, folders[name]));
process.exit(result.status ?? 1);
