import type { RepositoryKind } from '@holdfast/domain';
import { RESUME_SCRIPT } from './resume-script.js';

/** A file beside the clusters' folders. Distinguishes a purged repository from an empty mount point. */
export const MARKER = '.holdfast-repository';

/** How the names of Holdfast's objects begin. Whatever else lies in a cluster's folder is somebody else's, and is never purged. */
export const OWN_PREFIXES = ['base/', 'log/', 'check-'];

/**
 * Objects as `zstd | age`. age detects changed and missing bytes. Against swapped objects, the content begins with a hash of cluster,
 * name and version, in a skippable frame (RFC 8878, 3.1.2) that zstd ignores.
 */
const SEALED = `
label() { local hash; hash=$(sha256sum <<< "$cluster $name $1") && printf '\\x50\\x2a\\x4d\\x18\\x40\\0\\0\\0%.64s' "$hash"; }
# From 1.5.4 on, zstd has threads for I/O, which only cost time when other processes work beside it. Asking takes a process, so only long work does.
zstd=("$age_bin/zstd" -q)
without_io_threads() { ! "\${zstd[@]}" --no-asyncio -V < /dev/null &> /dev/null || zstd+=(--no-asyncio); }
# compress VERSION [THREADS-OPTION]
compress() {
  [[ $1 != stream-* ]] || { without_io_threads; zstd=(widely "\${zstd[@]}"); }
  label "$1" && "\${zstd[@]}" -1 "\${2:--T2}"
}
expand() {
  local found wanted
  # A tool that is killed here must not make the object count as damaged.
  found=$(head -c 72 | base64) && wanted=$(label "$1" | base64) || return
  [ "$found" = "$wanted" ] || { echo 'It holds the content of another object.' >&2; return 1; }
  [[ $1 != stream-* ]] || without_io_threads
  "\${zstd[@]}" -d
}
store_write() {
  {
    "\${@:2}" | stage encode compress "$1" | stage encode "$age_bin/age" -e -i "$here/key" | stage count count 6> "$tmp/stored" && : > "$tmp/complete"
  } | stage store upload "$1"
}
store_read() { stage store download | stage decode widely "$age_bin/age" -d -i "$here/key" | stage decode expand "$1"; }
`;

const FOLDER = `${SEALED}${RESUME_SCRIPT}
# Runs a script of sh where the folder is.
there() {
  local script="export LC_ALL=C; umask 077; base=\${base@Q} cluster=$cluster name=$name flat=\${name//\\//+} unique=$unique; $1"
  if [ -z "$ssh_bin" ]; then "$BASH" -c "$script"; return; fi
  { (cd "$here" && exec "$ssh_bin/ssh" -F ssh_config repository "sh -c '\${script//\\'/\\'\\\\\\'\\'}'") 2>&1 >&7 | tail -c 4000 >&2; } 7>&1
}
inside() { there "\${2:-}"'ls -d "$base/$cluster" 2>&1 | grep -q "No such file" && { echo "The folder $base/$cluster does not exist." >&2; exit 1; }; cd "$base/$cluster" || exit; '"$1"; }
unless_purged() { inside "$1" '[ ! -e "$base/$cluster" ] && [ -e "$base/${MARKER}" ] && exit; '; }

upload() {
  local file='.unfinished/$flat@$unique' publish='mv -fT' stale='-mtime +0'
  case $1 in file) publish='ln -T' ;; stream-*) stale='-name "$flat@*"' ;; esac
  inside "mkdir -p .unfinished && { find .unfinished -type f $stale -delete 2> /dev/null; cat > $file && sync -d $file; } || { rm -f $file; exit 1; }" || return
  [ -e "$tmp/complete" ] || { inside "rm -f $file"; return 1; }
  inside 'folder=$(dirname $name); mkdir -p $folder && '"$publish $file"' $name && sync -d $folder $(dirname $folder) .; status=$?; '"rm -f $file"'; exit $status'
}
download() { if [ -z "$ssh_bin" ]; then inside 'cat $name'; else resuming download_from; fi < /dev/null; }
download_from() { inside "tail -c +$(($1 + 1)) "'$name'; }
is_passing() { [ "$1" = 255 ] && ! is_refused_by_ssh; }
store_find() { inside 'found=$(ls -d $name 2>&1) && echo $name || case $found in *"No such file"*) ;; *) echo "$found" >&2; exit 1 ;; esac' < /dev/null | at_most 1000; }
# Drops the names that match the pattern before they cross the network. The server's sh may have no pipefail.
store_list() {
  local names='find . -ignore_readdir_race -name ".?*" -prune -o -type f -path "./$name*" -printf "%P\\n" || echo failed >&3'
  local wanted="grep -avE '\${1:-^/}' >&4; [ \\$? -le 1 ] || echo failed >&3"
  unless_purged "exec 4>&1; [ -z \\"\\$({ { $names; } | { $wanted; }; } 3>&1)\\" ]" < /dev/null
}
store_create() { there 'mkdir -p "$base/${MARKER}" "$base/$cluster"'; }
store_abort() { unless_purged 'rm -f .unfinished/$flat*'; }
store_remove() { unless_purged 'xargs -r rm -f --'; }
store_purge() {
  if [ -n "$name" ]; then unless_purged 'rm -rf ./$name* .unfinished/$flat* && case $name in */) rm -rf ./$name ;; esac'
  else unless_purged 'rm -rf .unfinished base log check-* && if [ -w "$base" ]; then mkdir -p "$base/${MARKER}" && rmdir --ignore-fail-on-non-empty "$base/$cluster"; fi'; fi
}
`;

