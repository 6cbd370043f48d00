import { expect, it } from '@jest/globals';
import { restoreOf } from '../kit/node-output.test-support.js';
import { BACKUPS } from './backups.js';

it.each([100, 300 * 1024 ** 2])('limits the definitions to their recorded size of %d bytes', async (bytes) => {
  // The piece is refused by its length, so its memory is never touched.
  const job = restoreOf('kafka', { name: 'definitions.json', bytes }, [Buffer.alloc(bytes + 1)]);
  await expect(BACKUPS.verify(job)).rejects.toThrow(new RegExp(`more than ${bytes} bytes for .*definitions\\.json`));
});

it('does not let a node choose its own limit by the size that it has reported', async () => {
  const job = restoreOf('kafka', { name: 'definitions.json', bytes: 1e12 }, [Buffer.alloc(1024 ** 3 + 1)]);
  await expect(BACKUPS.verify(job)).rejects.toThrow(`more than ${1024 ** 3} bytes`);
});
