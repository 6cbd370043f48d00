#!/bin/bash
# The program that moves data between a computer and a repository. Machines and the control plane run the same one. Beside it lie
# `settings`, `key`, which encrypts, `keys`, which decrypt, and `store`, which defines the `store_…` functions (one of store-*.sh).
# It reports a failure as `CODE: text`, with a code of RepositoryFailed.
#
# A pipe's reader cannot tell a finished writer from a killed one. A store therefore keeps what it has read only if the file `complete` exists.
#
# The store's functions differ by kind. They work on `$name`; a version is `file`, `text` or `stream-ID`.
# - `store_write VERSION COMMAND…` stores the command's output, and `store_read VERSION` prints it.
# - `store_find` prints a line if the object exists. `store_list [PATTERN]` prints at least the names with the prefix that do not match.
# - `store_create`, `store_remove` (names on standard input) and `store_purge`, a folder's `store_abort`, and Borg's `store_release`,
#   `store_extend` and `store_drop` are for the control plane.
#
# Usage: repository ACTION [NAME [ARGUMENT...]]
# shellcheck disable=SC1091,SC2154 # `settings` is written with the program
set -u -o pipefail
umask 077
here=${0%/*} action=${1:-} name=${2:-}
[[ $here = /* ]] || here=$PWD/$here

# Every process of a transfer inherits HOLDFAST_TRANSFER. Arguments: options of grep that select its values.
end_transfers() {
  local pids
  for _ in {1..100}; do
    pids=$(grep -lszF "$@" /proc/[0-9]*/environ | cut -d / -f 3)
    [ -n "$pids" ] || return 0
    # shellcheck disable=SC2086 # one word for each process
    kill -KILL $pids 2> /dev/null
    sleep 0.1
  done
  echo "repository-unreachable: Processes of an earlier transfer do not end: ${pids//$'\n'/ }" >&2
  exit 1
}

transfer="$here $action $name"
if [ "${HOLDFAST_TRANSFER:-}" != "$transfer" ]; then
  priority=()
  case $action in
    detach) rm -f "$here/settings"; end_transfers "HOLDFAST_TRANSFER=$here "; exit ;;
    put | take) end_transfers -x "HOLDFAST_TRANSFER=$transfer" ;;&
    # Logs keep their priority: an archiver that starves fills the disk.
    put | get | take | give) priority=(nice -n 10 ionice -t -c 2 -n 7) ;;
  esac
  HOLDFAST_TRANSFER=$transfer exec "${priority[@]}" "$BASH" "$0" "$@"
fi

callers_locale=${LC_ALL:-}
export LC_ALL=C
. "$here/settings" && . "$here/store" || exit 1
read -r unique < /proc/sys/kernel/random/uuid

# In memory where possible: logs must still be archived when the machine's disk is full. An unlocked folder was left by a killed run.
scratch=/dev/shm
[ -w $scratch ] || scratch=$here
find "$scratch" -maxdepth 1 -name 'holdfast-repository.*' -user $UID -mmin +1 -exec flock -n {} rm -rf {} \; 2> /dev/null
tmp=$scratch/holdfast-repository.$unique
mkdir "$tmp" && exec 9< "$tmp" && flock 9 || exit 1
trap 'rm -rf "$tmp"' EXIT

# With autogroups, nice only counts within a session (sched(7)). A transfer that lasts lowers its whole session, too.
case $action in put | get | take) exec 8> >(exec &> /dev/null; read -r -t 10; [ $? -le 128 ] || echo 10 > /proc/self/autogroup) ;; esac

fail() { echo "$1: $2" >&2; exit "${3:-1}"; }

# stage NAME COMMAND...: records a failure before its pipes close, so the first record is the cause and the others are effects.
stage() {
  "${@:2}" 2>> "$tmp/$1.log" && return
  echo "$1 $?" >> "$tmp/failed"
  return 1
}

explain() {
  local culprit=none status text
  [ -s "$tmp/failed" ] || fail repository-unreachable 'A process of the transfer was killed.'
  read -r culprit status < "$tmp/failed"
  text=$(tail -c 2000 "$tmp/$culprit.log")
  case $culprit in
    command) printf '%s\n%s\n' "$status" "$text" >&2; exit 5 ;;
    file) echo "$text" >&2; exit 1 ;;
    decode) [ "$status" -gt 125 ] || fail object-damaged "$text" ;;
  esac
  # Borg puts the reason before a long traceback.
  text=$(grep -vE '^(Borg server: )?( |$|Traceback|Platform|Linux|Borg:|PID|sys.argv|SSH_ORIG)' "$tmp/$culprit.log" | tail -c 2000)
  case $text in
    *'unknown unencrypted repository'* | *'encryption method changed'* | *'was previously located at'*) fail repository-refused 'The Borg repository was replaced by another or an unencrypted one. Have its server checked.' ;;
    *[Nn]'o space left'* | *[Qq]uota*xceeded* | *StorageFull* | *'Insufficient free space'*) fail repository-full "$text" ;;
    *'Permission denied'* | *'Read-only file'* | *'Host key verification'* | *'path not allowed'* | *Forbidden* | *AccessDenied* | *InvalidAccessKeyId* | *SignatureDoesNotMatch*) fail repository-refused "$text" ;;
    *[Ii]ntegrity* | *passphrase*incorrect* | *'not found in repository'* | *'has no manifest'* | *Archive*'does not exist'*) fail object-damaged "$text" ;;
    *'does not exist'* | *'not a valid repository'* | *NoSuchBucket* | *'directory not found'*) fail repository-missing "$text" ;;
    *'acquire the lock'*)
      text+=' Another transfer, or a machine that died during one, holds the lock.'
      fail repository-unreachable "$text If that machine is off and no transfer runs, run borg break-lock on the repositories in $cluster." ;;
  esac
  fail repository-unreachable "${text:-A process of the transfer ended with $status.}"
}

