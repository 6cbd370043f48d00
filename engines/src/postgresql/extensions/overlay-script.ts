// The script that gives a node its own copy of the extensions' control files and scripts. No file of PostgreSQL's build is changed.
import type { PostgresqlExtension } from '../spec/extensions.js';
import { afterScript, beforeScript } from './script-guard.js';

const FOLDER = 'extensions';

/** Paths relative to the machine's data directory. */
export const OVERLAY = {
  /** `bash SCRIPT run POSTGRES ARGUMENT…` starts a server that finds the extensions; `refresh POSTGRES` only updates the files. */
  script: `${FOLDER}/overlay.sh`,
  /** What the script was last run for. */
  order: `${FOLDER}/order`,
  config: `${FOLDER}/current/server.conf`,
  /** Lines of a name and a version. */
  versions: `${FOLDER}/current/versions`,
  /** Present if a server finds the extensions only when the script has started it. */
  needsScript: `${FOLDER}/current/needs-script`,
  /** Present once the script has started the node's own server. */
  started: `${FOLDER}/started`,
} as const;

/** Defines `locate BIN`, which sets the folders `bin`, `share` and `lib` of a build: npm's, conda-forge's, Debian's, or Debian's unpacked. */
const LOCATE = String.raw`locate() {
  bin=$(dirname "$(realpath -m "$1/postgres")")
  local pair debian=share/postgresql/$major
  for pair in share/postgresql:lib/postgresql share:lib "../../../$debian:lib" "usr/$debian:usr/lib/postgresql/$major/lib"; do
    IFS=: read -r share lib <<< "$pair"
    [ -d "$bin/../$share/extension" ] || continue
    share=$(realpath "$bin/../$share") lib=$(realpath -m "$bin/../$lib")
    return
  done
  echo "PostgreSQL's folder of extensions was not found near $1." >&2
  return 1
}`;

/** For `bash -c`, with the arguments MAJOR BIN FILE. Prints the path of a library or a control file if the build has it. */
export const FIND_IN_BUILD = `set -eu
major=$1
${LOCATE}
locate "$2"
for file in "$lib/$3" "$share/extension/$3"; do [ ! -e "$file" ] || echo "$file"; done`;

/**
 * `offer NAME` copies the control file, marked as trusted, and wraps the scripts in NAME.before and NAME.after. Scripts that adopt existing
 * objects ("unpackaged") are left out. LOAD searches dynamic_library_path only for a bare name, so `$libdir/` is removed there.
 * `borrow` links the libraries of an add-on that lies outside the build.
 */
const FUNCTIONS = String.raw`offer() {
  local control scripts script real
  control=$(ls "$share/extension/$1.control" "$share/extension/$1"-[0-9].control 2> /dev/null | head -n 1)
  [ -n "$control" ] || { echo "The extension $1 is missing in $share/extension." >&2; return 1; }
  { grep -vE '^ *(trusted|directory)\b' "$control"; printf "\ntrusted = true\ndirectory = '%s'\n" "$here/current/scripts"; } > "$new/share/extension/$1.control"
  echo "$1 $(sed -n "s/^default_version *= *'\(.*\)'.*/\1/p" "$control")" >> "$new/versions"
  scripts=$(find "$share/extension" -maxdepth 1 -name "$1--*.sql" ! -name '*unpackaged*' -printf '%f %l\n')
  while read -r script real; do
    case $real in
      "$1"--*.sql) if [[ $real != *unpackaged* ]]; then ln -s "$real" "$new/scripts/$script"; fi ;;
      *) echo "$script" ;;
    esac
  done <<< "$scripts" > "$new/$1.scripts"
  guard=$new/$1 from=$share/extension to=$new/scripts LC_ALL=C awk '
    function add(file,  line, got) {
      while ((got = (getline line < file)) > 0) { if (line ~ /^LOAD .[$]libdir\//) sub(/[$]libdir\//, "", line); print line > out }
      if (got < 0) { print file " cannot be read." > "/dev/stderr"; exit 1 }
      close(file)
    }
    NF {
      out = ENVIRON["to"] "/" $0
      add(ENVIRON["guard"] ".before"); add(ENVIRON["from"] "/" $0); add(ENVIRON["guard"] ".after")
      if (close(out)) exit 1
    }' "$new/$1.scripts"
}
is_own_build() {
  [[ $share != /usr/share/* ]] && [[ $major -ge 18 || $share = */share/postgresql/$major || -d $bin/../conda-meta ]]
}
borrow() {
  [ "$lib" != "$own_lib" ] || return 0
  find "$lib" -maxdepth 1 -name '*.so*' -exec ln -sf -t "$new/lib" {} +
  [ ! -d "$bin/../usr/lib" ] || find "$(realpath "$bin/../usr/lib")" -maxdepth 3 -name 'lib*.so*' -exec ln -sf -t "$new/libraries" {} +
  for folder in "$bin/../usr/share/proj" "$bin/../share/proj"; do
    if [ -d "$folder" ]; then ln -sfn "$(realpath "$folder")" "$new/proj"; : > "$new/needs-script"; fi
  done
}`;

