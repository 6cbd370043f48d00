import { expect, it } from '@jest/globals';
import { readScript } from '../../scripts/index.js';
import { WAIT_MS, WAIT_SCRIPT_FILE } from './configuration.js';

it('waits as long as the configuration allows for', () => {
  expect(readScript(import.meta.url, WAIT_SCRIPT_FILE)).toContain(`local WAIT_MS = ${WAIT_MS}\n`);
});
