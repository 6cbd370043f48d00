# shellcheck shell=bash
# bubblewrap's options for a process that sees only the system's programs, and no network.
# It keeps the machine's process ids: ColumnStore looks itself up in /proc, and containers do not allow a new one.
isolation=(--unshare-user --unshare-net --unshare-ipc --die-with-parent --dev /dev --bind /proc /proc --ro-bind /sys /sys --dir /tmp)
for path in /usr /bin /sbin /lib /lib64 /etc/{alternatives,ld.so.cache,localtime,hosts,ssl}; do isolation+=(--ro-bind-try "$path" "$path"); done
