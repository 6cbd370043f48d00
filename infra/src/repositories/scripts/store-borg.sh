# shellcheck shell=bash disable=SC2154 # uses the variables of repository.sh, which has set -u
# The store of repository.sh for Borg.
# A writer locks a whole Borg repository, so each cluster has two. `streams` holds what `put` stores. `files` is only locked for moments:
# it holds logs, texts, and an empty archive for each finished stream. Archives are called NAME@VERSION, with `+` for `/`.
#
# A key is only the passphrase of Borg's own, which cannot be changed. So each key has its own pair, `files-ID` and `streams-ID`. The newest is written to.
. ./resuming.sh

flat=${name//\//+} hosts=$base/$cluster/hosts
use_key() {
  key_id=$1 files=$base/$cluster/files streams=$base/$cluster/streams
  [ "$1" = first ] || files+=-$1 streams+=-$1
}
use_key "${key_ids%% *}"
# Runs a command for each key. Some pairs may be missing, since the repository was not in use during their time, but not all.
with_each_key() {
  local each log=$tmp/each.$BASHPID status=1
  for each in $key_ids; do
    if (use_key "$each"; "$@") 2> "$log"; then status=0; elif ! grep -q 'Repository .* does not exist' "$log"; then status=1; break; fi
  done
  [ $status = 0 ] || cat "$log" >&2
  return $status
}
# Runs a command with each key until it finds its archive.
with_any_key() {
  local each log=$tmp/any.$BASHPID
  for each in $key_ids; do
    (use_key "$each"; "$@") 2> "$log" && return
    grep -q 'does not exist' "$log" || break
  done
  cat "$log" >&2
  return 1
}
case $action in put | get) lock_wait=1500 ;; *) lock_wait=90 ;; esac
# Borg removes the locks of dead processes that have its own host id. Only processes that can see each other may share one.
host_id=$HOSTNAME@$(cat /etc/machine-id 2> /dev/null)$(stat -Lc %i /proc/self/ns/pid)
# In a shared folder, hosts/MACHINE=HOST-ID tells whose a lock is. A repository that is full or read-only must still be readable.
[ "$machine" = control-plane ] || [ ! -d "$files" ] || { mkdir -p "$hosts" && touch "$hosts/$machine=$host_id"; } 2> /dev/null
# After a power cut, another program may have the pid of a lock's holder. Only that holder's entry is removed, as Borg would do it.
drop_stale_locks() {
  local entry pid words
  for entry in {"$files","$streams","$BORG_BASE_DIR"/.cache/borg/*}/lock.exclusive/"$host_id".*; do
    pid=${entry##*.}
    [ -e "$entry" ] && words=$(tr '\0' ' ' < "/proc/${pid%-*}/cmdline") && [[ $words != *borg* ]] && rm "$entry" && rmdir "${entry%/*}"
  done 2> /dev/null
}
borg() (
  cd "$here" || exit
  # ssh logs to a file, because Borg may notice the closed connection before it has read the reason.
  export BORG_PASSCOMMAND="sed -n '/^# $key_id\$/{n;p}' keys"
  export BORG_BASE_DIR=${cache:-$here/cache} BORG_RSH="${ssh_bin@Q}/ssh -F ssh_config -E ${tmp@Q}/ssh.log" BORG_HOST_ID=$host_id
  export BORG_RELOCATED_REPO_ACCESS_IS_OK=no BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=${unencrypted:-no} BORG_DELETE_I_KNOW_WHAT_I_AM_DOING=YES
  export BORG_REMOTE_PATH=${remote_path:-borg}
  drop_stale_locks
  # Borg tries a lock only 20 times however long it waits, so many short waits get it sooner than a long one.
  SECONDS=0
  until { errors=$("$borg_bin/borg" --lock-wait 10 "$@" 2>&1 >&7 | tail -c 20000); } 7>&1; do
    [[ $errors = *'acquire the lock'*'(timeout)'* && $SECONDS -lt $lock_wait ]] || { echo "$errors" >&2; tail -c 1000 "$tmp/ssh.log" >&2 2> /dev/null; exit 1; }
  done
)
# tolerate TEXT COMMAND...: a failure with this text counts as success.
tolerate() { "${@:2}" 2> "$tmp/tolerated" || grep -q "$1" "$tmp/tolerated" || { cat "$tmp/tolerated" >&2; return 1; }; }
archives() { borg list --short --glob-archives "$2" "$1" < /dev/null; }
listed() { archives "$files" "$1"; }
# Deletes the archives that are named on standard input. Compacting also drops what a killed writer has left.
delete() {
  local batch
  while mapfile -t -n 2000 batch && [ ${#batch[@]} -gt 0 ]; do borg delete "$1" "${batch[@]}" < /dev/null || return; done
  borg compact "$1"
}
# The marker is not encrypted. If Borg remembered it, a server could offer it in place of the other two, and would be sent plaintext.
on_marker() { cache=$tmp/marker unencrypted=yes "$@"; }
is_purged() { ! with_each_key listed none 2> "$tmp/purged" && grep -q 'does not exist' "$tmp/purged" && on_marker archives "$base/.holdfast-repository" none 2> /dev/null; }

create() {
  # shellcheck disable=SC2016 # expanded by sh
  borg create --json --compression zstd,1 --files-cache disabled --checkpoint-interval 99999999 --content-from-command "$1" -- \
    sh -c ': > "$0/locked" && cat && test -e "$0/complete"' "$tmp" | sed -n 's/.*"compressed_size": \([0-9]*\).*/\1/p' > "$tmp/stored"
}
store_write() {
  local archive=$flat@$1 target=$files
  case $1 in stream-*) target=$streams ;; text) archive+=-$unique ;; esac
  [ "$1" = file ] || stage store archives "$files" "$flat@*" > "$tmp/earlier" || return
  {
    # The producer holds resources of the database, so it starts only when Borg has the lock.
    until [ -e "$tmp/locked" ]; do [ -d "$tmp" ] && [ ! -e "$tmp/failed" ] || exit 1; sleep 0.1; done
    "${@:2}" && : > "$tmp/complete"
  } | stage store create "$target::$archive" || return
  [ "$target" = "$files" ] || stage store borg create --files-cache disabled "$files::$archive" - < /dev/null || return
  [ ! -s "$tmp/earlier" ] || stage store forget "$tmp/earlier"
}
forget() {
  if grep -q @stream- "$1"; then archives "$streams" '*' | { grep -xFf "$1" || true; } | delete "$streams" || return; fi
  delete "$files" < "$1"
}
extract() {
  local archive=$files::$flat@$1
  case $1 in stream-*) archive=$streams::$flat@$1 ;; text) archive=$(newest) || return; archive=$files::${archive:-$flat} ;; esac
  # Borg authenticates chunks, not what is put together from two calls. A text may be replaced between them.
  if [ -z "$ssh_bin" ] || [ "$1" = text ]; then borg extract --stdout "$archive"; else resuming extract_from "$archive"; fi < /dev/null
}
# Borg cannot begin in the middle of a file, so it reads again what was passed on before.
extract_from() { : > "$tmp/ssh.log"; borg extract --stdout "$1" | perl "$here/skip-bytes.pl" "$2" "$action"; }
is_passing() { grep -qE 'Connection closed by remote host|BrokenPipeError' "$said" && ! is_refused_by_ssh; }
store_read() { stage store with_any_key extract "$1"; }
newest() { listed "$flat@*" | tail -n 1; }
newest_with_key() { newest | sed "s/^/$key_id /"; }
store_find() { with_each_key newest_with_key; }
store_list() { with_each_key listed "$flat*" | sed 's/@.*//; y|+|/|' || { grep -q 'does not exist' "$tmp/store.log" && is_purged; }; }
init() { tolerate 'already exists' borg init --make-parent-dirs --encryption "$@"; }
store_create() {
  { on_marker init none "$base/.holdfast-repository" && init repokey "$streams" && init repokey "$files"; } 2> "$tmp/created" && return
  cat "$tmp/created" >&2
  if grep -q 'path not allowed' "$tmp/created"; then
    echo 'Holdfast creates several repositories below this address. The server must allow that with --restrict-to-path, not --restrict-to-repository.' >&2
  elif grep -qE 'not found|No such file' "$tmp/created" && grep -q 'Is borg working' "$tmp/created"; then
    echo 'If Borg has another name on the server, give it as the remote path (--remote-path).' >&2
  fi
  return 1
}
store_extend() { with_each_key listed none && store_create; }
store_drop() { ! is_purged || return 0; with_each_key listed none && use_key "$name" && destroy "$streams" && destroy "$files"; }
remove_named() { listed '*' | sort -t @ -k 1,1 | join -t @ - "$tmp/names" > "$tmp/removed" && forget "$tmp/removed"; }
store_remove() {
  tr / + | sort -u > "$tmp/names"
  with_each_key remove_named || is_purged
}
# Given a removed machine's host id, Borg takes its locks for those of dead processes here, and leaves all others.
store_release() {
  local entry each id minutes present one
  present=$(cat)
  [ ! -L "$hosts" ] || return 0
  for entry in "$hosts/$name"*; do
    each=${entry##*/}
    id=${each#*=}
    { [ -e "$entry" ] && ! grep -qxF "${each%%=*}" <<< "$present" && [ -n "$(find "$entry" -mmin +5)" ]; } || continue
    # Another machine with this host id removes the locks by itself, and may hold some.
    if [ "$id" != "$host_id" ] && [ "$(find "$hosts" -name "*=$id" | wc -l)" = 1 ]; then
      for one in $key_ids; do
        use_key "$one"
        for each in "$files" "$streams"; do
          is_locked_by "$each" "$id" || continue
          # A machine that was given up may only be cut off from Holdfast, and still write. A backup may stand still for half an hour.
          [ "$each" = "$files" ] && minutes=5 || minutes=60
          [ -z "$(find "$each/data" -mmin -$minutes -print -quit)" ] || continue 3
          host_id=$id lock_wait=0 archives "$each" none || return
          ! is_locked_by "$each" "$id" || continue 3
        done
      done
    fi
    rm -f "$entry"
  done
}
is_locked_by() { grep -qsF "\"$2\"" "$1/lock.roster" || compgen -G "$1/lock.exclusive/$2.*" > /dev/null; }
store_purge() {
  [ -n "$name" ] || rm -rf "$hosts"
  is_purged || with_each_key purge_pair
}
purge_pair() {
  local each
  for each in "$streams" "$files"; do
    if [ -z "$name" ]; then destroy "$each"; else archives "$each" "$flat*" | delete "$each"; fi || return
  done
}
# An append-only server keeps the repository. Its archives are deleted, and the server's owner frees their space.
destroy() {
  tolerate 'does not exist' borg delete --force "$1" 2> "$tmp/destroyed" && return
  grep -q 'append-only mode' "$tmp/destroyed" || { cat "$tmp/destroyed" >&2; return 1; }
  archives "$1" '*' | delete "$1"
}
