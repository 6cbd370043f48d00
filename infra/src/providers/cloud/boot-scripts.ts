// What is run as root on a new cloud machine. All scripts can be repeated, and take their input as arguments.
import { LEASE_PORT } from '../debian/lease-script.js';
import { rootLock } from '../debian/root-lock.js';

const HOST_KEY = '/etc/ssh/holdfast_host_key';
const SETTINGS = '/etc/holdfast-network';
const KEEPER = '/usr/local/sbin/holdfast-network';
const LOCKED = rootLock('boot');

/** Prints the fingerprint of a host key that never leaves the machine. cloud-init holds apt's lock until it ends; a vendor's script that fails in it does no harm. */
export const MAKE_HOST_KEY: string = `set -eu
cloud-init status --wait >&2 || echo 'cloud-init has reported an error.' >&2
${LOCKED}
if [ ! -s ${HOST_KEY}.pub ]; then
  rm -f ${HOST_KEY}
  ssh-keygen -q -t ed25519 -N '' -f ${HOST_KEY}
fi
sync -f ${HOST_KEY}
ssh-keygen -lf ${HOST_KEY}.pub | cut -d ' ' -f 2`;

/** Scanners must not use up the places for new connections: a failover needs one. */
const SSHD_SETTINGS = `HostKey ${HOST_KEY}
PasswordAuthentication no
KbdInteractiveAuthentication no
LoginGraceTime 20
MaxStartups 100:30:300
PerSourceMaxStartups 20`;

/** sshd takes the first value of a setting, hence the file's name. A reload fails where sshd is socket-activated; sessions survive a restart. */
export const USE_HOST_KEY: string = `set -eu
${LOCKED}
echo '${SSHD_SETTINGS}' > /etc/ssh/sshd_config.d/00-holdfast.new
mv /etc/ssh/sshd_config.d/00-holdfast.new /etc/ssh/sshd_config.d/00-holdfast.conf
rm -f /etc/ssh/ssh_host_ed25519_key*
sync -f ${HOST_KEY}
systemctl restart ssh`;

/** The arguments are prefixes of packages' names. Debian's images install updates by themselves, and would replace running servers on all nodes at once. */
export const EXEMPT_FROM_UPDATES: string = String.raw`printf 'Unattended-Upgrade::Package-Blacklist:: "%s";\n' "$@" > /etc/apt/apt.conf.d/60holdfast`;

/** Exit code while the private address is on no interface. */
export const NO_PRIVATE_ADDRESS = 50;

/**
 * Makes the machines of all clouds look alike: servers listen on the private address, to which the public one is translated, and the proxy on the floating one.
 * Traffic among nodes is not tracked, so a flood that fills the table of connections stops neither replication nor leases.
 * It runs every few seconds, since a network manager drops addresses that it does not know, and nftables.service drops all tables.
 */
