import { expect, it } from '@jest/globals';
import type { RestoreJob } from '@holdfast/domain';
import { nodeSending } from '../kit/node-output.test-support.js';
import { BACKUPS } from './backups.js';

it('stops reading definitions that are too large', async () => {
  const job = { node: nodeSending(257), chain: [{ objects: [], details: { engine: 'kafka 1' } }] } as unknown as RestoreJob;
  await expect(BACKUPS.verify(job)).rejects.toThrow(/more than \d+ bytes for .*definitions\.json/);
}, 60_000);
