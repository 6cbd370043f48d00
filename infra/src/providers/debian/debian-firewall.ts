import { isIP } from 'node:net';
import { CommandFailed, type Firewall } from '@holdfast/domain';
import { ROOT_DIRECTORY } from './transport.js';
import type { DebianSoftware } from './debian-software.js';
import { capture, type MachineRunner } from './machine-runner.js';
import { rootLock } from './root-lock.js';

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

  async restrict(ports: readonly number[], allowed: readonly string[]): Promise<void> {
    const [argv, input] = [ports.map(String), renderRules(ports, allowed)];
    if ((await this.change('restrict', RESTRICT, argv, input)) !== NFT_MISSING) return;
    await this.software.ensure('nftables', 'any');
    await this.change('restrict', RESTRICT, argv, input);
  }

  async guards(port: number): Promise<boolean> {
    const argv: [string, ...string[]] = ['grep', '-q', `tcp dport .* ${port}[ ,]`, RULES];
    const { exitCode, stderr } = await capture(this.runner, { argv, as: 'root', isShort: true, timeoutMs: ASK_MS });
    // grep ends with 2 if there is no file of rules.
    if (exitCode > 2) throw new CommandFailed(this.runner.machineId, argv, exitCode, stderr.trim());
    return exitCode === 0;
  }

  async open(): Promise<void> {
    await this.change('open', OPEN);
  }

  async disconnect(address: string, ports: readonly number[]): Promise<void> {
    await this.change('disconnect', DISCONNECT, [address.includes(':') ? `[${address}]` : address, ports.map((port) => `sport = :${port}`).join(' or ')]);
  }

  /** Not fenced, because read-only callers need access too. A machine without nft has no rules. */
  async admitHoldfast(): Promise<void> {
    if (performance.now() - (DebianFirewall.admittedAt.get(this.runner) ?? -Infinity) < ADMITTED_MS) return;
    const { exitCode, stderr } = await capture(this.runner, { argv: ['sh', '-c', ADMIT_HOLDFAST], as: 'root', isShort: true, timeoutMs: ASK_MS });
    if (exitCode !== 0 && exitCode !== NFT_MISSING) throw new CommandFailed(this.runner.machineId, ['nft', 'add element'], exitCode, stderr.trim());
    DebianFirewall.admittedAt.set(this.runner, performance.now());
  }

  async sourcesTowards(addresses: readonly string[]): Promise<readonly string[]> {
    const { stdout } = await capture(this.runner, { argv: ['sh', '-c', SOURCES, 'sh', ...addresses], as: 'account', isShort: true, timeoutMs: ASK_MS });
    // They go into the rules of the other machines. A route has one source, so there are never more than were asked for.
    return stdout.split('\n').filter((line) => isIP(line) !== 0 && !line.includes('%')).slice(0, addresses.length);
  }

  private async change(what: string, script: string, args: readonly string[] = [], input = ''): Promise<number> {
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv: ['sh', '-c', script, 'sh', ...args], fencingToken: this.fencingToken, as: 'root', isShort: true, timeoutMs: CHANGE_MS, input });
    if (exitCode === 0 || exitCode === NFT_MISSING) return exitCode;
    throw new CommandFailed(this.runner.machineId, ['nft', what], exitCode, `${stdout}${stderr}`.trim().slice(-2000));
  }
}

/** A separate table with its own hook. Rules in other tables still apply and are never changed. */
const TABLE = 'inet holdfast_access';
const RULES = `${ROOT_DIRECTORY}/access.nft`;
/** The addresses that Holdfast has connected from, as nft commands, each with the day it was last seen. */
const CONTROLLERS = `${ROOT_DIRECTORY}/access-of-holdfast.nft`;
const UNIT = 'holdfast-access.service';
const UNIT_FILE = `/etc/systemd/system/${UNIT}`;

/** An address unused for this long is removed. It is added again when Holdfast next connects from it over SSH. */
const KNOWN_DAYS = 14;

/** Exit code if nft is not installed. */
const NFT_MISSING = 44;

/**
 * Loads the rules before the network is up, and so before servers start. Reloads them when Debian's nftables.service restarts, which flushes all tables.
 * Removes them when it is stopped with Holdfast's other units, on release of the machine.
 */
const UNIT_TEXT = `[Unit]
Description=Who may connect to the servers of Holdfast
DefaultDependencies=no
RequiresMountsFor=${ROOT_DIRECTORY}
After=nftables.service
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service
Wants=network-pre.target
Before=network-pre.target shutdown.target
Conflicts=shutdown.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/nft -f ${RULES}
ExecReload=/usr/sbin/nft -f ${RULES}
ExecStop=-/usr/sbin/nft delete table ${TABLE}

[Install]
WantedBy=multi-user.target
`;

/**
 * Renders an nft file that replaces the whole table. Every packet is filtered, not only a connection's first: a client that is no longer allowed
 * is cut off immediately, and nothing depends on connection tracking, whose table can overflow in an attack.
 */
