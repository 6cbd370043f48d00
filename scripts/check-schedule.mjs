// Fails when CI could never run a test, or when the table of guards does not fit the files and the suites.
import { join } from 'node:path';
import { COMMITTED, readJson, withDuration } from './lib/durations.mjs';
import { root } from './lib/run-limited.mjs';
import { scheduleFaults } from './lib/schedule-faults.mjs';
import { fileSuites, listCellSuites } from './lib/suites.mjs';
import { projectFiles } from './lib/working-tree.mjs';

const seconds = readJson(join(root, COMMITTED));
const suites = [...fileSuites({}), ...listCellSuites()].map((suite) => withDuration(suite, seconds));
const faults = scheduleFaults({ suites, files: projectFiles() });
for (const fault of faults) console.error(fault);
process.exit(faults.length === 0 ? 0 : 1);
