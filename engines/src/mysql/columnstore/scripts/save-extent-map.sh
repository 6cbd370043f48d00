#!/bin/bash
# Saves the map from shared memory, when all processes have ended. On a full disk, ColumnStore names a snapshot that it could not write,
# and the only whole map is then the one in memory.
# Usage: save-extent-map.sh FOLDER RESERVE_FILE
. ./extent-map.sh
rm -f "$2"
# A process that was killed in a change still holds the map's lock.
timeout 30 save_brm "$PWD/BRM_stopped" > /dev/null
sync -d BRM_stopped_*
choose BRM_stopped
