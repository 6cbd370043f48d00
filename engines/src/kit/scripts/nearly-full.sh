# shellcheck shell=sh
# nearly_full FOLDER: whether its disk has less free than the reserve, 15 % or at most 32 GiB.
nearly_full() {
  df -P -k "$1" | {
    read -r _
    read -r _ total _ free _
    enough=$((total * 15 / 100))
    [ "$enough" -le 33554432 ] || enough=33554432
    [ "$free" -lt "$enough" ]
  }
}
