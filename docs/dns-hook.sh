#!/bin/sh
# A DNS hook for any server that takes dynamic updates (RFC 2136), such as BIND or Knot. See how-to/connect-applications.md.
# Holdfast calls it as: dns-hook.sh point|remove NAME ADDRESS, and for ACME as: dns-hook.sh set-txt|remove-txt NAME VALUE
# Set DNS_SERVER, DNS_ZONE and DNS_KEY_FILE (the TSIG key) in your copy of this file; optionally DNS_PORT, and NSUPDATE=knsupdate.
# If the zone has secondary servers, set DNS_WAIT_SECONDS to the time that a change takes to reach them.
set -eu
action=$1 name=$2 value=$3
case $value in *:*) type=AAAA ;; *) type=A ;; esac
case $action in
  point | remove) changes="update delete $name. A
update delete $name. AAAA" ;;
  set-txt) changes="update delete $name. TXT" ;;
  remove-txt) changes="update delete $name. TXT \"$value\"" ;;
  *) echo "Unknown action: $action" >&2; exit 2 ;;
esac
{
  echo "server $DNS_SERVER ${DNS_PORT:-53}"
  echo "zone $DNS_ZONE"
  echo "$changes"
  if [ "$action" = point ]; then echo "update add $name. 5 $type $value"; fi
  if [ "$action" = set-txt ]; then echo "update add $name. 5 TXT \"$value\""; fi
  echo send
} | "${NSUPDATE:-nsupdate}" -k "$DNS_KEY_FILE"
if [ "$action" = set-txt ]; then sleep "${DNS_WAIT_SECONDS:-0}"; fi
