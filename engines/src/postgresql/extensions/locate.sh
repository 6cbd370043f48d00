# shellcheck shell=bash
# locate BIN MAJOR: sets the folders `bin`, `share` and `lib` of a build: npm's, conda-forge's, Debian's, or Debian's unpacked.
locate() {
  bin=$(dirname "$(realpath -m "$1/postgres")")
  local pair debian=share/postgresql/$2
  for pair in share/postgresql:lib/postgresql share:lib "../../../$debian:lib" "usr/$debian:usr/lib/postgresql/$2/lib"; do
    IFS=: read -r share lib <<< "$pair"
    [ -d "$bin/../$share/extension" ] || continue
    share=$(realpath "$bin/../$share") lib=$(realpath -m "$bin/../$lib")
    return
  done
  echo "PostgreSQL's folder of extensions was not found near $1." >&2
  return 1
}
