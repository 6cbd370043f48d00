/**
 * A bash script that makes a snapshot of a running server's folder $1 in $2, as a crash would have left it.
 * `influxd backup` is no substitute: it needs the port without a password and room for a second copy, and its online restore leaves out users and deletions.
 *
 * - TSM and tombstone files never change, so they are linked. A shard is linked again until its files were the same before and after.
 * - Log segments grow, so they are then copied.
 * - The metadata comes last, so that it knows every shard that was taken.
 */
export const SNAPSHOT = `set -eu -o pipefail
shopt -s nullglob dotglob
copy=$PWD/$2
mkdir -p "$copy/shards" "$copy/wal"
cd "$1"

list() {
  files=("shards/$1"/*.{tsm,tombstone,bad} "wal/$1"/*.wal)
  inodes=$(stat -c '%i %n' -- . "\${files[@]}")
}

link() {
  rm -rf "$copy/shards/$1" "$copy/wal/$1" || return
  [ -d "shards/$1" ] || return 0
  mkdir -p "$copy/shards/$1" && list "$1" || return
  local before=$inodes
  [ \${#files[@]} = 0 ] || cp -l --parents -t "$copy" -- "\${files[@]}" || return
  list "$1" && [ "$inodes" = "$before" ]
}

for folder in shards/*/*/*/; do
  [[ $folder != shards/*/_series/* ]] || continue
  shard=\${folder#shards/}
  attempts=0
  until link "$shard"; do
    (( ++attempts < 100 )) || { echo "The files of shard $shard could not be linked, or kept changing." >&2; exit 1; }
    sleep 0.1
  done
  for segment in "$copy/wal/$shard"*.wal; do
    cat "$segment" > "$segment.copy"
    mv "$segment.copy" "$segment"
  done
done
cat meta.db > "$copy/meta.db"
`;

/** Writes the folder $1 as an archive. tar exits with 1 if the server removes its own link to a file meanwhile, which changes no byte. */
export const PACK = 'tar -b 256 --warning=no-file-changed -cf - -C "$1" . || [ $? = 1 ]';
