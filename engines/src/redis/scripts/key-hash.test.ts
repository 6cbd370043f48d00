import { expect, it } from '@jest/globals';
import { readScript } from '@holdfast/infra/scripts';
import { EXPIRES_SOON_MS, FIELDS_EXPIRE } from '../migration/compare.js';

it('reports expiring fields as a comparison expects', () => {
  expect(readScript(import.meta.url, 'key-hash.lua')).toContain(`local FIELDS_EXPIRE, EXPIRES_SOON_MS = '${FIELDS_EXPIRE}', ${EXPIRES_SOON_MS}\n`);
});
