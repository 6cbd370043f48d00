# shellcheck shell=bash disable=SC2154 # uses the variables of repository.sh, which has set -u
# Objects as `zstd | age`. age detects changed and missing bytes. Against swapped objects, the content begins with a hash of cluster,
# name and version, in a skippable frame (RFC 8878, 3.1.2) that zstd ignores.

label() { local hash; hash=$(sha256sum <<< "$cluster $name $1") && printf '\x50\x2a\x4d\x18\x40\0\0\0%.64s' "$hash"; }
# From 1.5.4 on, zstd has threads for I/O, which only cost time when other processes work beside it. Asking takes a process, so only long work does.
zstd=("$age_bin/zstd" -q)
without_io_threads() { ! "${zstd[@]}" --no-asyncio -V < /dev/null &> /dev/null || zstd+=(--no-asyncio); }
# compress VERSION [THREADS-OPTION]
compress() {
  [[ $1 != stream-* ]] || { without_io_threads; zstd=(widely "${zstd[@]}"); }
  label "$1" && "${zstd[@]}" -1 "${2:--T2}"
}
expand() {
  local found wanted
  # A tool that is killed here must not make the object count as damaged.
  found=$(head -c 72 | base64) && wanted=$(label "$1" | base64) || return
  [ "$found" = "$wanted" ] || { echo 'It holds the content of another object.' >&2; return 1; }
  [[ $1 != stream-* ]] || without_io_threads
  "${zstd[@]}" -d
}
store_write() {
  {
    "${@:2}" | stage encode compress "$1" | stage encode "$age_bin/age" -e -i "$here/key" | stage count count 6> "$tmp/stored" && : > "$tmp/complete"
  } | stage store upload "$1"
}
store_read() { stage store download | stage decode widely "$age_bin/age" -d -i "$here/keys" | stage decode expand "$1"; }
