#!/bin/sh
# A DNS hook for any server that takes dynamic updates (RFC 2136), such as BIND or Knot. See address.md.
# Holdfast calls it as: dns-hook.sh point|remove NAME ADDRESS
set -eu
action=$1 name=$2 address=$3
case $address in *:*) type=AAAA ;; *) type=A ;; esac
{
  echo "server $DNS_SERVER ${DNS_PORT:-53}"
  echo "zone $DNS_ZONE"
  echo "update delete $name. A"
  echo "update delete $name. AAAA"
  if [ "$action" = point ]; then echo "update add $name. 5 $type $address"; fi
  echo send
} | "${NSUPDATE:-nsupdate}" -k "$DNS_KEY_FILE"