const OUTDATED_RCLONE = 'The rclone of this machine is older than 1.68. Install a newer one; see docs/how-to/set-up-a-repository.md.';

/** The control plane lists and removes through the SDK: see bucket.ts. */
const S3 = `${SEALED}${RESUME_SCRIPT}
# Without the caller's environment, whose AWS_… and RCLONE_… variables would override the configuration.
# Not with --quiet: newer versions report the reason of a failure as a notice.
read -r -a role <<< "\${role_environment:-AWS_EC2_METADATA_DISABLED=true}"
rclone=(env -i "PATH=$PATH" "HOME=$here" "HOLDFAST_TRANSFER=$transfer" "AWS_CONFIG_FILE=$here/aws.conf" "\${role[@]}")
rclone+=("$rclone_bin/rclone" --config "$here/rclone.conf" --retries 1 --contimeout 10s --timeout 60s --use-server-modtime)
case $action in put | get) rclone+=(--low-level-retries 6) ;; *) rclone+=(--low-level-retries 2) ;; esac
place=repository:$base/$cluster

is_outdated() { [[ $("\${rclone[@]}" version) =~ ^rclone\\ v1\\.([0-9]+) ]] && [ "\${BASH_REMATCH[1]}" -lt 68 ]; }
if [[ -n \${role_environment:-} && $rclone_bin != */rclone-*/bin ]] && is_outdated; then
  echo 'repository-refused: This login needs a role. ${OUTDATED_RCLONE}' >&2
  exit 1
fi

# rclone completes the object when its input ends. After a failure it is therefore stopped while the input is still open.
upload() {
  # A log segment takes one request. A stream always goes in parts, which have their own checksums.
  local said=$tmp/upload.$BASHPID way=(--streaming-upload-cutoff 17M) relay=(cat) status
  # Unlike cat, pv moves the bytes without copying them. The parts are rclone's only buffer.
  [[ $1 != stream-* ]] || way=(--streaming-upload-cutoff 0 --ignore-checksum --buffer-size 0) relay=(widely "$age_bin/pv" -q)
  exec 7> >(exec setpriv --pdeathsig KILL "\${rclone[@]}" rcat --size-only "\${way[@]}" --s3-chunk-size "\${HOLDFAST_PART_MIB:-16}M" \\
    --s3-upload-concurrency 3 "$place/$name" 2> "$said")
  local pid=$!
  if "\${relay[@]}" >&7 && [ -e "$tmp/complete" ]; then exec 7>&-; wait $pid; status=$?; else kill $pid 2> /dev/null; wait $pid; status=1; fi
  if [ $status != 0 ] && [ -s "$said" ] && is_outdated; then
    if is_stored_despite "$said" "$1"; then status=0; else echo '${OUTDATED_RCLONE}' >> "$said"; fi
  fi
  [ $status = 0 ] || grep -v 'Streaming uploads using chunk size' "$said" >&2
  rm -f "$said"
  return $status
}
# After an upload in parts, rclone 1.60 asks for the object by its version id, which a policy or the service may refuse.
is_stored_despite() {
  local bytes=$(tail -n 1 "$tmp/stored")
  [ -e "$tmp/complete" ] && [[ $2 = stream-* || $bytes -gt $((17 << 20)) ]] && grep -qE 'Failed to rcat.*: (Forbidden|NotImplemented)' "$1" &&
    ! grep -q multipart "$1" && [ "$(on_object lsf -R --files-only --format s)" = "$bytes" ]
}
# Given a path, rclone takes an object that it fails to look up for an empty folder. Given a list of names, it reports the failure.
on_object() { "\${rclone[@]}" "$@" --no-traverse --files-from-raw - "$place/" <<< "$name"; }
require_bucket() { "\${rclone[@]}" lsf "$place/.none/"; }
download() { resuming download_from && { [ $resumed_bytes -gt 0 ] || require_bucket; }; }
# rclone alone gives up after a few broken connections. InvalidRange: it broke after the last byte.
download_from() { on_object cat --offset "$1" || grep -q InvalidRange "$said"; }
is_passing() { ! grep -qE 'Forbidden|AccessDenied|InvalidAccessKeyId|SignatureDoesNotMatch|NoSuchBucket|directory not found' "$said"; }
store_find() { local found; found=$(on_object lsf -R --files-only) && if [ -n "$found" ]; then echo "$found"; else require_bucket; fi; }
store_list() { local folder=\${name%"\${name##*/}"}; "\${rclone[@]}" lsf -R --files-only "$place/$folder" | sed "s|^|$folder|"; }
`;

