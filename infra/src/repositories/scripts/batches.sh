# shellcheck shell=bash disable=SC2154 # uses the variables of repository.sh, which has set -u
# `push-all` and `pull-all` of repository.sh.
#
# In a bucket, many files share one rclone and its connections. Whatever that has not moved, for any reason, is given to `push` or `pull`,
# which compare existing objects and explain failures. Folders and Borg use only those.

# Fills names and files from pairs of arguments.
read_batch() {
  prefix=$name names=() files=()
  [[ $prefix = */ && $(($# % 2)) = 0 ]] || { echo "Usage: $action FOLDER/ [NAME FILE]..." >&2; exit 1; }
  while [ $# -gt 0 ]; do
    [[ $1 =~ ^$part$ && $((${#prefix} + ${#1})) -le 200 ]] || fail repository-refused 'That is not the name of an object.'
    names+=("$1") files+=("$2")
    shift 2
  done
  # One more than there are cores, since a lane also waits for its pipes.
  lanes=$(($(nproc) + 1))
  ((lanes <= 8)) || lanes=8
}

# in_lanes WIDTH FUNCTION INDEX...: calls the function for each index, roughly in order. After a failure, each lane ends with its present call.
in_lanes() {
  local lane at pids=() indexes=("${@:3}") stop=$tmp/stop.$2
  for ((lane = 0; lane < $1 && lane < ${#indexes[@]}; lane++)); do
    for ((at = lane; at < ${#indexes[@]}; at += $1)); do "$2" "${indexes[at]}" || : > "$stop"; [ ! -e "$stop" ] || break; done &
    pids+=($!)
  done
  for lane in "${pids[@]}"; do wait "$lane" || : > "$stop"; done
  [ ! -e "$stop" ]
}

finished() { : > "$tmp/done.$1"; echo "${names[$1]}"; }
alone() {
  "$BASH" "$0" "${action%-all}" "$prefix${names[$1]}" "${files[$1]}" 2> "$tmp/said.$1" || { echo $? > "$tmp/status.$1"; return 1; }
  finished "$1"
}

# Exits as the first call that has failed.
finish_alone() {
  local at rest=() width=4
  # Borg has one lock for all.
  [ -z "$borg_bin" ] || width=1
  for at in "${!names[@]}"; do [ -e "$tmp/done.$at" ] || rest+=("$at"); done
  in_lanes $width alone "${rest[@]}" && return
  for at in "${rest[@]}"; do [ ! -s "$tmp/status.$at" ] || { cat "$tmp/said.$at" >&2; exit "$(< "$tmp/status.$at")"; }; done
  fail repository-unreachable 'A process of the transfer was killed.'
}

on_names() { printf '%s\n' "${names[@]}" | "${rclone[@]}" "$@" --no-traverse --files-from-raw - --checkers 16 2> /dev/null; }
together=(--no-check-dest --ignore-checksum --transfers 16 --buffer-size 0)

seal() {
  local name=$prefix${names[$1]}
  { compress file --single-thread < "${files[$1]}" | "$age_bin/age" -e -i "$here/key" > "$staged/${names[$1]}"; } 2> /dev/null && [ -e "${files[$1]}" ]
}
upload_group() {
  local at
  # The server checks each request's Content-MD5.
  "${rclone[@]}" copy "${together[@]}" --no-traverse --s3-no-head "$staged" "$place/$prefix" 2> /dev/null || return
  for at; do finished "$at"; done
  rm -r "$staged"
}
# Seals the group while the one before it is uploaded. Nothing is uploaded until the bucket has said which names it lacks.
push_group() {
  local at absent=()
  staged=$tmp/group.$1
  mkdir "$staged" && in_lanes "$lanes" seal "$@" && wait "$pending" || return
  for at; do if [[ $'\n'$(< "$tmp/present") = *$'\n'"${names[at]}"* ]]; then rm "$staged/${names[at]}" || return; else absent+=("$at"); fi; done
  upload_group "${absent[@]}" &
  pending=$!
}
push_together() {
  local at size group=() bytes=0 room sizes
  room=$(($(stat -f -c '%a * %S' "$tmp") / 3))
  size=$(($(sed -n 's/^MemAvailable: *\([0-9]*\).*/\1/p' /proc/meminfo) * 1024 / 8))
  room=$((room < size ? room : size))
  # A container sees its host's memory, but /dev/shm counts against its own limit.
  size=$(cat /sys/fs/cgroup/memory.max 2> /dev/null)
  [[ ! $size =~ ^[0-9]+$ ]] || room=$((room < size / 16 ? room : size / 16))
  # The most bytes that are sealed for one start of rclone. Two such groups are in memory at a time.
  size=$((512 << 20))
  room=$((room < size ? room : size))
  # shellcheck disable=SC2207 # numbers; mapfile would lose the exit code
  sizes=($(stat -Lc %s -- "${files[@]}" 2> /dev/null)) || return
  on_names lsf -R --files-only "$place/$prefix" > "$tmp/present" &
  pending=$!
  for at in "${!names[@]}"; do
    size=${sizes[at]}
    # A large file is streamed.
    ((2 * size <= room)) || continue
    if ((bytes + size > room)); then push_group "${group[@]}" || { group=(); break; }; group=() bytes=0; fi
    group+=("$at") bytes=$((bytes + size))
  done
  [ ${#group[@]} = 0 ] || push_group "${group[@]}"
  wait
  rm -rf "$tmp"/group.*
}

unseal() {
  local name=$prefix${names[$1]} sealed=$staged/${names[$1]}
  { widely "$age_bin/age" -d -i "$here/keys" < "$sealed" | expand file > "$sealed+"; } 2> /dev/null && mv -fT -- "$sealed+" "${files[$1]}" && finished "$1"
}
# Only what decrypts to its last byte counts, so rclone's own result does not matter.
pull_together() {
  staged=$(realpath -- "$(dirname -- "${files[0]}")")/.pulling-$unique
  mkdir "$staged" 2> /dev/null || return
  trap 'rm -rf "$tmp" "$staged"' EXIT
  on_names copy "${together[@]}" --multi-thread-streams 0 "$place/$prefix" "$staged"
  in_lanes "$lanes" unseal "${!names[@]}"
  rm -rf "$staged"
}

move_batch() {
  read_batch "$@"
  [ -z "$rclone_bin" ] || [ $# = 0 ] || { without_io_threads; "${action%-all}_together"; }
  finish_alone
}
