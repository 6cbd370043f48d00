// ColumnStore changes its files in place, and has no log to make a copy consistent. So all files are streamed while clients write,
// and those that have changed meanwhile are copied again under a lock. Neither the lock's time nor the copy's room grows with unchanged data.
import { MILLISECONDS, WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { LAYOUT } from './layout.js';

/** How long writes may be held. The server itself ends the lock's session after that. */
export const LOCK_SECONDS_MAX = 900;
export const CLIENT_OPTIONS = `${WORKSPACE}/client.cnf`;

/** The files as they were when they were last streamed or copied. */
const COPIED = `${WORKSPACE}/copied`;
/** In the second archive: the folders and files at the backup's moment. */
const CONTENTS = 'contents';

/** Prints a line for each folder, and one with the size, change time and inode of each file. ColumnStore's names have no blanks. */
const FUNCTIONS = `set -eu -o pipefail
umask 077
export LC_ALL=C
list() { (cd "$1" && find columnstore -ignore_readdir_race -type d -printf '%p/\\n' -o -type f -printf '%p %s %C@ %i\\n' | sort); }
sum_sizes() { awk '{ sum += $2 } END { printf "%.0f", sum }'; }`;

/** Notes the files before they are streamed, and prints the bytes of both engines. File times are coarse: after the pause, every write gives another one. */
export const NOTE_FILES = `${FUNCTIONS}
list ${LAYOUT.data} > ${COPIED}
sleep 0.1
echo "$(sum_sizes < ${COPIED}) $(find ${LAYOUT.mariadb} -ignore_readdir_race -type f -printf '- %s\\n' | sum_sizes)"`;

/** tar exits with 1 if a file changes or vanishes meanwhile. */
export const STREAM_FILES = `tar -b 256 --sparse --warning=no-file-changed --warning=no-file-removed -cf - -C ${LAYOUT.data} columnstore || [ $? = 1 ]`;

/** Defines `copy_changes`, and `copy_until_still`: rollbacks and some reads change files even under the lock. */
export const COPY_CHANGES = `${FUNCTIONS}
copy=$PWD/${WORKSPACE_DATA}
mkdir -p "$copy"

copy_changes() {
  list ${LAYOUT.data} > "$copy/${CONTENTS}"
  sleep 0.1
  if comm -13 ${COPIED} "$copy/${CONTENTS}" | sed '/\\/$/d; s/ .*//' |
    (cd ${LAYOUT.data} && xargs -r -d '\\n' cp --reflink=auto --parents --preserve=timestamps -t "$copy"); then
    cp "$copy/${CONTENTS}" ${COPIED}
  # A file may have vanished. Any other failure stays.
  elif list ${LAYOUT.data} | cmp -s - "$copy/${CONTENTS}"; then
    exit 1
  fi
}

copy_until_still() {
  local round
  for ((round = 0; round < 50; round++)); do
    copy_changes
    if list ${LAYOUT.data} | cmp -s - ${COPIED}; then cp ${COPIED} "$copy/${CONTENTS}"; return; fi
  done
  echo "ColumnStore's files kept changing under the lock. Take the backup when no large transaction is being rolled back." >&2
  exit 1
}`;

/**
 * Argument: the folder of the programs. Copies the changes and MariaDB's own tables while writes wait, and prints the time in milliseconds
 * and the bytes of the data. Most changes are copied beforehand. Writes also queue behind a request for the lock, so each request is short.
 */
export const COPY_UNDER_LOCK = `${COPY_CHANGES}
${MILLISECONDS}
programs=$1
trap '' PIPE
# The client exits at the first error.
succeeds() { echo "$1; SELECT 'done';" >&6 2> /dev/null && read -r _ <&5; }

copy_changes
attempts=0
while :; do
  copy_changes
  coproc SESSION { exec "$programs/mariadb" --defaults-file=${CLIENT_OPTIONS} --batch --skip-column-names --unbuffered --skip-reconnect; }
  exec 5<&"\${SESSION[0]}" 6>&"\${SESSION[1]}"
  succeeds 'SET lock_wait_timeout = 10, max_statement_time = 0, wait_timeout = ${LOCK_SECONDS_MAX}'
  if succeeds 'FLUSH TABLES WITH READ LOCK'; then break; fi
  ((++attempts < 120)) || { echo 'Statements that write have kept the backup from its lock for an hour. Take it between loads.' >&2; exit 1; }
  sleep 20
done

at=$(milliseconds)
copy_until_still
rm -rf ${WORKSPACE_DATA}/mariadb
# It connects again after it has changed its directory.
"$programs/mariadb-backup" --defaults-file=${CLIENT_OPTIONS} --socket=/proc/$$/cwd/${LAYOUT.socket} \\
  --backup --no-lock --target-dir="$PWD/${WORKSPACE_DATA}/mariadb"
if ! succeeds 'UNLOCK TABLES'; then
  echo 'The lock ended before the copy: the server has restarted, or the copy took over ${LOCK_SECONDS_MAX / 60} minutes. Take the backup when less is written.' >&2
  exit 1
fi
"$programs/mariadb-backup" --no-defaults --prepare --target-dir="$PWD/${WORKSPACE_DATA}/mariadb"
echo "$at $(($(sum_sizes < ${COPIED}) + $(du -s -B1 ${WORKSPACE_DATA}/mariadb | cut -f 1)))"`;

/** The second archive must not be unpacked through a link in the first. */
export const UNPACK = `tar -xf - -C ${WORKSPACE_DATA} || exit
[ -z "$(find ${WORKSPACE_DATA} ! -type f ! -type d -print -quit)" ] || { echo 'The backup holds a link or a device, which a node never has.' >&2; exit 1; }`;

export const INCOMPLETE = 'The backup lacks a file, or has it in another size';

/** After both archives were unpacked, the second over the first: removes what was deleted between them, and checks the rest. */
export const MATCH_CONTENTS = `${FUNCTIONS}
cd ${WORKSPACE_DATA}
names() { cut -d ' ' -f 1 | sort; }
comm -23 <(list . | names) <(names < ${CONTENTS}) | xargs -r -d '\\n' rm -rf --
grep -xE 'columnstore/([[:alnum:]][^/]*/)*' ${CONTENTS} | xargs -d '\\n' mkdir -p --
sizes() { cut -d ' ' -f 1,2 | sort; }
lacking=$(comm -13 <(list . | sizes) <(sizes < ${CONTENTS}) | sed -n '1,10s/^/${INCOMPLETE}: /p')
[ -z "$lacking" ] || { echo "$lacking" >&2; exit 1; }`;
