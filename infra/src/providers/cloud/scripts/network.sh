#!/bin/sh
# Sets up a cloud machine's addresses. Can be repeated. As root: sh network.sh set_up TEXT-OF-keep-network.sh ASSIGNMENTS | accept ADDRESS
set -eu
. ../../debian/scripts/put.sh
keeper=/usr/local/sbin/holdfast-network
unit="[Unit]
Description=The addresses of a Holdfast machine
After=network-online.target nftables.service
Wants=network-online.target

[Service]
ExecStart=/bin/sh -c 'while :; do $keeper; sleep 3; done'
Restart=always

[Install]
WantedBy=multi-user.target"

set_up() {
  put /etc/holdfast-network/machine "$2" 644
  put $keeper "$1" 755
  put /etc/systemd/system/holdfast-network.service "$unit" 644
  $keeper
  systemctl --quiet enable --now holdfast-network.service
}

# The argument is the floating address. A former holder keeps it: only the cloud decides where its packets go.
accept() {
  put /etc/holdfast-network/floating "$1" 644
  $keeper
}

"$@"
