#!/bin/bash
# bash wrap-programs.sh FOLDER BIN. pg_upgrade starts servers with pg_ctl, which here starts them with the node's extensions.
# Their cache is small, since the check runs beside the node's server.
set -e
cd "$1"
wrap() { printf '#!/bin/bash\nexec %s "$@" %s\n' "$(shift; printf '%q ' "$@")" "$last" > "$1"; chmod 700 "$1"; }
last=
for name in initdb postgres psql vacuumdb pg_{controldata,dump,dumpall,resetwal,upgrade}; do wrap "$name" "$2/$name"; done
last=$(printf -- '-p %q' "$1/server") wrap pg_ctl "$2/pg_ctl"
wrap server bash "$1/overlay.sh" run "$2/postgres" -c "config_file=$1/server.conf" -c "hba_file=$1/hba.conf" -c shared_buffers=128MB -c ssl=off
wrap pg_restore bash "$1/restore.sh" "$2/pg_restore"
echo 'local all all scram-sha-256' > hba.conf
bash "$1/overlay.sh" refresh "$2/postgres"