const KEEP_NETWORK = String.raw`#!/bin/sh
set -eu
${LOCKED}
. ${SETTINGS}/machine
floating=; [ ! -e ${SETTINGS}/floating ] || read -r floating < ${SETTINGS}/floating
addresses=$(ip -o -4 address)
has() { case $addresses in *" inet $1"[/\ ]*) ;; *) return 1 ;; esac; }
link_of() { ip -o -4 address show to "$1" | awk '{ print $2; exit }'; }

if ! has "$private"; then
  link=$(grep -lxF "$mac" /sys/class/net/*/address | cut -d / -f 5)
  [ -n "$mac" ] && [ -n "$link" ] || { echo "The private address $private is on no interface." >&2; exit ${NO_PRIVATE_ADDRESS}; }
  ip link set "$link" up mtu 1450
  ip route replace "$gateway" dev "$link"
  ip route replace "$range" via "$gateway" dev "$link"
  ip address replace "$private/32" dev "$link"
fi
[ -z "$second" ] || has "$second" || ip address add "$second/32" dev "$(link_of "$private")"
# cloud-init adds the second address with the subnet's prefix, which can make it the source. Peers admit only the first.
[ -z "$second" ] || ip -4 route show src "$second" | while read -r route; do ip route replace $route src "$private"; done
[ -z "$floating" ] || has "$floating" || ip address add "$floating/32" dev lo scope host

wanted="$public $floating" loaded=
[ ! -e /run/holdfast-network ] || IFS= read -r loaded < /run/holdfast-network
[ "$loaded" != "$wanted" ] || ! nft list table ip holdfast_network > /dev/null 2>&1 || exit 0

outer=$(link_of "$public") arrival=$second
[ -n "$outer" ] || [ -n "$second" ] || { echo "The public address $public is on no interface." >&2; exit 1; }
if [ -n "$anchor" ]; then
  arrival=$(ip -o -4 address show dev "$outer" | awk -F '[ /]+' -v own="$public" '$4 != own { print $4; exit }')
  [ -n "$arrival" ] || { echo "The interface $outer has no anchor address." >&2; exit 1; }
fi
chain() { echo "add chain ip holdfast_network $1 { type $2 hook $3 priority $4; }"; }
rule() { echo "add rule ip holdfast_network $*"; }
{
  printf '%s table ip holdfast_network\n' add delete add
  chain received filter prerouting -300
  chain sent filter output -300
  chain inward nat prerouting -100
  chain outward nat postrouting 100
  rule sent ip daddr 169.254.169.254 tcp dport 80 meta skuid != 0 drop
  # The workers' addresses are not known here. Their few questions must get through, and nobody's may crowd out the primary's renewals.
  echo 'add set ip holdfast_network askers { type ipv4_addr; flags dynamic, timeout; timeout 10s; size 65535; }'
  outside='udp dport ${LEASE_PORT} ip saddr != { 10.0.0.0/8, 127.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 }'
  rule received "$outside" 'update @askers { ip saddr limit rate over 50/second burst 50 packets }' drop
  rule received "$outside" limit rate over 1000/second burst 100 packets drop
  rule received ip daddr "$private" notrack
  if [ -n "$outer" ]; then
    rule sent ip saddr "$private" oifname != "\"$outer\"" notrack
    rule inward ip daddr "$public" tcp dport != 22 dnat to "$private"
    rule inward ip daddr "$public" udp dport ${LEASE_PORT} dnat to "$private"
    rule outward ip saddr "$private" oifname "\"$outer\"" snat to "$public"
  else
    rule sent ip saddr "$private" notrack
  fi
  [ -z "$floating" ] || [ -z "$arrival" ] || rule inward ip daddr "$arrival" meta l4proto tcp dnat to "$floating"
} | nft -f -
limit=/proc/sys/net/netfilter/nf_conntrack_max
[ ! -w $limit ] || [ "$(cat $limit)" -ge 262144 ] || echo 262144 > $limit
echo "$wanted" > /run/holdfast-network
`;

const UNIT = `[Unit]
Description=The addresses of a Holdfast machine
After=network-online.target nftables.service
Wants=network-online.target

[Service]
ExecStart=/bin/sh -c 'while :; do ${KEEPER}; sleep 3; done'
Restart=always

[Install]
WantedBy=multi-user.target
`;

const PUT = 'put() { cat > "$1.$$"; chmod "$2" "$1.$$"; sync -d "$1.$$"; mv "$1.$$" "$1"; sync -d "${1%/*}"; }';

/** The arguments are the shell assignments that KEEP_NETWORK reads. */
export const SET_UP_NETWORK: string = `set -eu
${PUT}
mkdir -p ${SETTINGS}
printf '%s\\n' "$@" | put ${SETTINGS}/machine 644
put ${KEEPER} 755 << 'END_OF_FILE'
${KEEP_NETWORK}END_OF_FILE
put /etc/systemd/system/holdfast-network.service 644 << 'END_OF_FILE'
${UNIT}END_OF_FILE
${KEEPER}
systemctl --quiet enable --now holdfast-network.service`;

/** The argument is the floating address. A former holder keeps it: only the cloud decides where its packets go. */
export const ACCEPT_FLOATING: string = `set -eu
${PUT}
grep -qsxF "$1" ${SETTINGS}/floating || echo "$1" | put ${SETTINGS}/floating 644
${KEEPER}`;
