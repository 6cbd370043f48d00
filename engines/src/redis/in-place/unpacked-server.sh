#!/bin/sh
# Runs the unpacked server of its own name, with the libraries that came with it. Nothing is unpacked if that version is installed already.
# Usage: unpacked-server.sh OPTION..., under the server's name beside the unpacked usr
usr=${0%/*}/usr
[ -e "$usr/bin/${0##*/}" ] || exec "/usr/bin/${0##*/}" "$@"
set -- "$usr/bin/${0##*/}" "$@"
libraries=$(printf '%s:' "$usr"/lib/*-linux-* "$usr"/../lib/*-linux-*)$usr/lib
for loader in "$usr"/lib/*-linux-*/ld-linux-*; do [ ! -x "$loader" ] || exec "$loader" --library-path "$libraries" "$@"; done
LD_LIBRARY_PATH=$libraries exec "$@"
