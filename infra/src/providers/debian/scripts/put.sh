# shellcheck shell=sh
# put PATH TEXT [MODE]: writes the text and a newline atomically and durably, unless the file has them already.
put() {
  [ ! -f "$1" ] || [ "$(cat "$1")" != "$2" ] || return 0
  mkdir -p "${1%/*}"
  # Unlike the shell, cat says when the disk is full.
  printf '%s\n' "$2" | cat > "$1.$$"
  [ -z "${3:-}" ] || chmod "$3" "$1.$$"
  sync -d "$1.$$"
  mv "$1.$$" "$1"
  sync -d "${1%/*}"
}
