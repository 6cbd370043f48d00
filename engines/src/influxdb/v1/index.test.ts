import { expect, it } from '@jest/globals';
import type { RestoreJob } from '@holdfast/domain';
import { nodeSending } from '../../kit/node-output.test-support.js';
import { VERSION_1 } from './index.js';

it('stops reading metadata that is too large', async () => {
  const credentials = { superuser: { user: 'holdfast' }, application: { user: 'app' } };
  const job = { node: nodeSending(65), credentials } as unknown as RestoreJob;
  await expect(VERSION_1.prepareCopy(job)).rejects.toThrow(/more than \d+ bytes for .*meta\.db/);
});
