#!/bin/sh
# Lists listening sockets. Arguments: the processes whose sockets count as held; by default those that run in the working directory.
set -u
echo "account $(id -u)"
echo "ephemeral $(cut -f 1 /proc/sys/net/ipv4/ip_local_port_range)"

# Processes end meanwhile, and those of other users cannot be read.
here=$(pwd -P | sed 's/[][*?\\]/\\&/g')
if [ $# -gt 0 ]; then printf '/proc/%s/fd\n' "$@"; else
  find /proc/[0-9]*/cwd -maxdepth 0 \( -lname "$here" -o -lname "$here/*" \) -printf '%h/fd\n' 2> /dev/null
fi | xargs -r sh -c 'find "$@" -lname "socket:*" -printf "%l\n"' sh 2> /dev/null | tr -dc '0-9\n' |
  # The kernel has one table for each protocol and address family. State 0A is listening, and 07 is not connected.
  awk 'NF == 1 { held[$1]; next }
    $4 == (FILENAME ~ /tcp/ ? "0A" : "07") { print "socket", (FILENAME ~ /tcp/ ? "tcp" : "udp"), $2, $8, ($10 in held) }' - /proc/net/tcp* /proc/net/udp*

# A container, or a file system that spans disks, names no device.
lsblk --inverse --noheadings --list --output TYPE "$(findmnt --noheadings --first-only --nofsroot --output SOURCE --target .)" 2> /dev/null | sed 's/^/device /'