/**
 * Tells the server where the files are. PostgreSQL 18 and Debian's builds have settings for that. conda-forge's older servers contain their
 * folders' paths, with room for longer ones: the node gets a copy with its own paths, made as conda does at installation.
 */
const CONNECT = String.raw`connect() {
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
  perl -0777 -pe 'BEGIN { ($from, $to) = splice @ARGV, 0, 2 }
    for my $part ("share", "lib") {
      my $room = length($to) - length($from);
      $room = 0 if $room < 0;
      s{\Q$from/$part\E\0{$room}\0}{pack "a" . length($&), "$to/$part"}ge or die "This build of PostgreSQL cannot use extensions from $to.\n";
    }' "$(dirname "$(dirname "$postgres")")" "$here/current" "$own_bin/postgres" > "$new/bin/postgres"
  chmod 700 "$new/bin/postgres"
  : > "$new/needs-script"
}`;

/** The files are made again when this script or a package has changed, and take effect with one rename. A server starts even if that fails. */
const MAIN = String.raw`refresh() {
  exec 9> "$here/lock"
  flock 9
  # A build with an unknown layout still serves without extensions.
  locate "$(dirname "$postgres")" || return $((added > 0))
  own_bin=$bin own_share=$share own_lib=$lib
  stamp=$({ cat "$0"; echo "$here $bin"; stat -c %y "$share/extension" "$lib"; } | cksum | tr ' ' -)
  [ "$(readlink "$here/current")" != "files-$stamp" ] || return 0
  new=$here/files-$stamp
  rm -rf "$new"
  mkdir -p "$new/share/extension" "$new/scripts" "$new/lib" "$new/libraries"
  touch "$new/versions" "$new/server.conf"
  fill
  [ -z "$(ls "$new/share/extension")" ] || connect
  find "$new" -type f -exec sync -d {} +
  ln -sfn "files-$stamp" "$here/next"
  mv -T "$here/next" "$here/current"
  find "$here" -maxdepth 1 -name 'files-*' ! -name "files-$stamp" -exec rm -rf {} +
}
command=$1 postgres=$2
shift 2
if [ "$command" = refresh ]; then refresh; exit; fi
bash "$0" refresh "$postgres" || echo 'holdfast: the files of the extensions could not be updated.' >&2
export LD_LIBRARY_PATH=$here/current/libraries$(printenv LD_LIBRARY_PATH | sed 's/^./:&/')
export PROJ_DATA=$here/current/proj:/usr/share/proj PROJ_LIB=$here/current/proj:/usr/share/proj
[ ! -x "$here/current/bin/postgres" ] || postgres=$here/current/bin/postgres
exec "$postgres" "$@"`;

const quote = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;

const offers = ({ name, creatable, grants }: PostgresqlExtension): string[] =>
  creatable.length === 0
    ? [`echo "${name} $major" >> "$new/versions"`]
    : creatable.flatMap((each, at) => [
        `printf %s ${quote(beforeScript(each))} > "$new/${each}.before"`,
        `printf '\\n;%s' ${quote(afterScript(each, at === 0 ? grants : ''))} > "$new/${each}.after"`,
        `offer ${each}`,
      ]);

/** An extension, and the folder of the programs that it lies beside. */
export interface Located {
  readonly extension: PostgresqlExtension;
  readonly binDirectory: string;
}

/**
 * @param ifInBuild offered only if the build has them. Not with the system's PostgreSQL: the other nodes' systems may lack the package.
 */
export const overlayScript = (major: number, added: readonly Located[], ifInBuild: readonly PostgresqlExtension[]): string =>
  [
    '# Written by Holdfast.',
    'set -eu',
    `major=${major} added=${added.length} here=$(dirname "$0")`,
    ...[LOCATE, FUNCTIONS, CONNECT],
    'fill() {',
    ...ifInBuild.flatMap((each) => [`if [ -e "$share/extension/${each.name}.control" ] && is_own_build; then`, ...offers(each), 'fi']),
    ...added.flatMap(({ extension, binDirectory }) => [`locate ${quote(binDirectory)}`, 'borrow', ...offers(extension)]),
    ':',
    '}',
    MAIN,
    '',
  ].join('\n');
