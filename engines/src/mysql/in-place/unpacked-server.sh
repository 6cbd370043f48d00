#!/bin/sh
# Packages of a newer release bring their own C library, which needs its own loader.
# Usage: unpacked-server.sh OPTION..., under the server's name beside the unpacked usr
usr=${0%/*}/usr
set -- "$usr/sbin/${0##*/}" "$@" --basedir="$usr" --plugin-dir="$usr/lib/mysql/plugin"
for messages in "$usr"/share/*/english; do set -- "$@" --lc-messages-dir="${messages%/*}"; done
libraries=$(printf '%s:' "$usr"/lib/*-linux-* "$usr"/../lib/*-linux-*)$usr/lib/mysql/private
for loader in "$usr"/lib/*-linux-*/ld-linux-*; do [ ! -x "$loader" ] || exec "$loader" --library-path "$libraries" "$@"; done
LD_LIBRARY_PATH=$libraries exec "$@"
