import { expect, it } from '@jest/globals';
import { MachineUnreachable } from '@holdfast/domain';
import type { TransportCommand } from '../debian/index.js';
import { offeredVersions } from './offered-versions.js';
import type { SshTransport } from './ssh-transport.js';

const POLICY = 'haproxy:\n  Candidate: 2.6.12-1\n  Version table:\n     2.6.12-1 500\n        500 http://packages.test/debian bookworm/main amd64 Packages\n';
const hostThat = (execAsUser: (command: TransportCommand) => Promise<number>): SshTransport => ({ execAsUser }) as SshTransport;
const silent = hostThat(() => Promise.reject(new MachineUnreachable('The host did not answer within 40000 ms.')));
const answering = hostThat(async ({ onOutput }) => {
  await onOutput('stdout', Buffer.from(POLICY));
  return 0;
});

it('takes the versions of the hosts that answer', async () => {
  expect(await offeredVersions([silent, answering], 'haproxy', { recipes: [] })).toEqual(['2.6']);
  expect(await offeredVersions([], 'haproxy', { recipes: [] })).toEqual([]);
});

it('does not report that there are none when no host answers', async () => {
  await expect(offeredVersions([silent, silent], 'haproxy', { recipes: [] })).rejects.toThrow(/No free host is reachable.*40000 ms/);
});

it('reads missing package lists once for all who ask, since apt refuses a second update meanwhile', async () => {
  let [updates, hasLists] = [0, false];
  const execAsUser = async ({ onOutput }: TransportCommand): Promise<number> => {
    await onOutput('stdout', Buffer.from(hasLists ? POLICY : 'lists=missing\n'));
    return 0;
  };
  const exec = async (): Promise<number> => {
    if (++updates > 1) return 100;
    await new Promise((resolve) => setImmediate(resolve));
    hasLists = true;
    return 0;
  };
  const fresh = { execAsUser, exec } as unknown as SshTransport;
  expect(await Promise.all([1, 2].map(() => offeredVersions([fresh], 'haproxy', { recipes: [] })))).toEqual([['2.6'], ['2.6']]);
  expect(updates).toBe(1);
});
