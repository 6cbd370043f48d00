#!/bin/sh
# Usage: install-rclone.sh PARENT URL ZSTD
# Installs `PARENT/rclone-VERSION/bin/rclone` atomically, and downloads as apt would (proxy, credentials).
# The reason of a failure stays in `PARENT/.rclone-failed`, and is the answer for an hour: a host without internet access must not wait each time.
set -eu
. ./private-lock.sh
umask 022
parent=$1 url=$2 zstd=$3
# The package is PINNED_RCLONE of rclone.ts, an uncompressed zip archive. `start` and `bytes` locate its pkg-*.tar.zst, so that no unzip is needed.
sha256=62d4238a154f04d6c925a80912dc4c7622e7366c8395f6ed819466c99c778dd1 start=160 bytes=43984973
folder=$parent/rclone-1.73.3 work=$parent/.rclone-download failed=$parent/.rclone-failed
mkdir -p "$parent"
private_lock "$parent/.rclone-lock"
exec 9>> "$parent/.rclone-lock"
flock 9
[ ! -x "$folder/bin/rclone" ] || exit 0
if [ -n "$(find "$failed" -mmin -60 2> /dev/null)" ]; then cat "$failed" >&2; exit 1; fi
trap 'rm -rf "$work"' EXIT
rm -rf "$work" "$folder"
mkdir -p "$work/download" "$work/made"
[ "$(id -u)" != 0 ] || ! id _apt > /dev/null 2>&1 || chown _apt "$work/download"
fetch() {
  timeout 300 /usr/lib/apt/apt-helper -q -o Acquire::Retries=1 -o Acquire::http::Timeout=10 -o Acquire::https::Timeout=10 \
    download-file "$url" "$work/download/package" SHA256:$sha256 &&
  tail -c +$((start + 1)) "$work/download/package" | head -c $bytes | "$zstd" -q -d |
    tar -x --no-same-owner --no-same-permissions -C "$work/made" &&
  env -i "$work/made/bin/rclone" --config /dev/null version && sync -d "$work/made/bin/rclone" && mv -T "$work/made" "$folder"
}
if fetch > "$work/said" 2>&1; then rm -f "$failed"; exit 0; fi
sed 's|://[^/@ ]*@|://|g' "$work/said" | tail -n 20 | tee "$failed" >&2
exit 1
