// What one machine prints goes into the packet filter of others, as root, and into their fencing tokens and the worker's timers.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { expect, it, jest } from '@jest/globals';
import { sameAddresses } from '@holdfast/domain';
import { DebianFirewall } from './debian-firewall.js';
import { DebianLeases, LEASE_PORT, SETTLED_WORDS } from './debian-leases.js';
import { LeaseProbe } from './lease-probe.js';
import type { DebianSoftware } from './debian-software.js';
import { STALE_TOKEN_WORDS, TOKEN_PATH } from './fencing.js';
import { MachineRunner, type Job } from './machine-runner.js';
import { RUNNER_EXIT_CODES } from './machine-scripts.js';
import { ShortCommands } from './short-commands.js';

const software = {} as DebianSoftware;

const printing = (text: string): { runner: MachineRunner; jobs: Job[] } => {
  const jobs: Job[] = [];
  const run = async (job: Job): Promise<number> => {
    jobs.push(job);
    await job.onOutput?.('stdout', Buffer.from(text));
    return 0;
  };
  return { runner: { machineId: 'n1', run } as unknown as MachineRunner, jobs };
};

it('the sources of a machine are single addresses', async () => {
  const { runner } = printing('10.0.0.1\n0.0.0.0/0\n10.0.0.2 }\nfe80::1%eth0\n2001:db8::1\n');
  expect(await new DebianFirewall(runner, software).sourcesTowards(['10.0.0.9', '10.0.0.8', '2001:db8::9'])).toEqual(['10.0.0.1', '2001:db8::1']);
});

it('a primary gets the key of a grantor only if it is one word', async () => {
  const { runner, jobs } = printing('');
  const leases = new DebianLeases(runner, software, sameAddresses('10.0.0.1'));
  for (const key of ['0a1b 10.0.0.3 22', '0a1b\n', '']) await expect(leases.require(key, '10.0.0.2', [5432])).rejects.toThrow('no valid key');
  await leases.require('0a1b', '10.0.0.2', [5432]);
  expect(jobs.map(({ input }) => input)).toEqual(['0a1b']);
});

it('a machine has no more sources than were asked for', async () => {
  const { runner } = printing('10.0.0.1\n192.0.2.1\n192.0.2.2\n');
  expect(await new DebianFirewall(runner, software).sourcesTowards(['10.0.0.9'])).toEqual(['10.0.0.1']);
});

it.each([
  ['7', RUNNER_EXIT_CODES.notStarted],
  ['9', expect.objectContaining({ code: 'stale-fencing-token', highestToken: 9 })],
])('a command that prints a rejection is judged by the token file, which has %s', async (inFile, outcome) => {
  const short = jest.spyOn(ShortCommands.prototype, 'run').mockImplementation(async ({ argv, user, onOutput }) => {
    const isRead = argv.includes(TOKEN_PATH) && user === '-';
    await onOutput(isRead ? 'stdout' : 'stderr', Buffer.from(isRead ? `${inFile}\n` : `${STALE_TOKEN_WORDS} 9007199254740000\n`));
    return isRead ? 0 : RUNNER_EXIT_CODES.notStarted;
  });
  const runner = new MachineRunner('n1', { exec: async () => 0 });
  const ended = await runner.run({ argv: ['true'], as: 'account', isShort: true, fencingToken: 7n, timeoutMs: 1_000 }).catch((error: unknown) => error);
  short.mockRestore();
  expect(ended).toEqual(outcome);
});

it('only a change of the requirement can be refused as settled', async () => {
  const run = async ({ onOutput }: Job): Promise<number> => {
    await onOutput?.('stderr', Buffer.from(SETTLED_WORDS));
    return 255;
  };
  const leases = new DebianLeases({ machineId: 'n1', run } as unknown as MachineRunner, software, sameAddresses('10.0.0.1'), 7n);
  await expect(leases.require('0a1b', '10.0.0.2', [5432])).rejects.toMatchObject({ name: 'StaleFencingToken' });
  await expect(leases.grant('n2')).rejects.toMatchObject({ name: 'CommandFailed' });
  await expect(leases.end(0)).rejects.toMatchObject({ name: 'CommandFailed' });
});

it('a grantor prints whole milliseconds, and no longer wait than a lease needs', async () => {
  const saying = (text: string): DebianLeases => new DebianLeases(printing(text).runner, software, sameAddresses('10.0.0.1'));
  expect([await saying('2600\n').end(0), await saying('86400000\n').grantedMsAgo()]).toEqual([2_600, 86_400_000]);
  for (const text of ['', '-1', 'soon', '2601']) await expect(saying(text).end(0)).rejects.toThrow('no valid duration');
  await expect(saying('Infinity').grantedMsAgo()).rejects.toThrow('no valid duration');
});

it('a probe ignores answers that no lease server sends', async () => {
  const address = '127.47.47.47';
  const server = createSocket('udp4').bind(LEASE_PORT, address);
  await once(server, 'listening');
  server.on('message', (question, from) => {
    const nonce = question.toString().split(' ')[2] ?? '';
    for (const age of ['-1e12', '-2000000000', 'soon', '', '1.5', '0x10', '9'.repeat(40), '120']) server.send(`${age} ${nonce}`, from.port, from.address);
  });
  const probe = new LeaseProbe(address);
  const answer = await probe.look();
  probe.close();
  server.close();
  expect(answer).toBe(120);
});

it('a probe that gets no answer reads its key again, since a flood hides that the key was replaced', async () => {
  const readKey = jest.fn(async () => 'name_secret');
  const probe = new LeaseProbe('127.47.47.48', readKey);
  await probe.look();
  const later = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 31_000);
  await probe.look();
  later.mockRestore();
  probe.close();
  expect(readKey).toHaveBeenCalledTimes(2);
});
