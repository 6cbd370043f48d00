#!/bin/bash
# ColumnStore flushes the name of a snapshot but not the snapshot, so its files are made synchronous.
# Usage: protect-extent-map.sh FOLDER RESERVE_FILE
. ./extent-map.sh
chattr +S . ./* 2> /dev/null || echo 'holdfast: this file system has no synchronous files, so a power cut is more likely to damage the extent map.'
# Frees room for the last snapshot on a full disk. It has twice the size of the one before, and 8 MiB more.
fallocate -l $((2 * $(cat BRM_saves_{em,vbbm,vss} | wc -c) + 8 * 1024 ** 2)) "$2"
