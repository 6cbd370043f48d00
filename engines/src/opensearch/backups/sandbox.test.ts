import { expect, it } from '@jest/globals';
import type { BackupJob } from '@holdfast/domain';
import { nodeSending } from '../../kit/node-output.test-support.js';
import { apiAt } from './sandbox.js';

const askRoot = (node: object): Promise<unknown> => apiAt({ node } as BackupJob, '127.0.0.1:9200')('GET', '/');

it('reads the body and the status from standard output', async () => {
  const node = nodeSending(0);
  node.machine.exec = ({ onOutput }) => {
    onOutput?.({ stream: 'stderr', text: 'warning' });
    for (const text of ['{"name":', '"ä"}2', '00']) onOutput?.({ stream: 'stdout', text });
    return Promise.resolve({ exitCode: 0, stdout: '', stderr: '' });
  };
  expect(await askRoot(node)).toEqual({ name: 'ä' });
});

it('trusts the CA that the sandbox was started with, and not the node’s present one', async () => {
  const node = nodeSending(0);
  node.machine.exec = ({ argv, onOutput }) => {
    onOutput?.({ stream: 'stdout', text: `${JSON.stringify(argv[argv.indexOf('--cacert') + 1])}200` });
    return Promise.resolve({ exitCode: 0, stdout: '', stderr: '' });
  };
  expect(await askRoot(node)).toBe('backup-workspace/config/tls/authority.pem');
});

it('stops reading a response that is too large', () => expect(askRoot(nodeSending(65))).rejects.toThrow(/more than \d+ bytes for a response/));
