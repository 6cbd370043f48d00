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

# control_of NAME SHARE...: prints the first control file of that extension. Debian puts a number into the names of some, and links them at installation.
control_of() {
  local folder file
  for folder in "${@:2}"; do
    for file in "$folder/extension/$1.control" "$folder/extension/$1"-[0-9].control; do
      if [ -e "$file" ]; then echo "$file"; return; fi
    done
  done
  return 1
}

# setting_of KEY CONTROL-FILE: prints its last value, without quotes and comment.
setting_of() { sed -nE "s/^ *$1 *=? *('([^']*)'|([^ #']+)).*/\2\3/p" "$2" | tail -n 1; }
