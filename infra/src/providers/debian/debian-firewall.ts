import { isIP } from 'node:net';
import { CommandFailed, type Firewall, type MemberPorts } from '@holdfast/domain';
import { ROOT_DIRECTORY } from './transport.js';
import type { DebianSoftware } from './debian-software.js';
import { capture, type MachineRunner } from './machine-runner.js';
import { readScript } from '../../scripts/index.js';

const FIREWALL = readScript(import.meta.url, 'scripts/firewall.sh');
const ASK_MS = 30_000;
/** Ten thousand ranges take half a second; the machine may be busy. */
const CHANGE_MS = 120_000;
/** How long this computer's source address is assumed not to change. */
const ADMITTED_MS = 60_000;

/** nftables on a Debian machine, in a table of its own. */
export class DebianFirewall implements Firewall {
  private static readonly admittedAt = new WeakMap<MachineRunner, number>();

  constructor(
    private readonly runner: MachineRunner,
    private readonly software: DebianSoftware,
    private readonly fencingToken?: bigint,
  ) {}

  async restrict(ports: readonly number[], allowed: readonly string[], members?: MemberPorts): Promise<void> {
    const [argv, input] = [['restrict', ...ports.map(String)], renderRules(ports, allowed, members)];
    if ((await this.change('restrict', FIREWALL, argv, input)) !== NFT_MISSING) return;
    await this.software.ensure('nftables', 'any');
    await this.change('restrict', FIREWALL, argv, input);
  }

  async guards(port: number): Promise<boolean> {
    const argv: [string, ...string[]] = ['grep', '-q', `tcp dport .* ${port}[ ,]`, RULES];
    const { exitCode, stderr } = await capture(this.runner, { argv, as: 'root', isShort: true, timeoutMs: ASK_MS });
    // grep ends with 2 if there is no file of rules.
    if (exitCode > 2) throw new CommandFailed(this.runner.machineId, argv, exitCode, stderr.trim());
    return exitCode === 0;
  }

  async filteredPorts(): Promise<readonly number[]> {
    // Prints nothing without nft, or without the table.
    const { stdout } = await capture(this.runner, { argv: ['sh', '-c', `nft -nn list chain ${TABLE} input`], as: 'root', isShort: true, timeoutMs: ASK_MS });
    return (/tcp dport ([{}\d, ]+) goto clients/.exec(stdout)?.[1]?.match(/\d+/g) ?? []).map(Number);
  }

  async open(): Promise<void> {
    await this.change('open', FIREWALL, ['open']);
  }

  async disconnect(address: string, ports: readonly number[]): Promise<void> {
    await this.change('disconnect', DISCONNECT, [address.includes(':') ? `[${address}]` : address, ports.map((port) => `sport = :${port}`).join(' or ')]);
  }

  /** Not fenced, because read-only callers need access too. A machine without nft has no rules. */
  async admitHoldfast(): Promise<void> {
    if (performance.now() - (DebianFirewall.admittedAt.get(this.runner) ?? -Infinity) < ADMITTED_MS) return;
    const { exitCode, stderr } = await capture(this.runner, { argv: ['sh', '-c', FIREWALL, 'sh', 'admit'], as: 'root', isShort: true, timeoutMs: ASK_MS });
    if (exitCode !== 0 && exitCode !== NFT_MISSING) throw new CommandFailed(this.runner.machineId, ['nft', 'add element'], exitCode, stderr.trim());
    DebianFirewall.admittedAt.set(this.runner, performance.now());
  }

  async sourcesTowards(addresses: readonly string[]): Promise<readonly string[]> {
    const { stdout } = await capture(this.runner, { argv: ['sh', '-c', SOURCES, 'sh', ...addresses], as: 'account', isShort: true, timeoutMs: ASK_MS });
    // They go into the rules of the other machines. A route has one source, so there are never more than were asked for.
    return stdout.split('\n').filter((line) => isIP(line) !== 0 && !line.includes('%')).slice(0, addresses.length);
  }

  private async change(what: string, script: string, args: readonly string[], input = ''): Promise<number> {
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv: ['sh', '-c', script, 'sh', ...args], fencingToken: this.fencingToken, as: 'root', isShort: true, timeoutMs: CHANGE_MS, input });
    if (exitCode === 0 || exitCode === NFT_MISSING) return exitCode;
    throw new CommandFailed(this.runner.machineId, ['nft', what], exitCode, `${stdout}${stderr}`.trim().slice(-2000));
  }
}

/** A separate table with its own hook. Rules in other tables still apply and are never changed. */
export const TABLE = 'inet holdfast_access';
export const RULES = `${ROOT_DIRECTORY}/access.nft`;
/** The addresses that Holdfast has connected from, as nft commands, each with the day it was last seen. */
export const CONTROLLERS = `${ROOT_DIRECTORY}/access-of-holdfast.nft`;

/** Exit code if nft is not installed. */
export const NFT_MISSING = 44;

/**
 * Renders an nft file that replaces the whole table. Every packet is filtered, not only a connection's first: a client that is no longer allowed
 * is cut off immediately, and nothing depends on connection tracking, whose table can overflow in an attack.
 */
const renderRules = (ports: readonly number[], allowed: readonly string[], members: MemberPorts | undefined): string => {
  const elements = (isOf6: boolean): string => {
    const own = allowed.filter((network) => network.includes(':') === isOf6);
    return own.length === 0 ? '' : `elements = { ${own.join(', ')} }; `;
  };
  return `table ${TABLE}
delete table ${TABLE}
table ${TABLE} {
  set allowed4 { type ipv4_addr; flags interval; auto-merge; ${elements(false)}}
  set allowed6 { type ipv6_addr; flags interval; auto-merge; ${elements(true)}}
  set holdfast4 { type ipv4_addr; }
  set holdfast6 { type ipv6_addr; }
  chain clients {
    iif lo accept
    ip saddr @holdfast4 accept
    ip6 saddr @holdfast6 accept
${members === undefined ? '' : memberRules(members)}    ip saddr @allowed4 accept
    ip6 saddr @allowed6 accept
    reject with tcp reset
  }
  chain input {
    type filter hook input priority filter - 5; policy accept;
    tcp dport { ${ports.join(', ')} } goto clients
  }
}
include "${CONTROLLERS}"
`;
};

const memberRules = ({ ports, addresses }: MemberPorts): string => {
  if (ports.length === 0) return '';
  const match = `    tcp dport { ${ports.join(', ')} }`;
  const admitted = addresses.map((address) => `${match} ${address.includes(':') ? 'ip6' : 'ip'} saddr ${address} accept\n`);
  return `${admitted.join('')}${match} reject with tcp reset\n`;
};

/** Arguments: ADDRESS FILTER. Does nothing on a kernel without CONFIG_INET_DIAG_DESTROY. */
const DISCONNECT = 'ss -K -Htn dst "$1" and "( $2 )" > /dev/null';

/** Arguments: ADDRESS.... Prints the source address for each that has a route, one per line. */
const SOURCES = `for address in "$@"; do ip -o route get "$address" 2> /dev/null | sed -n 's/.* src \\([0-9a-f.:]*\\).*/\\1/p'; done | sort -u`;
