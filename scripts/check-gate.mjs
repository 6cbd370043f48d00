// Fails when the lists in test/gate do not fit the test files, or the gate would take too long.
import { join } from 'node:path';
import { FULL_MATRIX_ONLY } from '../test/gate/full-matrix.mjs';
import { GATE } from '../test/gate/parts.mjs';
import { COMMITTED, readJson, withDuration } from './lib/durations.mjs';
import { GATE_LANES, gateFaults } from './lib/gate.mjs';
import { root } from './lib/run-limited.mjs';
import { suitesWithAllServers } from './lib/suites.mjs';
import { projectFiles } from './lib/working-tree.mjs';

const EXPLANATIONS = {
  'unknown-suite': 'test/gate names a suite that does not exist',
  'listed-twice': 'test/gate lists a suite twice',
  'not-listed': 'Neither test/gate/parts.mjs nor test/gate/full-matrix.mjs has a suite for',
  'over-budget': `By ${COMMITTED}, this takes too long on ${GATE_LANES} lanes`,
};

const seconds = readJson(join(root, COMMITTED));
const suites = suitesWithAllServers().map((suite) => withDuration(suite, seconds));
const faults = gateFaults({ suites, files: projectFiles(), gate: GATE, leftOut: FULL_MATRIX_ONLY });
for (const { code, subject } of faults) console.error(`${EXPLANATIONS[code]}: ${subject}.`);
process.exit(faults.length === 0 ? 0 : 1);
