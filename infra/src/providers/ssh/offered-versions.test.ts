import { expect, it } from '@jest/globals';
import { MachineUnreachable } from '@holdfast/domain';
import type { TransportCommand } from '../debian/index.js';
import { offeredVersions } from './hosts.js';
import type { SshTransport } from './ssh-transport.js';

const POLICY =
  'postgresql-15:\n  Candidate: 15.18-0\n  Version table:\n     15.18-0 500\n        500 http://packages.test/debian bookworm/main amd64 Packages\n';
const hostThat = (execAsUser: (command: TransportCommand) => Promise<number>): SshTransport => ({ execAsUser }) as SshTransport;
const silent = hostThat(() => Promise.reject(new MachineUnreachable('The host did not answer within 40000 ms.')));
const answering = hostThat(async ({ onOutput }) => {
  await onOutput('stdout', Buffer.from(POLICY));
  return 0;
});

it('takes the versions of the hosts that answer', async () => {
  expect([await offeredVersions([silent, answering], 'postgresql'), await offeredVersions([], 'postgresql')]).toEqual([['15'], []]);
});

it('does not report that there are none when no host answers', async () => {
  await expect(offeredVersions([silent, silent], 'postgresql')).rejects.toThrow(/None of the 2 free hosts answers.*40000 ms/);
});
