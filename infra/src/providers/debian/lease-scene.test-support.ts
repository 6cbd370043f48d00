import { sameAddresses } from '@holdfast/domain';
import { DebianLeases } from './debian-leases.js';
import type { DebianSoftware } from './debian-software.js';
import type { Job, MachineRunner } from './machine-runner.js';
import { ScratchMachine } from './scratch-machine.test-support.js';

/** The port is fixed, so each process has a loopback address of its own. */
export const ADDRESS = `127.${128 + (process.pid >> 16)}.${(process.pid >> 8) & 255}.${process.pid & 255}`;
export const HOLDS = '/var/lib/holdfast/lease/holds';
/** Prints the holder's transactions instead of sending them to the kernel. */
const KERNEL = `no warnings; sub flush_set { "flush @_" } sub fill_set { "fill @_" } sub transact { shift; syswrite(STDOUT, join(', ', @_) . "\\n") }`;
const NFT = 'case $* in list*) [ -s "$ROOT/gate" ] ;; *"add rule"*) echo "$*" > "$ROOT/gate" ;; *) rm -f "$ROOT/gate" ;; esac';

/** A machine with scripts/lease.pl, and only the modules of a minimal Debian. */
export const leaseMachine = (): ScratchMachine => {
  const machine = new ScratchMachine();
  const adapt = (text: string): string =>
    text
      .replace('$kernel, AF_NETLINK, SOCK_RAW, NETLINK_NETFILTER', '$kernel, 1, 1, 0')
      .replace('use strict;', 'BEGIN { @INC = grep { /perl-base/ } @INC } $&');
  machine.install('lease.pl', (text) => adapt(text) + KERNEL);
  machine.standIn('nft', NFT);
  return machine;
};

export const leasesOn = (machine: ScratchMachine, token?: bigint): DebianLeases => {
  const run = async ({ argv, input, onOutput }: Job) => {
    const { child, ended } = machine.start('lease.pl', ...argv.slice(2));
    if (input) child.stdin.end(input);
    const result = await ended;
    for (const stream of ['stdout', 'stderr'] as const) await onOutput?.(stream, Buffer.from(result[stream]));
    return result.code;
  };
  return new DebianLeases({ machineId: 'm-1', run } as MachineRunner, {} as DebianSoftware, sameAddresses(ADDRESS), token);
};
