# shellcheck shell=bash disable=SC2154 # uses the variables of repository.sh, which has set -u
# The store of repository.sh for a confined node and a folder over SSH. The server runs gate.sh instead of a shell.
. ./sealed.sh
. ./resuming.sh

ask() { { (cd "$here" && exec "$ssh_bin/ssh" -F ssh_config repository "$1" "$name" "${2:-}") 2>&1 >&7 | tail -c 4000 >&2; } 7>&1; }

upload() {
  ask receive "$unique" || return
  [ -e "$tmp/complete" ] || { ask discard "$unique" < /dev/null; return 1; }
  ask publish "$unique" < /dev/null
}
download() { resuming download_from < /dev/null; }
download_from() { ask read $(($1 + 1)); }
is_passing() { [ "$1" = 255 ] && ! is_refused_by_ssh; }
store_find() { ask find < /dev/null | at_most 1000; }
store_list() { ask list < /dev/null; }
