#!/bin/sh
# Removes the leases from a host whose servers go on without Holdfast, and Holdfast's exemption from the allowlist. As root. Idempotent.
set -eu
cd /etc/systemd/system
rm -rf holdfast-.service.d/lease.conf /var/lib/holdfast/lease/holds
for unit in holdfast-lease.service holdfast-grantor.service; do
  [ ! -e $unit ] || systemctl --quiet stop $unit
  rm -rf multi-user.target.wants/$unit $unit $unit.d
done
systemctl daemon-reload
rm -rf /var/lib/holdfast/lease /run/holdfast-lease
has_table() { nft list table inet "$1" > /dev/null 2>&1; }
for table in holdfast_lease holdfast_grantor; do
  if has_table $table; then nft delete table inet $table; fi
done
# The allowlist's rules include this file.
: > /var/lib/holdfast/access-of-holdfast.nft
if has_table holdfast_access; then nft 'flush set inet holdfast_access holdfast4; flush set inet holdfast_access holdfast6'; fi
sync -d . multi-user.target.wants holdfast-.service.d /var/lib/holdfast /var/lib/holdfast/access-of-holdfast.nft
