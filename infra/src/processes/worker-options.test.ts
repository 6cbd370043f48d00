import { readFileSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { WORKER_NODE_OPTIONS } from './worker-options.js';

it('are also those of a worker in a container', () => {
  expect(readFileSync(new URL('../../../deploy/container.sh', import.meta.url), 'utf8')).toContain(` -- ${WORKER_NODE_OPTIONS.join(' ')} "$@"`);
});
