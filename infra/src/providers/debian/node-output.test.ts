// What one machine prints goes into the packet filter of others, as root.
import { expect, it } from '@jest/globals';
import { sameAddresses } from '@holdfast/domain';
import { DebianFirewall } from './debian-firewall.js';
import { DebianLeases } from './debian-leases.js';
import type { DebianSoftware } from './debian-software.js';
import type { Job, MachineRunner } from './machine-runner.js';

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
  expect(await new DebianFirewall(runner, software).sourcesTowards(['10.0.0.9'])).toEqual(['10.0.0.1', '2001:db8::1']);
});

it('a primary gets the key of a grantor only if it is one word', async () => {
  const { runner, jobs } = printing('');
  const leases = new DebianLeases(runner, software, sameAddresses('10.0.0.1'));
  for (const key of ['0a1b 10.0.0.3 22', '0a1b\n', '']) await expect(leases.require(key, '10.0.0.2', [5432])).rejects.toThrow('no valid key');
  await leases.require('0a1b', '10.0.0.2', [5432]);
  expect(jobs.map(({ input }) => input)).toEqual(['0a1b']);
});
