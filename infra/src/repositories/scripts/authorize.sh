#!/bin/sh
# Changes which keys the nodes of one cluster have on a repository's server. All other lines of authorized_keys stay.
# Usage: authorize.sh add|only|none REPOSITORY-ID LINE GATE. LINE ends with `holdfast-nodes-REPOSITORY-ID`; GATE is the text of gate.sh, or empty.
# The server reads this from a connection, so nothing runs before the last line has arrived.
authorize() {
  set -eu
  export LC_ALL=C
  umask 077
  mode=$1 tag=" holdfast-nodes-$2\$" line=$3 gate=$HOME/.ssh/holdfast/$2
  mkdir -p "$HOME/.ssh/holdfast"
  exec 9> "$HOME/.ssh/holdfast/.lock"
  flock -w 60 9
  if [ "$mode" = none ]; then rm -f "$gate"
  elif [ -n "$4" ] && ! printf %s "$4" | cmp -s - "$gate"; then
    printf %s "$4" > "$gate.new"
    sync -d "$gate.new"
    mv -fT "$gate.new" "$gate"
  fi

  keys=$(realpath "$HOME/.ssh/authorized_keys")
  : >> "$keys"
  present=$(grep -a -- "$tag" "$keys") || [ $? = 1 ]
  case $mode in
    add) if grep -qxF -- "$line" "$keys"; then return; fi; grep -a '' "$keys" > "$keys.holdfast" || [ $? = 1 ] ;;
    *) [ "$present" != "$line" ] || return 0; grep -av -- "$tag" "$keys" > "$keys.holdfast" || [ $? = 1 ] ;;
  esac
  [ -z "$line" ] || printf '%s\n' "$line" >> "$keys.holdfast"
  sync -d "$keys.holdfast"
  mv -fT "$keys.holdfast" "$keys"
}
authorize "$@" < /dev/null
echo authorized
