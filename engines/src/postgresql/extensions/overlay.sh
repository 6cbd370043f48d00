#!/bin/bash
# Written by Holdfast. Gives a node its own copy of the extensions' control files and scripts. No file of PostgreSQL's build is changed.
# bash overlay.sh WRAP_SCRIPTS RELOCATE MAJOR ADDED COUNT WORD... run|refresh POSTGRES [ARGUMENT...]
# The first two are the texts of those programs. ADDED is the number of the cluster's extensions, and COUNT that of the words, which are for `fill`.
set -eu
wrap_scripts=$1 relocate=$2 major=$3 added=$4 extensions=("${@:6:$5}") here=$(dirname "$0")
shift $((5 + $5))
. ./locate.sh

# offer NAME: copies the control files, marked as trusted, and wraps the scripts in NAME.before and NAME.after.
# Scripts that adopt existing objects ("unpackaged") are left out.
offer() {
  local control folder scripts script real
  control=$(control_of "$1" "$share" "$own_share") || { echo "The extension $1 is missing in $share/extension." >&2; return 1; }
  { grep -vE '^ *(trusted|directory)\b' "$control"; printf "\ntrusted = true\ndirectory = '%s'\n" "$here/current/scripts"; } > "$new/share/extension/$1.control"
  echo "$1 $(setting_of default_version "$control")" >> "$new/creatable"
  # Such a script runs with its caller's rights.
  [[ ! $(setting_of superuser "$control") =~ ^(false|off|no)$ ]] || truncate -s 0 "$new/$1.before" "$new/$1.after"
  folder=$(setting_of directory "$control")
  folder=${control%/extension/*}/${folder:-extension}
  for script in "$folder/$1"--*.control; do [ ! -e "$script" ] || sed '/^ *trusted\b/d' "$script" > "$new/scripts/${script##*/}"; done
  scripts=$(find "$folder/" -maxdepth 1 -name "$1--*.sql" ! -name '*unpackaged*' -printf '%f %l\n')
  while read -r script real; do
    case $real in
      "$1"--*.sql) if [[ $real != *unpackaged* ]]; then ln -sf "$real" "$new/scripts/$script"; fi ;;
      *) echo "$script" ;;
    esac
  done <<< "$scripts" > "$new/$1.scripts"
  guard=$new/$1 from=$folder to=$new/scripts LC_ALL=C awk "$wrap_scripts" "$new/$1.scripts"
}
is_own_build() {
  [[ $share != /usr/share/* ]] && [[ $major -ge 18 || $share = */share/postgresql/$major || -d $bin/../conda-meta ]]
}
# Links the libraries of an add-on that lies outside the build. Its folder may also have those of another minor version of the server.
borrow() {
  [ "$lib" != "$own_lib" ] || return 0
  for file in "$lib"/*.so*; do [ ! -e "$file" ] || [ -e "$own_lib/${file##*/}" ] || ln -sf -t "$new/lib" "$file"; done
  [ ! -d "$bin/../usr/lib" ] || find "$(realpath "$bin/../usr/lib")" -maxdepth 3 -name 'lib*.so*' -exec ln -sf -t "$new/libraries" {} +
  for folder in "$bin/../usr/share/proj" "$bin/../share/proj"; do
    if [ -d "$folder" ]; then ln -sfn "$(realpath "$folder")" "$new/proj"; : > "$new/needs-script"; fi
  done
}

