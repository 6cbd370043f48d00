import { expect, it } from '@jest/globals';
import { sameAddresses } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { DebianLeases } from './debian-leases.js';
import type { DebianSoftware } from './debian-software.js';
import type { MachineRunner } from './machine-runner.js';

it('asks for a higher fencing token when a requirement was settled under this one', async () => {
  const [, said = ''] = /sub refuse_if_settled \{\s+die "(.*)\\n"/.exec(readScript(import.meta.url, 'scripts/lease.pl')) ?? [];
  const run: MachineRunner['run'] = async ({ onOutput }) => {
    await onOutput?.('stderr', Buffer.from(said));
    return 255;
  };
  const leases = new DebianLeases({ machineId: 'm-1', run } as MachineRunner, {} as DebianSoftware, sameAddresses('10.0.0.1'), 7n);
  await expect(leases.waive()).rejects.toMatchObject({ code: 'stale-fencing-token', highestToken: 7 });
});
