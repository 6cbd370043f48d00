#!/bin/sh
# Prints eleven lines of numbers. A container sees the memory and the processors of its host in /proc: the limits of its control group
# are looked at as well (cgroup v2 and v1), from its own point of view and from the host's.
# sh metrics.sh DATA-DIRECTORY [usage]
lowest() { for file in "$@"; do [ -r "$file" ] && { cat "$file"; return; }; done; echo max; }
of() { sed -n "s/^[0-9]*:$1:\(.*\)/\1/p" /proc/1/cgroup | sed 's|/init.scope$||'; }
g=/sys/fs/cgroup v2=$(of '') memory=$(of memory) cpu=$(of '[^:]*cpu,*[^:]*' | head -n 1)
df -B1 --output=size,avail "$1" | tail -n 1 | tr -s ' ' '\n' | sed '/^$/d'
awk '/^MemTotal|^MemAvailable/ { print $2 * 1024 }' /proc/meminfo
lowest "$g/memory$memory/memory.limit_in_bytes" "$g$v2/memory.max" "$g/memory/memory.limit_in_bytes"
lowest "$g/memory$memory/memory.usage_in_bytes" "$g$v2/memory.current" "$g/memory/memory.usage_in_bytes"
# shellcheck disable=SC2012 # Finds the first of two known names.
stat=$(ls "$g/memory$memory/memory.stat" "$g$v2/memory.stat" 2> /dev/null | head -n 1)
awk '/^(total_)?inactive_file / { sum = $2 } END { print sum + 0 }' "${stat:-/dev/null}"
nproc
quota=$(lowest "$g/cpu$cpu/cpu.cfs_quota_us" "$g$v2/cpu.max")
period=$(lowest "$g/cpu$cpu/cpu.cfs_period_us")
echo "$quota $period"
cut -d ' ' -f 1 /proc/loadavg || exit
# The memory that is set aside for a member of the control plane on this server.
[ "${2:-}" = usage ] || { cat /opt/holdfastcp/reserved-memory 2> /dev/null || echo 0; exit 0; }
# The processor seconds of the control group or else of the computer, the number of the data's device, and the counters of disks and network interfaces.
if [ -r "$g/cpuacct$(of '[^:]*cpuacct[^:]*')/cpuacct.usage" ]; then awk '{ printf "%.3f\n", $1 / 1e9 }' "$g/cpuacct$(of '[^:]*cpuacct[^:]*')/cpuacct.usage"
elif [ -r "$g$v2/cpu.stat" ]; then awk '/^usage_usec/ { printf "%.3f\n", $2 / 1e6 }' "$g$v2/cpu.stat"
else awk '/^cpu / { printf "%.3f\n", ($2 + $3 + $4 + $7 + $8) / 100 }' /proc/stat; fi
stat -L -c %d "$1"
cat /proc/diskstats 2> /dev/null
cat /proc/net/dev
