# shellcheck shell=sh
# private_lock PATH: creates a lock file. Whoever can read a file or folder can hold its lock, so no other user may.
private_lock() { (umask 077; : >> "$1"); chmod 600 "$1"; }
