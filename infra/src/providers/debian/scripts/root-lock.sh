# shellcheck shell=sh
. ../../../toolchain/private-lock.sh
# root_lock NAME [WAIT-SECONDS]: takes a lock on descriptor 9.
root_lock() {
  private_lock "/run/holdfast-$1.lock"
  exec 9>> "/run/holdfast-$1.lock"
  flock ${2:+-w "$2"} 9
}
