// The restore_command of a sandbox, which downloads WAL ahead of the replay.
import type { MachineMetrics } from '@holdfast/domain';
import { freeBytesBesideKept } from '../kit/kept-data.js';
import { type ArchivedFile, SEGMENT_BYTES } from './archived-log.js';

/** The batch that is being replayed, and those after it. */
const BATCHES = 3;
const [BATCH_SEGMENTS_MIN, BATCH_SEGMENTS_MAX] = [2, 16];

/** Reading ahead takes at most a quarter of the space that is left over. A segment is briefly there twice: encrypted and plain. */
export const batchSegments = (metrics: MachineMetrics, dataBytes: number): number => {
  const spareBytes = metrics.diskFreeBytes - freeBytesBesideKept(metrics, dataBytes);
  return Math.max(BATCH_SEGMENTS_MIN, Math.min(BATCH_SEGMENTS_MAX, Math.floor(spareBytes / 4 / (2 * BATCHES * SEGMENT_BYTES))));
};

/** Lines of equal length, so that the script finds a segment without reading the others. */
export const listOf = (files: readonly ArchivedFile[]): string => {
  const width = files.reduce((most, { name }) => Math.max(most, name.length), 0);
  return files.map(({ file, name }) => `${file} ${name.padEnd(width)}\n`).join('');
};

/**
 * Arguments: a file's name in pg_wal, and where to put it. Runs one folder below the files `repository`, `histories` and `segments`.
 * To the server, 1 means that the log ends here. Only a file that is not listed may give that; every failure must give more than 125.
 * `ahead/N` holds what has arrived of batch N, and its file `lock` is locked during the download. `@{` stands for the shell's `${`.
 */
export const fetchScript = (batchSize: number): string =>
  String.raw`trap 'exit 255' EXIT
finish() { trap - EXIT; exit "$1"; }
wanted=$1 target=$PWD/$2 size=${batchSize}
cd .. && repository=$(cat repository) || exit

case $wanted in *.history)
  line=$(grep -m 1 "^$wanted " histories) || { [ $? = 1 ] && finish 1; exit; }
  set -- $line
  for pause in 0 1 5; do sleep $pause; timeout -v 300 "$repository" pull "$2" "$target" && finish 0; done
  exit
esac

number_of() { high=@{1#????????}; number=$((0x@{high%????????} * ${2 ** 32 / SEGMENT_BYTES} + 0x@{high#????????})); }
lines() { dd if="$list" bs=$width skip="$1" count="$2" status=none; }

# download BATCH INDEX: gets what is missing of the batch from that segment on, in the background. Does nothing during another download of it.
# It yields the processor to the replay, which is one process.
download() (
  mkdir -p "ahead/$1" && cd "ahead/$1" && exec 5> lock && flock -n 5 || exit
  set -- $(lines "$2" $((($1 + 1) * size - $2)) | while read -r file name; do [ -e "$file" ] || echo "@{name##*/} $file"; done)
  [ $# = 0 ] || nice -n 10 timeout -v $((300 + 30 * $#)) "$repository" pull-all "$folder" "$@" < /dev/null > /dev/null 2> errors &
)

list=$PWD/segments
[ -e segments ] || exit
[ -s segments ] || finish 1
IFS= read -r line < segments || exit
width=$((@{#line} + 1)) folder=@{line#* }
folder=@{folder%/*}/
number_of "@{line%% *}"
first=$number
number_of "$wanted"
index=$((number - first))
[ $index -ge 0 ] || finish 1
line=$(lines $index 1) || exit
[ "@{line%% *}" = "$wanted" ] || finish 1

batch=$((index / size))
for each in ahead/*; do
  [ ! -e "$each" ] || [ $((@{each#*/} >= batch && @{each#*/} < batch + ${BATCHES})) = 1 ] || rm -rf "$each"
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
while next=$((next + 1)); [ $next -lt $((batch + ${BATCHES})) ]; do [ -e ahead/$next ] || download $next $((next * size)); done
finish 0
`.replaceAll('@{', '${');
