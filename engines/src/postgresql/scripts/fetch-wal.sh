#!/bin/sh
# sh fetch-wal.sh BATCHES SEGMENTS_PER_BATCH SEGMENTS_PER_4_GIB NAME TARGET
# Puts the file that has this name in pg_wal at the target. Runs one folder below the files `repository`, `histories` and `segments`.
# To the server, 1 means that the log ends here. Only a file that is not listed may give that; every failure must give more than 125.
# `ahead/N` holds what has arrived of batch N, and its file `lock` is locked during the download.
trap 'exit 255' EXIT
finish() { trap - EXIT; exit "$1"; }
batches=$1 size=$2 per_4_gib=$3 wanted=$4 target=$PWD/$5
cd .. && repository=$(cat repository) || exit

case $wanted in *.history)
  line=$(grep -m 1 "^$wanted " histories) || { [ $? = 1 ] && finish 1; exit; }
  # shellcheck disable=SC2086 # The file and its object, without the padding.
  set -- $line
  for pause in 0 1 5; do sleep $pause; timeout -v 300 "$repository" pull "$2" "$target" && finish 0; done
  exit
esac

number_of() { high=${1#????????}; number=$((0x${high%????????} * per_4_gib + 0x${high#????????})); }
lines() { dd if="$list" bs=$width skip="$1" count="$2" status=none; }

# download BATCH INDEX: gets what is missing of the batch from that segment on, in the background. Does nothing during another download of it.
# It yields the processor to the replay, which is one process.
download() (
  mkdir -p "ahead/$1" && cd "ahead/$1" && exec 5> lock && flock -n 5 || exit
  # shellcheck disable=SC2046 # Two words for each segment.
  set -- $(lines "$2" $((($1 + 1) * size - $2)) | while read -r file name; do [ -e "$file" ] || echo "${name##*/} $file"; done)
  [ $# = 0 ] || nice -n 10 timeout -v $((300 + 30 * $#)) "$repository" pull-all "$folder" "$@" < /dev/null > /dev/null 2> errors &
)

list=$PWD/segments
[ -e segments ] || exit
[ -s segments ] || finish 1
IFS= read -r line < segments || exit
width=$((${#line} + 1)) folder=${line#* }
folder=${folder%/*}/
number_of "${line%% *}"
first=$number
number_of "$wanted"
index=$((number - first))
[ $index -ge 0 ] || finish 1
line=$(lines $index 1) || exit
[ "${line%% *}" = "$wanted" ] || finish 1

batch=$((index / size))
for each in ahead/*; do
  [ ! -e "$each" ] || [ $((${each#*/} >= batch && ${each#*/} < batch + batches)) = 1 ] || rm -rf "$each"
done
arrived=ahead/$batch/$wanted
for pause in 0 0 1 5; do
  [ ! -e "$arrived" ] || break
  sleep $pause
  download $batch $index
  until [ -e "$arrived" ]; do flock -w 0.05 -E 9 "ahead/$batch/lock" true; [ $? = 9 ] || break; done
done
[ -e "$arrived" ] || { cat "ahead/$batch/errors" >&2; exit; }
mv "$arrived" "$target" && echo "$wanted" >> fetched || exit
next=$batch
while next=$((next + 1)); [ $next -lt $((batch + batches)) ]; do [ -e ahead/$next ] || download $next $((next * size)); done
finish 0
