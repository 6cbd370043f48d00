import { expect, it } from '@jest/globals';
import { restoreOf } from '../../kit/node-output.test-support.js';
import { fetchStored } from './stored.js';

const fetchRecordedAs = (bytes: number, sentBytes: number): Promise<unknown> => {
  // The piece is refused by its length, so its memory is never touched.
  const job = restoreOf('kafka', { name: 'definitions.json', bytes }, [Buffer.alloc(sentBytes)]);
  return fetchStored(job, job.chain[0]);
};

it.each([100, 300 * 1024 ** 2])('limits the definitions to their recorded size of %d bytes', (bytes) =>
  expect(fetchRecordedAs(bytes, bytes + 1)).rejects.toThrow(new RegExp(`more than ${bytes} bytes for .*definitions\\.json`)),
);

it('does not let a node choose its own limit by the size that it has reported', () =>
  expect(fetchRecordedAs(1e12, 1024 ** 3 + 1)).rejects.toThrow(`more than ${1024 ** 3} bytes`));
