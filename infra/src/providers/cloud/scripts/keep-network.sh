#!/bin/sh
# Makes the machines of all clouds look alike: servers listen on the private address, to which the public one is translated, and the proxy on the floating one.
# Traffic among nodes is not tracked, so a flood that fills the table of connections stops neither replication nor leases.
# It runs every few seconds, since a network manager drops addresses that it does not know, and nftables.service drops all tables.
# As root, without arguments; network.sh installs it.
# shellcheck disable=SC2154 # The machine's settings come from the file.
set -eu
. ../../debian/scripts/root-lock.sh
root_lock boot
lease_port=4747 no_private_address=50
# shellcheck source=/dev/null
. /etc/holdfast-network/machine
floating=; [ ! -e /etc/holdfast-network/floating ] || read -r floating < /etc/holdfast-network/floating
addresses=$(ip -o -4 address)
has() { case $addresses in *" inet $1"[/\ ]*) ;; *) return 1 ;; esac; }
link_of() { ip -o -4 address show to "$1" | awk '{ print $2; exit }'; }

if ! has "$private"; then
  link=$(grep -lxF "$mac" /sys/class/net/*/address | cut -d / -f 5)
  { [ -n "$mac" ] && [ -n "$link" ]; } || { echo "The private address $private is on no interface." >&2; exit $no_private_address; }
  ip link set "$link" up mtu 1450
  ip route replace "$gateway" dev "$link"
  ip route replace "$range" via "$gateway" dev "$link"
  ip address replace "$private/32" dev "$link"
fi
[ -z "$second" ] || has "$second" || ip address add "$second/32" dev "$(link_of "$private")"
# cloud-init adds the second address with the subnet's prefix, which can make it the source. Peers admit only the first.
# shellcheck disable=SC2086 # A list of words.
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
  outside="udp dport $lease_port ip saddr != { 10.0.0.0/8, 127.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 }"
  rule received "$outside" 'update @askers { ip saddr limit rate over 50/second burst 50 packets }' drop
  rule received "$outside" limit rate over 1000/second burst 100 packets drop
  rule received ip daddr "$private" notrack
  if [ -n "$outer" ]; then
    rule sent ip saddr "$private" oifname != "\"$outer\"" notrack
    rule inward ip daddr "$public" tcp dport != 22 dnat to "$private"
    rule inward ip daddr "$public" udp dport $lease_port dnat to "$private"
    rule outward ip saddr "$private" oifname "\"$outer\"" snat to "$public"
  else
    rule sent ip saddr "$private" notrack
  fi
  [ -z "$floating" ] || [ -z "$arrival" ] || rule inward ip daddr "$arrival" meta l4proto tcp dnat to "$floating"
} | nft -f -
limit=/proc/sys/net/netfilter/nf_conntrack_max
[ ! -w $limit ] || [ "$(cat $limit)" -ge 262144 ] || echo 262144 > $limit
echo "$wanted" > /run/holdfast-network
