#!/bin/sh
# For servers that have no setting of their own. By default the kernel takes over two hours to end the connection of a vanished client.
# Shortens that to 90 s, also for later boots. Keeps values that the owner has changed, and does nothing in a container that may not set them.
# As root: sh lower-keepalives.sh
set -eu
umask 022
file=/etc/sysctl.d/60-holdfast-keepalives.conf
lower() {
  name=$1 setting=/proc/sys/net/ipv4/tcp_keepalive_$1
  [ -w "$setting" ] && [ "$(cat "$setting")" = "$2" ] || return 0
  mkdir -p /etc/sysctl.d
  grep -qs "_$name " $file || printf '# Before Holdfast: %s %s\nnet.ipv4.tcp_keepalive_%s = %s\n' "$name" "$2" "$name" "$3" >> $file
  sync -d $file
  echo "$3" > "$setting"
}
lower time 7200 30
lower intvl 75 10
lower probes 9 6
