import { expect, it } from '@jest/globals';
import { restoreOf } from '../../kit/node-output.test-support.js';
import { VERSION_1 } from './index.js';

it('restores metadata of more than 64 MiB', async () => {
  // Field 15, with a length of 2 ** 26.
  const content = [Buffer.of(0x7a, 0x80, 0x80, 0x80, 0x20), Buffer.alloc(2 ** 26)];
  const job = restoreOf('influxdb', { name: 'snapshot.tar', bytes: 2 ** 26 + 5 }, content);
  let writtenBytes = 0;
  job.node.machine.writeFile = (_, { length }) => Promise.resolve(void (writtenBytes = length));
  await VERSION_1.prepareCopy(job);
  expect(writtenBytes).toBeGreaterThan(2 ** 26);
}, 60_000);

it('stops reading metadata that is larger than the backup', async () => {
  const job = restoreOf('influxdb', { name: 'snapshot.tar', bytes: 100 }, [Buffer.alloc(101)]);
  await expect(VERSION_1.prepareCopy(job)).rejects.toThrow(/more than 100 bytes for .*meta\.db/);
});
