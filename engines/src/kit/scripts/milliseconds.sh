# shellcheck shell=sh
# milliseconds [-r FILE]. Not every `date` can shorten its nanoseconds.
milliseconds() { nanoseconds=$(date "$@" +%s%N) && echo "${nanoseconds%??????}"; }