const renderRules = (ports: readonly number[], allowed: readonly string[]): string => {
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
    ip saddr @allowed4 accept
    ip6 saddr @allowed6 accept
    ip saddr @holdfast4 accept
    ip6 saddr @holdfast6 accept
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

const LOCKED = `set -eu
umask 077
command -v nft > /dev/null || exit ${NFT_MISSING}
${rootLock('access', 60)}
is_loaded() { nft list chain ${TABLE} input > /dev/null 2>&1; }`;

/**
 * Allows the caller's address: the SSH client's or, in a container, the default gateway's. sudo drops the SSH environment variable,
 * so the script searches the parent processes for it.
 */
const ADMIT = `from='' process=$$
while [ -z "$from" ] && [ "$process" -gt 1 ]; do
  from=$(tr '\\0' '\\n' < /proc/$process/environ | sed -n 's/^SSH_CLIENT=\\([0-9a-f.:]*\\) .*/\\1/p')
  process=$(sed -n 's/^PPid:[[:space:]]*//p' /proc/$process/status)
done
from=\${from#::ffff:}
[ -n "$from" ] || from=$(ip route show default | sed -n 's/^default via \\([0-9.]*\\) .*/\\1/p' | head -n 1)
touch ${CONTROLLERS}
if [ -n "$from" ]; then
  case $from in *:*) family=6 ;; *) family=4 ;; esac
  line="add element ${TABLE} holdfast$family { $from }"
  if ! grep -qxF "$line # $(date +%F)" ${CONTROLLERS}; then
    # Those of an earlier version have no day yet. The newest fifty: an address that changes each day must not fill the file.
    sed "/#/!s/$/ # $(date +%F)/" ${CONTROLLERS} | awk -v own="$line #" -v oldest="$(date -d '-${KNOWN_DAYS} days' +%F)" 'index($0, own) != 1 && $NF >= oldest' | tail -n 49 > ${CONTROLLERS}.new
    echo "$line # $(date +%F)" >> ${CONTROLLERS}.new
    mv ${CONTROLLERS}.new ${CONTROLLERS}
  fi
fi`;

const ADMIT_HOLDFAST = `${LOCKED}
${ADMIT}
if [ -n "$from" ] && is_loaded; then
  { echo "flush set ${TABLE} holdfast4; flush set ${TABLE} holdfast6"; cat ${CONTROLLERS}; } | nft -f -
fi`;

/**
 * Arguments: PORT...; rules on standard input. Loads the rules before saving them, so that invalid ones fail now and not at boot. Then closes the connections
 * of clients that are not allowed. On a kernel without CONFIG_INET_DIAG_DESTROY, those end with their next packet.
 */
const RESTRICT = `${LOCKED}
${ADMIT}
cat > ${RULES}.new
nft -f ${RULES}.new
sync -d ${RULES}.new ${CONTROLLERS}
mv ${RULES}.new ${RULES}
if [ "$(cat ${UNIT_FILE} 2> /dev/null; echo .)" != "$(cat << 'END'
${UNIT_TEXT}.
END
)" ]; then
  umask 022
  cat > ${UNIT_FILE} << 'END'
${UNIT_TEXT}END
  systemctl daemon-reload
fi
systemctl --quiet enable ${UNIT}
systemctl start ${UNIT}
ports=
for port in "$@"; do ports="$ports\${ports:+ or }sport = :$port"; done
is_in() { nft get element ${TABLE} "$1" "{ $2 }" > /dev/null 2>&1; }
ss -Htn state established "( $ports )" | while read -r _ _ here there _; do
  [ "\${here%:*}" = "\${there%:*}" ] || echo "\${there%:*}"
done | sort -u | while read -r peer; do
  client=\${peer#[}
  client=\${client%]}
  client=\${client#::ffff:}
  case $client in *:*) family=6 ;; *) family=4 ;; esac
  is_in allowed$family "$client" || is_in holdfast$family "$client" || ss -K -Htn dst "$peer" and "( $ports )" > /dev/null
done`;

/** Removes the restriction, but keeps Holdfast's addresses for the next allowlist. */
const OPEN = `set -eu
if [ -e ${UNIT_FILE} ]; then
  systemctl --quiet disable --now ${UNIT}
  rm -f ${UNIT_FILE}
  systemctl daemon-reload
fi
rm -f ${RULES}
command -v nft > /dev/null || exit 0
if nft list chain ${TABLE} input > /dev/null 2>&1; then nft delete table ${TABLE}; fi`;

/** Arguments: ADDRESS FILTER. Does nothing on a kernel without CONFIG_INET_DIAG_DESTROY. */
const DISCONNECT = 'ss -K -Htn dst "$1" and "( $2 )" > /dev/null';

/** Arguments: ADDRESS.... Prints the source address for each that has a route, one per line. */
const SOURCES = `for address in "$@"; do ip -o route get "$address" 2> /dev/null | sed -n 's/.* src \\([0-9a-f.:]*\\).*/\\1/p'; done | sort -u`;
