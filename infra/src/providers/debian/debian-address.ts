import { isIPv4 } from 'node:net';
import { CommandFailed, type AddressProblem, type CommandResult, type MovingAddress } from '@holdfast/domain';
import { capture, type MachineRunner } from './machine-runner.js';
import { ADDRESS_PATH, ADDRESS_SCRIPT } from './machine-scripts.js';
import { onePiece } from './short-commands.js';
import { BASE_ENVIRONMENT, type Transport } from './transport.js';

/** Must fit in the 30 s of the step that routes clients. */
const LIMIT_MS = 20_000;
const ERRORS_CHARACTERS_MAX = 2_000;

/** The script prints the reason. */
export const ADDRESS_EXIT_CODES = { outside: 50, inUse: 51, withoutArp: 52 } as const;
const PROBLEMS: Readonly<Record<number, { readonly code: AddressProblem['code']; readonly remedy: string }>> = {
  [ADDRESS_EXIT_CODES.outside]: { code: 'address-outside-network', remedy: 'Choose a free address in a network that all hosts share.' },
  [ADDRESS_EXIT_CODES.inUse]: { code: 'address-in-use', remedy: 'Choose an address that is not in use.' },
  [ADDRESS_EXIT_CODES.withoutArp]: { code: 'address-not-supported', remedy: 'An address can move only in a layer-2 network: use a DNS name instead.' },
};

const notIpv4 = (address: string): string => `${address} is not an IPv4 address, and only those can move between machines. Use one, or a DNS name.`;

const problemOf = async (
  place: string,
  address: string,
  check: () => Promise<Pick<CommandResult, 'exitCode' | 'stderr'>>,
): Promise<AddressProblem | undefined> => {
  if (!isIPv4(address)) return { code: 'address-not-supported', detail: notIpv4(address) };
  const { exitCode, stderr } = await check();
  if (exitCode === 0) return undefined;
  const problem = PROBLEMS[exitCode];
  if (problem === undefined) throw new Error(`${place} could not check the address ${address} (exit code ${exitCode}): ${stderr.trim()}`);
  return { code: problem.code, detail: `${place} cannot take the address ${address}: ${stderr.trim()}. ${problem.remedy}` };
};

/** `MovingAddress.check` for a host on which nothing is installed. Writes nothing there. Throws TransportFailed. */
export const checkAddressOnHost = (transport: Transport, hostId: string, address: string): Promise<AddressProblem | undefined> =>
  problemOf(`Host ${hostId}`, address, async () => {
    let stderr = '';
    const exitCode = await transport.exec({
      argv: ['env', `PATH=${BASE_ENVIRONMENT['PATH']}`, 'LC_ALL=C', 'perl', '-', 'check', address],
      stdin: onePiece(ADDRESS_SCRIPT),
      onOutput: (_stream, piece) => void (stderr = (stderr + Buffer.from(piece).toString()).slice(-ERRORS_CHARACTERS_MAX)),
      signal: AbortSignal.timeout(LIMIT_MS),
    });
    return { exitCode, stderr };
  });

/** The moving address of a Debian machine: see scripts/address.pl. */
export class DebianAddress implements MovingAddress {
  constructor(
    private readonly runner: MachineRunner,
    private readonly fencingToken?: bigint,
  ) {}

  check(address: string): Promise<AddressProblem | undefined> {
    return problemOf(`Machine ${this.runner.machineId}`, address, () => this.run(['check', address]));
  }

  install(): Promise<void> {
    return this.change(['install']);
  }

  async hold(address: string): Promise<void> {
    if (!isIPv4(address)) throw new Error(notIpv4(address));
    // The time decides between two machines that were told to hold it under one token.
    const rank = `${String(this.fencingToken ?? 0).padStart(19, '0')}${String(Date.now()).padStart(13, '0')}`;
    await this.change(['hold', address, rank]);
  }

  async isHeld(address: string): Promise<boolean> {
    const argv = ['ip', '-o', '-4', 'address', 'show', 'up', 'to', address] as const;
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv, as: 'root', isShort: true, timeoutMs: LIMIT_MS });
    if (exitCode !== 0) throw new CommandFailed(this.runner.machineId, argv, exitCode, stderr.trim());
    return stdout.trim() !== '';
  }

  release(): Promise<void> {
    return this.change(['release']);
  }

  private async change(words: readonly string[]): Promise<void> {
    const { exitCode, stderr } = await this.run(words, this.fencingToken);
    if (exitCode !== 0) throw new CommandFailed(this.runner.machineId, ['address', ...words.slice(0, 2)], exitCode, stderr.trim());
  }

  private run(words: readonly string[], fencingToken?: bigint): Promise<CommandResult> {
    return capture(this.runner, { argv: ['perl', ADDRESS_PATH, ...words], fencingToken, as: 'root', isShort: true, timeoutMs: LIMIT_MS });
  }
}