at_most() { { head -c "$1" && [ "$(head -c 1 | wc -c)" = 0 ]; } || { echo "The answer is longer than $1 bytes." >&2; return 1; }; }
with_prefix() { grep "^${name//./\\.}" || [ $? = 1 ]; }
must() { stage store "$@" || explain; }
exists() { must store_find > "$tmp/found"; [ -s "$tmp/found" ]; }
explain_read() {
  if ! grep -qsE '^(command|file) ' <(head -n 1 "$tmp/failed") && store_find > "$tmp/found" 2> /dev/null && [ ! -s "$tmp/found" ]; then
    fail object-missing "There is no object $name." 4
  fi
  explain
}

callers() { LC_ALL=$callers_locale "$@" 6>&- 8>&- 9<&-; }
# Runs a program with pipes of 1 MiB (1031 is F_SETPIPE_SZ), which save most switches between the processes.
widely() { perl -e 'fcntl $_, 1031, 1 << 20 for *STDIN, *STDOUT; exec @ARGV or exit 127' "$@"; }
count() { widely "$age_bin/pv" --numeric --bytes --interval 2 2>&6; }
produce() { stage command callers "$@" < /dev/null | stage count count; }
# Reads on after the consumer has ended: only the last byte proves that the object is whole.
consume() { callers "$@" >&2 && cat > /dev/null; }
save() { cat > "$1"; }
# PostgreSQL renames a WAL segment before it reuses it, so what was read is intact if the name is still there.
read_file() { cat -- "$1" && ls -- "$1" > /dev/null; }
compare() { cmp -s - "$1"; case $? in 0) ;; 1) : > "$tmp/differs"; cat > /dev/null ;; *) return 1 ;; esac; }
require_same() {
  if ! store_read file | stage file compare "$1"; then
    # Archivers store a few small files again when they start. Those never expire, so they outlive a former key, and nothing reads them by then.
    [[ $key_ids != *first && $(stat -Lc %s -- "$1") -le 65536 ]] && grep -qs 'no identity matched' "$tmp/decode.log" && return
    explain
  fi
  [ ! -e "$tmp/differs" ] || fail object-exists "The repository holds $name with other content." 3
}

. ./batches.sh

part='[A-Za-z0-9_][A-Za-z0-9._-]*'
case $action in
  push-all | pull-all | list | page | purge | abort | create | extend | remove) pattern="^($part/)*($part)?$" ;;
  *) pattern="^($part/)*$part$" ;;
esac
[[ $name =~ $pattern && ${#name} -le 200 ]] || fail repository-refused 'That is not the name of an object.'

exec 6>&1
case $action in
  put)
    store_write "stream-$unique" produce "${@:3}" || explain
    echo "stored $(tail -n 1 "$tmp/stored") $unique" ;;
  get) store_read "stream-$3" | stage count count | stage command consume "${@:4}" || explain_read ;;
  # take NAME VERSION PROGRAM: copies an object from the repository of another such program. One that is here already must be the same.
  take)
    if exists; then
      produce "$4" give "$name" "$3" | sha256sum > "$tmp/wanted" || explain
      store_read "$3" | stage count count | sha256sum > "$tmp/present" || explain
      cmp -s "$tmp/wanted" "$tmp/present" || fail object-damaged "It holds $name with other content than the original."
    else store_write "$3" produce "$4" give "$name" "$3" || explain; fi ;;
  give) store_read "$3" || explain_read ;;
  push)
    [[ -f ${3:-} && -r $3 ]] || { echo "The file ${3:-} cannot be read." >&2; exit 1; }
    if exists; then require_same "$3"
    elif ! store_write file stage file read_file "$3"; then
      # Another machine may have been faster.
      grep -qsE 'File exists|already exists' "$tmp/store.log" || explain
      rm "$tmp/failed" "$tmp/store.log"
      require_same "$3"
    fi ;;
  pull)
    [ -n "${3:-}" ] || { echo 'Usage: pull NAME FILE' >&2; exit 1; }
    { store_read file | stage file save "$3.$unique" && stage file mv -fT -- "$3.$unique" "$3"; } || { rm -f -- "$3.$unique"; explain_read; } ;;
  push-all | pull-all) move_batch "${@:3}" ;;
  list)
    if [ "${3:-}" = unsorted ]; then stage store store_list | with_prefix
    else stage store store_list | stage limit at_most $((100 << 20)) | with_prefix | sort -u; fi || explain ;;
  page)
    cat > "$tmp/request"
    read -r skipped < "$tmp/request"
    stage store store_list "$skipped" | cut -b -201 | stage page perl "$here/page.pl" "$name" "$tmp/request" || explain ;;
  write) store_write text cat || explain ;;
  read) store_read text || explain_read ;;
  find) exists || fail object-missing "There is no object $name." 4; cat "$tmp/found" ;;
  create | extend | remove | purge | abort | release | drop) must "store_$action" ;;
  # For the control plane: runs standard input on the server.
  shell) cd "$here" || exit; stage store "$ssh_bin/ssh" -F ssh_config repository sh || explain ;;
  *) echo 'Usage: push NAME FILE | pull NAME FILE | push-all FOLDER/ [NAME FILE]... | pull-all FOLDER/ [NAME FILE]... | list PREFIX [unsorted]' >&2; exit 1 ;;
esac
