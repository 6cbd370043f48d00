# shellcheck shell=bash
# The extent map says which blocks belong to which column. It lives in shared memory, and on disk as a snapshot and a journal of later changes.
# ColumnStore writes snapshots to the prefixes BRM_savesA and BRM_savesB in turn, and names the valid one in BRM_saves_current.
# The scripts that include this file take its folder as their argument, and may be killed at any line.
set -eu
cd "$1"
choose() {
  echo "$1" > BRM_saves_current.new
  sync -d BRM_saves_current.new
  mv BRM_saves_current.new BRM_saves_current
  sync -d .
}
