#!/bin/bash
# bash restore.sh PG_RESTORE [OPTION...] DUMP. Holdfast revokes a function whose signature has changed in version 17, and restoring
# that would fail. So it is left out, and `finish` revokes it again.
set -eo pipefail
[ -f "${!#}" ] || exec "$@"
"$1" --list --verbose --create "${!#}" | sed -E '/^[0-9]+; 0 0 ACL pg_catalog FUNCTION "?pg_logical_emit_message/d' > "${!#}.list"
exec "$1" --use-list "${!#}.list" "${@:2}"
