import { CommandFailed, type Firewall } from '@holdfast/domain';
import { ROOT_DIRECTORY } from './debian-place.js';
import type { DebianSoftware } from './debian-software.js';
import { capture, type MachineRunner } from './machine-runner.js';

const ASK_MS = 30_000;
/** Ten thousand ranges take half a second; the machine may be busy. */
const CHANGE_MS = 120_000;
/** How long this computer is taken to have the same address on its way to a machine. */
const ADMITTED_MS = 60_000;

/** nftables on a Debian machine, in a table of its own. See debian-firewall.ts. */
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
    return (await capture(this.runner, { argv: ['grep', '-q', `tcp dport .* ${port}[ ,]`, RULES], as: 'root', isShort: true, timeoutMs: ASK_MS })).exitCode === 0;
  }

  async open(): Promise<void> {
    await this.change('open', OPEN);
  }

  /** Not fenced: whoever only looks at a server must reach it, too. A machine without nft has no rules. */
  async admitHoldfast(): Promise<void> {
    if (performance.now() - (DebianFirewall.admittedAt.get(this.runner) ?? -Infinity) < ADMITTED_MS) return;
    const { exitCode, stderr } = await capture(this.runner, { argv: ['sh', '-c', ADMIT_HOLDFAST], as: 'root', isShort: true, timeoutMs: ASK_MS });
    if (exitCode !== 0 && exitCode !== NFT_MISSING) throw new CommandFailed(this.runner.machineId, ['nft', 'add element'], exitCode, stderr.trim());
    DebianFirewall.admittedAt.set(this.runner, performance.now());
  }

  async sourcesTowards(addresses: readonly string[]): Promise<readonly string[]> {
    const { stdout } = await capture(this.runner, { argv: ['sh', '-c', SOURCES, 'sh', ...addresses], as: 'account', isShort: true, timeoutMs: ASK_MS });
    return stdout.split('\n').filter((line) => line !== '');
  }

  private async change(what: string, script: string, args: readonly string[] = [], input = ''): Promise<number> {
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv: ['sh', '-c', script, 'sh', ...args], fencingToken: this.fencingToken, as: 'root', isShort: true, timeoutMs: CHANGE_MS, input });
    if (exitCode === 0 || exitCode === NFT_MISSING) return exitCode;
    throw new CommandFailed(this.runner.machineId, ['nft', what], exitCode, `${stdout}${stderr}`.trim().slice(-2000));
  }
}

/** A table of our own, with its own hook: what others have in theirs counts beside it, and nobody's rules are touched. */
const TABLE = 'inet holdfast_access';
const RULES = `${ROOT_DIRECTORY}/access.nft`;
/** Computers that have worked on the machine for Holdfast, as commands for nft, each with the day when it last did. */
const CONTROLLERS = `${ROOT_DIRECTORY}/access-of-holdfast.nft`;
const UNIT = 'holdfast-access.service';
const UNIT_FILE = `/etc/systemd/system/${UNIT}`;

/** A computer that has not worked on the machine for so long is no longer let in. One that comes again over SSH is known again. */
const KNOWN_DAYS = 14;

/** Of a machine that has no nft yet. */
const NFT_MISSING = 44;

/**
 * Loaded before the network is up, and so before servers start. Debian's own service flushes every table when it is restarted: then ours is loaded
 * again. Stopped with Holdfast's other units where the machine is given back, it takes the rules away.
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
 * The rules as a file for nft, which replaces the table as a whole. Each packet to the ports is looked at, not only a connection's first: so a client that
 * is no longer allowed is cut off in the middle, and nothing depends on the table of connections, which overflows in an attack.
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
exec 9> /run/holdfast-access.lock
flock -w 60 9
is_loaded() { nft list chain ${TABLE} input > /dev/null 2>&1; }`;

/**
 * Whoever runs this has come over SSH, or, in a container, from the computer that it is part of, which is its way to everywhere. The account's sudo drops
 * the variable, so it is looked for in the processes above.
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
 * PORT...; the rules are the input. Loaded first and kept then: what the kernel refuses must not wait for the next boot. In the end, connections are closed
 * whose clients the kernel finds in no set. Where its build cannot close them (CONFIG_INET_DIAG_DESTROY) they end with the next packet.
 */
const RESTRICT = `${LOCKED}
${ADMIT}
cat > ${RULES}.new
nft -f ${RULES}.new
sync ${RULES}.new ${CONTROLLERS}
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

/** The addresses of Holdfast stay known, for the next list. */
const OPEN = `set -eu
if [ -e ${UNIT_FILE} ]; then
  systemctl --quiet disable --now ${UNIT}
  rm -f ${UNIT_FILE}
  systemctl daemon-reload
fi
rm -f ${RULES}
command -v nft > /dev/null || exit 0
if nft list chain ${TABLE} input > /dev/null 2>&1; then nft delete table ${TABLE}; fi`;

/** ADDRESS...: the source of the way to each, a line each. There may be no way to some. */
const SOURCES = `for address in "$@"; do ip -o route get "$address" 2> /dev/null | sed -n 's/.* src \\([0-9a-f.:]*\\).*/\\1/p'; done | sort -u`;
