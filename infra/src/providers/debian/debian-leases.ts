import { isIP } from 'node:net';
import { CommandFailed, LeaseHeld, LeaseNotGranted, type LeaseGrant, type MachineAddresses, type MachineLeases } from '@holdfast/domain';
import type { DebianSoftware } from './debian-software.js';
import { tokenRefusal } from './fencing.js';
import { capture, type MachineRunner } from './machine-runner.js';
import { LEASE_PATH } from './machine-scripts.js';

/** UDP port of the lease server. Primaries request leases here, and watchers query the time of the last grant. */
export const LEASE_PORT = 4747;

/**
 * A lease starts before it is requested, and the endpoint's machine waits from its last grant. Each clock may drift by 10 %:
 * `wait >= lease * 1.1 / 0.9 + 0.1 s`. Decision 0054 says how they were chosen.
 */
export const LEASE_TIMES = { askMs: 500, leaseMs: 2_000, waitMs: 2_600 } as const;

const LEASE_EXIT_CODES = { notGranted: 48, isHeld: 49 } as const;

/** What the script says when it refuses to change a requirement: see decision 0147. */
export const SETTLED_WORDS = 'A lease is already required under this fencing token, and only a later step can change that.';

/** Must fit in the 30 s of the step that routes clients to a primary. */
const LIMIT_MS = 20_000;
/** The verbs of the script that refuse to change a settled requirement. */
const SETTLING_VERBS: readonly unknown[] = ['require', 'waive'];

/** The script prints durations as whole milliseconds. Returns undefined for any other text. */
export const millisecondsIn = (text: string): number | undefined => (/^\d{1,13}$/.test(text) ? Number(text) : undefined);

/** Leases of a Debian machine: see scripts/lease.pl. */
export class DebianLeases implements MachineLeases {
  constructor(
    private readonly runner: MachineRunner,
    private readonly software: DebianSoftware,
    private readonly addresses: MachineAddresses,
    private readonly fencingToken?: bigint,
  ) {}

  async serve(): Promise<void> {
    await this.tell(['serve', ...this.listened()]);
  }

  grant(nodeId: string): Promise<string> {
    return this.tell(['grant', nodeId, ...this.listened()]);
  }

  async prepareKey(): Promise<string | undefined> {
    return (await this.tell(['prepare'])) || undefined;
  }

  async retireKeys(key: string): Promise<void> {
    await this.tell(['retire'], key);
  }

  async watchKey(): Promise<string | undefined> {
    return /^\w{16}_\w{64}$/.exec(await this.tell(['watch', this.addresses.bind]))?.[0];
  }

  grantedMsAgo(): Promise<number> {
    return this.duration(['asked'], Infinity);
  }

  end(quietMs: number): Promise<number> {
    return this.duration(['end', String(quietMs)], LEASE_TIMES.waitMs);
  }

  async install(): Promise<void> {
    await this.software.ensure('nftables', 'any');
    await this.tell(['install']);
  }

  async require(key: string, address: string, ports: readonly number[], second?: LeaseGrant): Promise<void> {
    const others = second === undefined ? [] : [second];
    const grants = [{ key, address }, ...others];
    // A key comes from another machine. With blanks, it would replace the words from which root builds the gate here.
    // Its second part is the secret that signs the packets.
    const invalid = grants.find((grant) => !/^[^\W_]{1,64}(?:_[^\W_]{64})?$/.test(grant.key));
    if (invalid !== undefined) throw new LeaseNotGranted(`The grantor at ${invalid.address} returned no valid key for machine ${this.runner.machineId}.`);
    const words = ['require', String(this.fencingToken ?? '-'), address, ports.join(','), ...others.map((grant) => grant.address)];
    await this.tell(words, grants.map((grant) => grant.key).join(' '));
  }

  async waive(): Promise<void> {
    await this.tell(['waive', String(this.fencingToken ?? '-')]);
  }

  /** Primaries ask at the address for peers, and watchers at the one for clients. */
  private listened(): string[] {
    const { bind, peers, clients } = this.addresses;
    return [...new Set([bind, ...[peers, clients].filter((address) => isIP(address) !== 0)])];
  }

  private async duration(words: readonly string[], msMax: number): Promise<number> {
    const ms = millisecondsIn(await this.tell(words));
    if (ms !== undefined && ms <= msMax) return ms;
    throw new Error(`The lease script on ${this.runner.machineId} returned no valid duration for "${words.join(' ')}". Check that machine, or replace it.`);
  }

  private async tell(words: readonly string[], input = ''): Promise<string> {
    const argv = ['perl', LEASE_PATH, ...words] as const;
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv: [...argv] as [string, ...string[]], fencingToken: this.fencingToken, as: 'root', isShort: true, input, timeoutMs: LIMIT_MS });
    const { machineId } = this.runner;
    if (exitCode === LEASE_EXIT_CODES.notGranted) throw new LeaseNotGranted(`Machine ${machineId} gets no leases from its grantor. Check that UDP is open between them.`);
    if (exitCode === LEASE_EXIT_CODES.isHeld) throw new LeaseHeld('The primary still gets leases from the endpoint\'s machine.');
    // Retries share the token and would all be refused, while the primary may be blocked. This refusal gives the step a higher one.
    if (exitCode !== 0 && this.fencingToken !== undefined && SETTLING_VERBS.includes(words[0]) && stderr.includes(SETTLED_WORDS)) {
      throw Object.assign(tokenRefusal(machineId, this.fencingToken, this.fencingToken), { message: `Machine ${machineId}: ${SETTLED_WORDS}` });
    }
    if (exitCode !== 0) throw new CommandFailed(machineId, argv, exitCode, stderr.trim());
    return stdout.trim();
  }
}
