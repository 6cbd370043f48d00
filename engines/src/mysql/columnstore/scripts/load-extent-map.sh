#!/bin/bash
# Loads the map into shared memory, and leaves it on disk as BRM_saves: after a start, ColumnStore first writes A, even if that is the valid one.
# Usage: load-extent-map.sh FOLDER, in the server's root
scripts=$PWD/scripts
. ./extent-map.sh
lost() { echo 'holdfast: the extent map of ColumnStore is missing or damaged, so its tables cannot be read. Restore a backup.'; exit 1; }

valid=
[ ! -e BRM_saves_current ] || valid=$(cat BRM_saves_current)
# That file is emptied before a snapshot is written. The valid one is then the newest that was begun earlier.
if [ -z "$valid" ]; then
  for prefix in BRM_saves BRM_savesA BRM_savesB; do
    [[ -s ${prefix}_em && ${prefix}_em -ot BRM_saves_current ]] || continue
    if [ -z "$valid" ] || [ ${prefix}_em -nt "${valid}_em" ]; then valid=$prefix; fi
  done
fi
[[ -s ${valid}_em && -e BRM_saves_journal ]] || lost

# The journal is emptied only after the snapshot was named. Its entries must not be applied twice.
if [ "$valid" = BRM_stopped ] || { [ "$valid" != BRM_saves ] && [ BRM_saves_journal -ot "${valid}_vss" ]; }; then
  : > BRM_saves_journal
fi
perl "$scripts/trim-journal.pl"
# It is rewritten in place too, and the controller would invent locks from an empty one.
[ -s tablelocks ] || rm -f tablelocks

# Older snapshots stay until this one has loaded. Another status than 1 is no fault of the files.
load_brm "$PWD/$valid" || { status=$?; [ $status = 1 ] && lost || exit $status; }
if [ "$valid" != BRM_saves ] || [ ! -s BRM_saves_current ]; then choose "$valid"; fi
if [ "$valid" != BRM_saves ]; then
  for part in em vbbm vss; do cp "${valid}_$part" BRM_saves_$part; done
  sync -d BRM_saves_em BRM_saves_vbbm BRM_saves_vss BRM_saves_journal
  choose BRM_saves
fi
rm -f BRM_savesA_* BRM_savesB_* BRM_stopped_*
