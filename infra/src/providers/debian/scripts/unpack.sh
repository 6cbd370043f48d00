#!/bin/sh
# Unpacks packages from apt's cache. As the account: sh unpack.sh FOLDER NAME_VERSION...
set -eu
folder=$1
shift
mkdir -p "$folder"
eval "$(apt-config shell archives Dir::Cache::archives/d)"
for package; do dpkg-deb -x "${archives?}$package"_*.deb "$folder"; done
