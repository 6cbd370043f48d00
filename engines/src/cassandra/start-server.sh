#!/bin/sh
# Starts the server. It checks for a long absence, since a machine that boots starts its server without Holdfast.
# Usage: start-server.sh REFUSAL SERVER_COMMAND..., bound in the file. An empty refusal lets a stale node start.
is_stale() {
. ./is-stale.sh
}
if [ -n "$1" ] && is_stale; then echo "This node stays down: $1"; exit 1; fi
shift
set -e
umask 077
rm -rf tmp
mkdir tmp
touch banned-addresses
cp settings.json settings-at-start.json
# JMX listens on 127.0.0.1, which nodes may share, so it has no fixed port.
{
. ./free-port.sh
} > jmx.port
echo "holdfast $(od -An -N24 -tx1 /dev/urandom | tr -dc 0-9a-f)" > jmx.password
export MALLOC_ARENA_MAX=4
exec "$@" -Dcassandra.jmx.local.port="$(cat jmx.port)" holdfast.Server
