# shellcheck shell=bash
# Defines `copy_changes`, and `copy_until_still`: rollbacks and some reads change files even under the lock.
. ./snapshot.sh
copy=$PWD/backup-workspace/data
mkdir -p "$copy"

copy_changes() {
  list data > "$copy/contents"
  sleep 0.1
  if comm -13 $copied "$copy/contents" | sed '/\/$/d; s/ .*//' |
    (cd data && xargs -r -d '\n' cp --reflink=auto --parents --preserve=timestamps -t "$copy"); then
    cp "$copy/contents" $copied
  # A file may have vanished. Any other failure stays.
  elif list data | cmp -s - "$copy/contents"; then
    exit 1
  fi
}

copy_until_still() {
  local round
  for ((round = 0; round < 50; round++)); do
    copy_changes
    if list data | cmp -s - $copied; then cp $copied "$copy/contents"; return; fi
  done
  echo "ColumnStore's files kept changing under the lock. Take the backup when no large transaction is being rolled back." >&2
  exit 1
}