const BORG_NEEDS_PATH =
  'Holdfast creates several repositories below this address. The server must allow that with --restrict-to-path, not --restrict-to-repository.';
const BORG_NEEDS_PROGRAM = 'If Borg has another name on the server, give it as the remote path (--remote-path).';

/**
 * A writer locks a whole Borg repository, so each cluster has two. `streams` holds what `put` stores. `files` is only locked for moments:
 * it holds logs, texts, and an empty archive for each finished stream. Archives are called NAME@VERSION, with `+` for `/`.
 */
const BORG = `${RESUME_SCRIPT}
flat=\${name//\\//+} files=$base/$cluster/files streams=$base/$cluster/streams hosts=$base/$cluster/hosts
case $action in put | get) lock_wait=1500 ;; *) lock_wait=90 ;; esac
# Borg removes the locks of dead processes that have its own host id. Only processes that can see each other may share one.
host_id=$HOSTNAME@$(cat /etc/machine-id 2> /dev/null)$(stat -Lc %i /proc/self/ns/pid)
# In a shared folder, hosts/MACHINE=HOST-ID tells whose a lock is. A repository that is full or read-only must still be readable.
[ "$machine" = control-plane ] || [ ! -d "$files" ] || { mkdir -p "$hosts" && touch "$hosts/$machine=$host_id"; } 2> /dev/null
# After a power cut, another program may have the pid of a lock's holder. Only that holder's entry is removed, as Borg would do it.
drop_stale_locks() {
  local entry pid words
  for entry in {"$files","$streams","$BORG_BASE_DIR"/.cache/borg/*}/lock.exclusive/"$host_id".*; do
    pid=\${entry##*.}
    [ -e "$entry" ] && words=$(tr '\\0' ' ' < "/proc/\${pid%-*}/cmdline") && [[ $words != *borg* ]] && rm "$entry" && rmdir "\${entry%/*}"
  done 2> /dev/null
}
borg() (
  cd "$here" || exit
  # ssh logs to a file, because Borg may notice the closed connection before it has read the reason.
  export BORG_PASSCOMMAND='cat key' BORG_BASE_DIR=\${cache:-$here/cache} BORG_RSH="\${ssh_bin@Q}/ssh -F ssh_config -E \${tmp@Q}/ssh.log" BORG_HOST_ID=$host_id
  export BORG_RELOCATED_REPO_ACCESS_IS_OK=no BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=\${unencrypted:-no} BORG_DELETE_I_KNOW_WHAT_I_AM_DOING=YES
  export BORG_REMOTE_PATH=\${remote_path:-borg}
  drop_stale_locks
  # Borg tries a lock only 20 times however long it waits, so many short waits get it sooner than a long one.
  SECONDS=0
  until { said=$("$borg_bin/borg" --lock-wait 10 "$@" 2>&1 >&7 | tail -c 20000); } 7>&1; do
    [[ $said = *'acquire the lock'*'(timeout)'* && $SECONDS -lt $lock_wait ]] || { echo "$said" >&2; tail -c 1000 "$tmp/ssh.log" >&2 2> /dev/null; exit 1; }
  done
)
# tolerate TEXT COMMAND...: a failure with this text counts as success.
tolerate() { "\${@:2}" 2> "$tmp/tolerated" || grep -q "$1" "$tmp/tolerated" || { cat "$tmp/tolerated" >&2; return 1; }; }
archives() { borg list --short --glob-archives "$2" "$1" < /dev/null; }
# Deletes the archives that are named on standard input. Compacting also drops what a killed writer has left.
delete() {
  local batch
  while mapfile -t -n 2000 batch && [ \${#batch[@]} -gt 0 ]; do borg delete "$1" "\${batch[@]}" < /dev/null || return; done
  borg compact "$1"
}
# The marker is not encrypted. If Borg remembered it, a server could offer it in place of the other two, and would be sent plaintext.
on_marker() { cache=$tmp/marker unencrypted=yes "$@"; }
is_purged() { ! archives "$files" none 2> "$tmp/purged" && grep -q 'does not exist' "$tmp/purged" && on_marker archives "$base/${MARKER}" none 2> /dev/null; }

create() {
  borg create --json --compression zstd,1 --files-cache disabled --checkpoint-interval 99999999 --content-from-command "$1" -- \\
    sh -c ': > "$0/locked" && cat && test -e "$0/complete"' "$tmp" | sed -n 's/.*"compressed_size": \\([0-9]*\\).*/\\1/p' > "$tmp/stored"
}
store_write() {
  local archive=$flat@$1 target=$files
  case $1 in stream-*) target=$streams ;; text) archive+=-$unique ;; esac
  [ "$1" = file ] || stage store archives "$files" "$flat@*" > "$tmp/earlier" || return
  {
    # The producer holds resources of the database, so it starts only when Borg has the lock.
    until [ -e "$tmp/locked" ]; do [ -d "$tmp" ] && [ ! -e "$tmp/failed" ] || exit 1; sleep 0.1; done
    "\${@:2}" && : > "$tmp/complete"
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
  case $1 in stream-*) archive=$streams::$flat@$1 ;; text) archive=$(store_find) || return; archive=$files::\${archive:-$flat} ;; esac
  # Borg authenticates chunks, not what is put together from two calls. A text may be replaced between them.
  if [ -z "$ssh_bin" ] || [ "$1" = text ]; then borg extract --stdout "$archive"; else resuming extract_from "$archive"; fi < /dev/null
}
# Borg cannot begin in the middle of a file, so it reads again what was passed on before.
extract_from() { : > "$tmp/ssh.log"; borg extract --stdout "$1" | skip_bytes "$2"; }
is_passing() { grep -qE 'Connection closed by remote host|BrokenPipeError' "$said" && ! is_refused_by_ssh; }
store_read() { stage store extract "$1"; }
store_find() { archives "$files" "$flat@*" | tail -n 1; }
store_list() { archives "$files" "$flat*" | sed 's/@.*//; y|+|/|' || { grep -q 'does not exist' "$tmp/store.log" && is_purged; }; }
init() { tolerate 'already exists' borg init --make-parent-dirs --encryption "$@"; }
store_create() {
  { on_marker init none "$base/${MARKER}" && init repokey "$streams" && init repokey "$files"; } 2> "$tmp/created" && return
  cat "$tmp/created" >&2
  if grep -q 'path not allowed' "$tmp/created"; then echo '${BORG_NEEDS_PATH}' >&2
  elif grep -qE 'not found|No such file' "$tmp/created" && grep -q 'Is borg working' "$tmp/created"; then echo '${BORG_NEEDS_PROGRAM}' >&2; fi
  return 1
}
store_remove() {
  tr / + | sort -u > "$tmp/names"
  archives "$files" '*' | sort -t @ -k 1,1 | join -t @ - "$tmp/names" > "$tmp/removed" || { is_purged; return; }
  forget "$tmp/removed"
}
# Given a removed machine's host id, Borg takes its locks for those of dead processes here, and leaves all others.
store_release() {
  local entry each id minutes present=$(cat)
  [ ! -L "$hosts" ] || return 0
  for entry in "$hosts/$name"*; do
    each=\${entry##*/}
    id=\${each#*=}
    [ -e "$entry" ] && ! grep -qxF "\${each%%=*}" <<< "$present" && [ -n "$(find "$entry" -mmin +5)" ] || continue
    # Another machine with this host id removes the locks by itself, and may hold some.
    if [ "$id" != "$host_id" ] && [ "$(find "$hosts" -name "*=$id" | wc -l)" = 1 ]; then
      for each in "$files" "$streams"; do
        is_locked_by "$each" "$id" || continue
        # A machine that was given up may only be cut off from Holdfast, and still write. A backup may stand still for half an hour.
        [ "$each" = "$files" ] && minutes=5 || minutes=60
        [ -z "$(find "$each/data" -mmin -$minutes -print -quit)" ] || continue 2
        host_id=$id lock_wait=0 archives "$each" none || return
        ! is_locked_by "$each" "$id" || continue 2
      done
    fi
    rm -f "$entry"
  done
}
is_locked_by() { grep -qsF "\\"$2\\"" "$1/lock.roster" || compgen -G "$1/lock.exclusive/$2.*" > /dev/null; }
store_purge() {
  local each
  [ -n "$name" ] || rm -rf "$hosts"
  ! is_purged || return 0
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
`;

/**
 * Functions of the program that differ by kind. They work on `$name`; a version is `file`, `text` or `stream-ID`.
 * - `store_write VERSION COMMAND…` stores the command's output, and `store_read VERSION` prints it.
 * - `store_find` prints a line if the object exists. `store_list [PATTERN]` prints at least the names with the prefix that do not match.
 * - `store_create`, `store_remove` (names on standard input) and `store_purge`, a folder's `store_abort` and Borg's `store_release`, are for the control plane.
 */
export const STORE_SCRIPTS: Readonly<Record<RepositoryKind, string>> = { local: FOLDER, s3: S3, borg: BORG };
