#!/bin/bash
# ColumnStore's paths and shared memory have fixed names, and its processes take no passwords. So each server gets namespaces of its own.
# This is the service's program. bubblewrap passes on no signals, so closing its input asks the supervisor to stop.
# Usage: start.sh ROOT PROGRAMS_FOLDER [ADDRESS PORT PORT]; a sandbox has no ports
set -eu
umask 077
root=$1 prefix=${2%/bin}
shift 2
cd "$root"
if [ ! -e data/unfinished ] && [ ! -d data/mariadb/mysql ]; then
  echo 'holdfast: the data of this node is missing. Mount its disk, or restore a backup.'
  exit 1
fi

# All processes inherit the lock, so none of an earlier start is left.
exec 7> server.lock
flock 7
ulimit -n "$(ulimit -Hn)"
[ "$(ulimit -n)" -le 65536 ] || ulimit -n 65536

rm -rf run
mkdir -p data/columnstore run/{etc,tmp/rdwrscratch,log/{cpimport,install,trace,data/bulk/{job,tmpjob,data/import}}}
cp settings.json run
cp Columnstore.xml "$prefix"/../etc/columnstore/{ErrorMessage,MessageFile}.txt run/etc
# Bulk loads give their files to this account.
echo "mysql:x:$(id -u):$(id -g)::/:/bin/false" > run/passwd

# Not the whole root, which has the keys of backups.
own_files=()
for file in scripts tls server.cnf accounts.sql parameters.cnf; do
  own_files+=(--ro-bind-try "$root/$file" "$root/$file")
done

# The paths of the character sets and of cpimport.bin are compiled in. The system's programs remain in /bin.
relocated=()
[ "$prefix" = /usr ] || relocated=(--tmpfs /usr/share --ro-bind "$prefix/share/mysql" /usr/share/mysql --ro-bind "$prefix/bin" /usr/bin)

. ./isolation.sh
command=(bwrap "${isolation[@]}"
  "${relocated[@]}" --ro-bind "$prefix" "$prefix"
  "${own_files[@]}"
  --bind "$root/data" "$root/data" --bind "$root/run" "$root/run"
  --bind "$root/data/columnstore" /var/lib/columnstore
  --bind "$root/run/etc" /etc/columnstore --ro-bind "$root/run/passwd" /etc/passwd
  --bind "$root/run/log" /var/log/mariadb/columnstore
  --chdir "$root" bash scripts/supervise "$prefix" $(($# > 0)))
[ $# = 0 ] || command=(perl scripts/bind-ports.pl "$@" "${command[@]}")

trap 'exec 6>&-' TERM
exec 6> >(exec "${command[@]}")
server=$!
until wait $server; do
  status=$?
  kill -0 $server 2> /dev/null || exit $status
done