# For each extension: BIN NAME COUNT, and COUNT times CREATABLE BEFORE AFTER. With an empty BIN, it is offered only if the build has it.
fill() {
  while (($# > 0)); do
    local beside=$1 name=$2 count=$3 first=${4:-}
    shift 3
    if [ -n "$beside" ]; then
      locate "$beside" "$major"
      borrow
    elif [ ! -e "$share/extension/$name.control" ] || ! is_own_build; then
      shift $((3 * count))
      continue
    fi
    ((count > 0)) || first=
    for ((; count > 0; count--)); do
      printf %s "$2" > "$new/$1.before"
      printf '\n;%s' "$3" > "$new/$1.after"
      offer "$1"
      shift 3
    done
    echo "$name $(awk -v name="$first" -v version="$major" '$1 == name { version = $2 } END { print version }' "$new/creatable")" >> "$new/versions"
  done
}

# Tells the server where the files are. PostgreSQL 18 and Debian's builds have settings for that. conda-forge's older servers contain their
# folders' paths, with room for longer ones: the node gets a copy with its own paths, made as conda does at installation.
connect() {
  echo "dynamic_library_path = '\$libdir:$here/current/lib'" > "$new/server.conf"
  if [ "$major" -ge 18 ]; then
    echo "extension_control_path = '$here/current/share:\$system'" >> "$new/server.conf"
  elif [[ $own_share = */share/postgresql/$major ]]; then
    # The server puts this before its own folders, and before the one that a control file names.
    echo "extension_destdir = '$here/tree'" >> "$new/server.conf"
    mkdir -p "$(dirname "$here/tree$own_share")" "$(dirname "$here/tree$own_lib")" "$here/tree$here"
    ln -sfn "$here/current/share" "$here/tree$own_share"
    ln -sfn "$here/current/lib" "$here/tree$own_lib"
    ln -sfn "$here/current" "$here/tree$here/current"
  else
    relocate
  fi
}
relocate() {
  mv "$new/share/extension" "$new/own"
  mkdir "$new/share/extension" "$new/bin"
  find "$own_share" -mindepth 1 -maxdepth 1 ! -name extension -exec ln -s -t "$new/share" {} +
  find "$own_share/extension" -mindepth 1 -maxdepth 1 -exec ln -s -t "$new/share/extension" {} +
  find "$own_lib" -mindepth 1 -maxdepth 1 -exec ln -sfn -t "$new/lib" {} +
  find "$new/own" -type f -exec mv -f -t "$new/share/extension" {} +
  perl -0777 -pe "$relocate" "$(dirname "$(dirname "$postgres")")" "$here/current" "$own_bin/postgres" > "$new/bin/postgres"
  chmod 700 "$new/bin/postgres"
  : > "$new/needs-script"
}

# The files are made again when this script or a package has changed, and take effect with one rename. A server starts even if that fails.
refresh() {
  exec 9> "$here/lock"
  flock 9
  # A build with an unknown layout still serves without extensions.
  locate "$(dirname "$postgres")" "$major" || return $((added > 0))
  own_bin=$bin own_share=$share own_lib=$lib
  stamp=$({ cat "$0"; echo "$here $bin"; stat -c %y "$share/extension" "$lib"; } | cksum | tr ' ' -)
  [ "$(readlink "$here/current")" != "files-$stamp" ] || return 0
  new=$here/files-$stamp
  rm -rf "$new"
  mkdir -p "$new/share/extension" "$new/scripts" "$new/lib" "$new/libraries"
  touch "$new/versions" "$new/creatable" "$new/server.conf"
  fill "${extensions[@]}"
  [ -z "$(find "$new/share/extension" "$new/lib" -mindepth 1)" ] || connect
  find "$new" -type f -exec sync -d {} +
  ln -sfn "files-$stamp" "$here/next"
  mv -T "$here/next" "$here/current"
  find "$here" -maxdepth 1 -name 'files-*' ! -name "files-$stamp" -exec rm -rf {} +
}
command=$1 postgres=$2
shift 2
if [ "$command" = refresh ]; then refresh; exit; fi
bash "$0" refresh "$postgres" || echo 'holdfast: the files of the extensions could not be updated.' >&2
export LD_LIBRARY_PATH=$here/current/libraries${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}
export PROJ_DATA=$here/current/proj:/usr/share/proj PROJ_LIB=$here/current/proj:/usr/share/proj
[ ! -x "$here/current/bin/postgres" ] || postgres=$here/current/bin/postgres
exec "$postgres" "$@"
