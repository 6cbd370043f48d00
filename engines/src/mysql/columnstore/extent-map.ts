// The extent map says which blocks belong to which column. It lives in shared memory, and on disk as a snapshot and a journal of later changes.
// ColumnStore writes snapshots to the prefixes BRM_savesA and BRM_savesB in turn, and names the valid one in BRM_saves_current.
// These scripts take its folder as their argument, and may be killed at any line.

/** Frees room for the last snapshot on a full disk. It has twice the size of the one before, and this much more. */
const RESERVE_BYTES = 8 * 1024 ** 2;

export const MAP_IS_LOST = 'holdfast: the extent map of ColumnStore is missing or damaged, so its tables cannot be read. Restore a backup.';

const FUNCTIONS = `# Written by Holdfast.
set -eu
cd "$1"
choose() {
  echo "$1" > BRM_saves_current.new
  sync -d BRM_saves_current.new
  mv BRM_saves_current.new BRM_saves_current
  sync -d .
}`;

/** Loads the map into shared memory, and leaves it on disk as BRM_saves: after a start, ColumnStore first writes A, even if that is the valid one. */
export const LOAD_EXTENT_MAP = `${FUNCTIONS}
lost() { echo '${MAP_IS_LOST}'; exit 1; }

valid=
[ ! -e BRM_saves_current ] || valid=$(cat BRM_saves_current)
# That file is emptied before a snapshot is written. The valid one is then the newest that was begun earlier.
if [ -z "$valid" ]; then
  for prefix in BRM_saves BRM_savesA BRM_savesB; do
    [ -s \${prefix}_em ] && [ \${prefix}_em -ot BRM_saves_current ] || continue
    if [ -z "$valid" ] || [ \${prefix}_em -nt \${valid}_em ]; then valid=$prefix; fi
  done
fi
[ -s "\${valid}_em" ] && [ -e BRM_saves_journal ] || lost

# The journal is emptied only after the snapshot was named. Its entries must not be applied twice.
if [ "$valid" = BRM_stopped ] || { [ "$valid" != BRM_saves ] && [ BRM_saves_journal -ot "\${valid}_vss" ]; }; then
  : > BRM_saves_journal
fi
# Later entries would follow a torn one.
perl -e '
  open(my $journal, "+<:raw", "BRM_saves_journal") or die "holdfast: the journal of the extent map cannot be opened: $!\\n";
  my ($end, $size) = (0, -s $journal);
  while (seek($journal, $end, 0) && read($journal, my $head, 4) == 4) {
    my $length = unpack("V", $head);
    last if $length == 0 || $end + 4 + $length > $size;
    $end += 4 + $length;
  }
  $end == $size or truncate($journal, $end) or die "holdfast: the journal of the extent map cannot be shortened: $!\\n";
'
# It is rewritten in place too, and the controller would invent locks from an empty one.
[ -s tablelocks ] || rm -f tablelocks

# Older snapshots stay until this one has loaded. Another status than 1 is no fault of the files.
load_brm "$PWD/$valid" || { status=$?; [ $status = 1 ] && lost || exit $status; }
if [ "$valid" != BRM_saves ] || [ ! -s BRM_saves_current ]; then choose "$valid"; fi
if [ "$valid" != BRM_saves ]; then
  for part in em vbbm vss; do cp "\${valid}_$part" BRM_saves_$part; done
  sync -d BRM_saves_em BRM_saves_vbbm BRM_saves_vss BRM_saves_journal
  choose BRM_saves
fi
rm -f BRM_savesA_* BRM_savesB_* BRM_stopped_*`;

/** ColumnStore flushes the name of a snapshot but not the snapshot, so its files are made synchronous. The second argument is the reserve to create. */
export const PROTECT_EXTENT_MAP = `${FUNCTIONS}
chattr +S . ./* 2> /dev/null || echo 'holdfast: this file system has no synchronous files, so a power cut is more likely to damage the extent map.'
fallocate -l $((2 * $(cat BRM_saves_{em,vbbm,vss} | wc -c) + ${RESERVE_BYTES})) "$2"`;

/**
 * Saves the map from shared memory, when all processes have ended. On a full disk, ColumnStore names a snapshot that it could not write,
 * and the only whole map is then the one in memory. The second argument is the reserve.
 */
export const SAVE_EXTENT_MAP = `${FUNCTIONS}
rm -f "$2"
# A process that was killed in a change still holds the map's lock.
timeout 30 save_brm "$PWD/BRM_stopped" > /dev/null
sync -d BRM_stopped_*
choose BRM_stopped`;
