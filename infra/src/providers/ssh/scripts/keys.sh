#!/bin/sh
# Changes the SSH keys of a server, as root. A BLOB is the base64 part of a public key. Files are replaced whole, so a kill or a full disk loses no key.
# sh keys.sh hold SECONDS | look USER BLOB | authorize USER BLOB LINE | revoke USER BLOB... | prepare_host_keys PINNED [ANNOUNCED] | use_host_keys
set -eu
. ../../debian/scripts/root-lock.sh
busy=75

# Keeps other rotations away until standard input ends.
hold() {
  root_lock keys 3 || exit $busy
  echo holdfast-holds
  timeout "$1" cat > /dev/null
}

setting() { printf '%s\n' "$settings" | sed -n "s/^$1 //p"; }

# Prints the existing files in which sshd looks for the user's keys.
key_files() {
  settings=$(sshd -T -C "user=$1,host=localhost,addr=127.0.0.1")
  home=$(getent passwd "$1" | cut -d : -f 6)
  setting authorizedkeysfile | tr ' ' '\n' | sed "s|%h|$home|g; s|%u|$1|g; s|%U|$(id -u "$1")|g; s|%%|%|g; s|^[^/]|$home/&|" | while read -r file; do
    [ ! -f "$file" ] || realpath "$file"
  done
}

has() { awk -v blob="$2" '!/^[ \t]*#/ && index($0, blob) { found = 1 } END { exit !found }' "$1"; }

# rewrite FILE PROGRAM ARGUMENT...: the file keeps its owner and mode.
rewrite() {
  target=$1
  shift
  cp -p "$target" "$target.holdfast"
  "$@" < "$target" > "$target.holdfast"
  sync -d "$target.holdfast"
  mv "$target.holdfast" "$target"
  sync -d "${target%/*}/"
}

# Runs FUNCTION FILE for each of the user's files.
each_file() {
  files=$(key_files "$1")
  while read -r file; do [ -z "$file" ] || "$2" "$file"; done << END
$files
END
}

look() {
  blob=$2
  each_file "$1" look_at
  case $(stat -f -c %T "$(getent passwd "$1" | cut -d : -f 6)") in nfs* | fuse* | ceph | cifs | smb*) echo networked ;; esac
  [ ! -d /etc/holdfastcp ] || echo member
  settings=$(sshd -T)
  [ -z "$(setting hostcertificate; setting hostkeyagent | grep -vx none)" ] || echo certified
}
look_at() {
  if has "$1" "$blob"; then echo listed; fi
  awk -v blob="$blob" '!/^[ \t]*(#|$)/ && !index($0, blob) && $NF != "made-by-holdfast" { print "others"; exit }' "$1"
  case $(stat -f -c %T "$1") in nfs* | fuse* | ceph | cifs | smb*) echo networked ;; esac
}

# Adds LINE after each line with BLOB, with that line's options, such as from="…".
authorize() {
  blob=$2 line=$3
  each_file "$1" authorize_in
}
authorize_in() {
  has "$1" "$blob" || return 0
  # shellcheck disable=SC2016 # A program for awk.
  rewrite "$1" awk -v blob="$blob" -v line="$line" '{ print }
    !/^[ \t]*#/ && (at = index($0, blob)) { options = substr($0, 1, at - 1); sub(/[^ \t]+[ \t]+$/, "", options); print options line }'
}

revoke() {
  user=$1
  shift
  for blob in "$@"; do each_file "$user" revoke_in; done
}
revoke_in() {
  # shellcheck disable=SC2016 # A program for awk.
  if has "$1" "$blob"; then rewrite "$1" awk -v blob="$blob" '/^[ \t]*#/ || !index($0, blob)'; fi
}

# From the private key, since its .pub file may be missing or stale.
describe() { [ ! -f "$1" ] || ssh-keygen -yf "$1" 2> /dev/null | ssh-keygen -lf - 2> /dev/null || :; }
fingerprint() { describe "$1" | cut -d ' ' -f 2; }

# Makes a successor for each host key, and prints the fingerprint of that of PINNED. Keeps those of an interrupted call, if it announced them.
prepare_host_keys() {
  settings=$(sshd -T)
  for key in $(setting hostkey); do
    if [ -n "${2:-}" ] && { [ "$(fingerprint "$key")" = "$2" ] || [ "$(fingerprint "$key.holdfast")" = "$2" ]; }; then
      echo "next=$2"
      return
    fi
  done
  next=
  for key in $(setting hostkey); do
    rm -f "$key.holdfast" "$key.holdfast.pub"
    known=$(describe "$key")
    [ -n "$known" ] || continue
    ssh-keygen -q -t "$(echo "${known##* }" | tr -d '()' | tr '[:upper:]' '[:lower:]')" -b "${known%% *}" -N '' -f "$key.holdfast" < /dev/null
    sync -d "$key.holdfast" "$key.holdfast.pub" "${key%/*}/"
    [ "$(fingerprint "$key")" != "$1" ] || next=$(fingerprint "$key.holdfast")
  done
  [ -n "$next" ] || { echo "No HostKey file of sshd holds the key $1. If it was replaced, restart sshd and accept the new key." >&2; exit 1; }
  echo "next=$next"
}

# sshd ignores a .pub file that does not match. A reload fails where sshd is socket-activated; sessions survive a restart.
use_host_keys() {
  settings=$(sshd -T)
  for key in $(setting hostkey); do
    for suffix in '' .pub; do [ ! -e "$key.holdfast$suffix" ] || mv "$key.holdfast$suffix" "$key$suffix"; done
    sync -d "${key%/*}/"
  done
  sshd -t
  # Without this, systemd refuses the sixth start within ten seconds, and leaves sshd stopped.
  systemctl reset-failed ssh.service
  systemctl try-restart ssh.service
}

"$@"
