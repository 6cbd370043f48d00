#!/bin/bash
# bash transfer-step.sh STEP [ARGUMENT...]: one command of transfer.pl. The connections and programs come from the environment.
# The dump is never SQL for psql, whose commands the source could forge; psql takes none from `-c` or from COPY's data.
set -eo pipefail
step=$1
shift
case $step in
  definitions)
    "$BIN/pg_dump" -w -Fc -Z0 --section=pre-data --section=post-data --snapshot="$SNAPSHOT" -f definitions -d "$SOURCE" "${@:3}"
    LC_ALL=C perl -i -pe "$WITHOUT_COLUMN_VERSIONS" definitions
    "$BIN/pg_restore" -l definitions | { grep -aEv "$1" || :; } > all.list
    grep -aE "$2" all.list > last.list || :
    grep -aEv "$2" all.list > first.list || : ;;
  restore) exec "$BIN/pg_restore" -w --no-tablespaces -d "$TARGET" "$@" definitions ;;
  sqlAsSuperuser) exec "$BIN/psql" -Xqw -d "$TARGET $SUPERUSER" -c "$1" ;;
  restoreAsSuperuser) exec "$BIN/pg_restore" -w -d "$TARGET $SUPERUSER" -L last.list definitions ;;
  smallTables) "$BIN/pg_dump" -w -Fc -Z0 --section=data --snapshot="$SNAPSHOT" -d "$SOURCE" "$@" | "$BIN/pg_restore" -w --exit-on-error -d "$TARGET" ;;
  analyze) exec "$BIN/psql" -Xqw -d "$TARGET" -c "set client_min_messages = error" -c analyze ;;
  rows)
    begin="begin isolation level repeatable read read only; set transaction snapshot '$SNAPSHOT'"
    # A large output buffer and pipe (1031 is F_SETPIPE_SZ). Otherwise every 4 KiB would wake the processes after it.
    perl -e 'fcntl STDOUT, 1031, 1 << 20; exec @ARGV or exit 127' stdbuf --output=256K \
      "$BIN/psql" -Xqw -v ON_ERROR_STOP=1 -d "$SOURCE" -c "$NO_TIMEOUT" -c "$begin" -c "$1" |
      stdbuf --input=256K "$BIN/psql" -Xqw -v ON_ERROR_STOP=1 -d "$TARGET" -1 -c "$2" -c "$3" ;;
  *) echo "There is no step $step." >&2; exit 2 ;;
esac
