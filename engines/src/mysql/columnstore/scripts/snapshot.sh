# shellcheck shell=bash
# ColumnStore changes its files in place, and has no log to make a copy consistent. So all files are streamed while clients write,
# and those that have changed meanwhile are copied again under a lock. Neither the lock's time nor the copy's room grows with unchanged data.
# The file "contents" in the second archive lists the folders and files at the backup's moment.
set -eu -o pipefail
umask 077
export LC_ALL=C
# The files as they were when they were last streamed or copied.
# shellcheck disable=SC2034 # For the scripts that include this file.
copied=backup-workspace/copied
# Prints a line for each folder, and one with the size, change time and inode of each file. ColumnStore's names have no blanks.
list() { (cd "$1" && find columnstore -ignore_readdir_race -type d -printf '%p/\n' -o -type f -printf '%p %s %C@ %i\n' | sort); }
sum_sizes() { awk '{ sum += $2 } END { printf "%.0f", sum }'; }
