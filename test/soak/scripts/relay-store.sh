#!/bin/sh
# Usage: relay-store.sh PORT STORE_PORT
# Lets the test reach a member's store as a client on its loopback does, also after a reboot.
set -eu
cd /etc/systemd/system
printf '[Socket]\nListenStream=%s\nNoDelay=yes\n[Install]\nWantedBy=sockets.target\n' "$1" > test-store.socket
printf '[Service]\nExecStart=/lib/systemd/systemd-socket-proxyd 127.0.0.1:%s\n' "$2" > test-store.service
systemctl --quiet enable --now test-store.socket
