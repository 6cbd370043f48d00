/**
 * A bash script that prepares the extent map in the folder $1 to be loaded as `BRM_saves`. It may be killed and run again.
 *
 * The map says which blocks belong to which column. It lives in shared memory, and on disk as a snapshot and a journal of later changes.
 * ColumnStore writes snapshots to the prefixes A and B in turn, and names the valid one in `BRM_saves_current`. Three cases would lose the map:
 *
 * - It empties that file before it writes a snapshot. The valid one is then the newest that was begun earlier.
 * - After a start it always writes A first, even if A is the only valid one. So the valid one is copied to a third prefix.
 * - It appends to a journal whose last entry may be torn.
 */
export const PREPARE_EXTENT_MAP = `# Written by Holdfast.
set -eu
cd "$1"
valid=
[ ! -e BRM_saves_current ] || valid=$(cat BRM_saves_current)
if [ -z "$valid" ]; then
  for prefix in BRM_saves BRM_savesA BRM_savesB; do
    [ -s \${prefix}_em ] && [ \${prefix}_em -ot BRM_saves_current ] || continue
    if [ -z "$valid" ] || [ \${prefix}_em -nt \${valid}_em ]; then valid=$prefix; fi
  done
fi
if [ ! -s "\${valid}_em" ]; then
  echo 'holdfast: the extent map of ColumnStore is missing or empty, so its tables cannot be read. Restore a backup.'
  exit 1
fi

choose() {
  echo "$1" > BRM_saves_current.new
  sync -d BRM_saves_current.new
  mv BRM_saves_current.new BRM_saves_current
  sync -d .
}

if [ "$valid" != BRM_saves ] || [ ! -s BRM_saves_current ]; then choose "$valid"; fi
if [ "$valid" != BRM_saves ]; then
  for part in em vbbm vss; do cp "\${valid}_$part" BRM_saves_$part; done
  sync -d BRM_saves_em BRM_saves_vbbm BRM_saves_vss
  choose BRM_saves
fi
rm -f BRM_savesA_* BRM_savesB_*

perl -e '
  open(my $journal, "+<:raw", "BRM_saves_journal") or die "holdfast: the journal of the extent map cannot be opened: $!. Restore a backup.\\n";
  my ($end, $size) = (0, -s $journal);
  while (seek($journal, $end, 0) && read($journal, my $head, 4) == 4) {
    my $length = unpack("V", $head);
    last if $length == 0 || $end + 4 + $length > $size;
    $end += 4 + $length;
  }
  $end == $size or truncate($journal, $end) or die "holdfast: the journal of the extent map cannot be shortened: $!\\n";
'
`;
