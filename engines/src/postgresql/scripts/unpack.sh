#!/bin/sh
# sh unpack.sh DIRECTORY < ARCHIVE
. ./write-behind.sh
write_behind "$1" tar -b 2048 -xif - -C "$1"
