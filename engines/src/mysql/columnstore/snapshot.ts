// The programs that take and unpack a backup. scripts/snapshot.sh explains the method.
import { readScript } from '@holdfast/infra/scripts';
import { WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { LAYOUT } from './layout.js';

export const CLIENT_OPTIONS = `${WORKSPACE}/client.cnf`;

export const NOTE_FILES = readScript(import.meta.url, 'scripts/note-files.sh');

/** tar exits with 1 if a file changes or vanishes meanwhile. */
export const STREAM_FILES = `tar -b 256 --sparse --warning=no-file-changed --warning=no-file-removed -cf - -C ${LAYOUT.data} columnstore || [ $? = 1 ]`;

export const COPY_UNDER_LOCK = readScript(import.meta.url, 'scripts/copy-under-lock.sh');

/** The second archive must not be unpacked through a link in the first. */
export const UNPACK = `tar -xf - -C ${WORKSPACE_DATA} || exit
[ -z "$(find ${WORKSPACE_DATA} ! -type f ! -type d -print -quit)" ] || { echo 'The backup holds a link or a device, which a node never has.' >&2; exit 1; }`;

export const INCOMPLETE = 'The backup lacks a file, or has it in another size';

export const MATCH_CONTENTS = readScript(import.meta.url, 'scripts/match-contents.sh');
