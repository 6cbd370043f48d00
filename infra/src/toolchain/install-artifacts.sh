#!/bin/sh
# Usage: install-artifacts.sh HOME SOURCE UNZIP LIST [PATH TEXT]...
# HOME appears whole or not at all. A later attempt keeps what was downloaded.
# apt's helper uses the machine's proxy and credentials. It writes as another user, so only copies are checked and used.
set -eu
. ./private-lock.sh
umask 022
home=$1 source=$2 unzip=$3 list=$4
shift 4
parent=$(dirname "$home")
work=$parent/.installing
mkdir -p "$parent"
private_lock "$parent/.lock"
exec 9>> "$parent/.lock"
flock 9
[ ! -d "$home" ] || exit 0
rm -rf "$work/made" "$work/zip"
mkdir -p "$work/download" "$work/made"
[ "$(id -u)" != 0 ] || ! id _apt > /dev/null 2>&1 || chown _apt "$work/download"
cd "$work"
case $source in /*) chmod 700 . ;; *) chmod 755 . ;; esac
fetch() {
  case $source in /*) cp "$source/$1" "$2"; return ;; esac
  /usr/lib/apt/apt-helper -qq -o Acquire::Retries=2 -o Acquire::http::Timeout=20 -o Acquire::https::Timeout=20 download-file "$source/$1" "$2"
}
take() { [ -f "download/$1" ] && cp "download/$1" file && [ "$(sha256sum < file)" = "$1  -" ]; }
printf '%s\n' "$list" | while read -r sum folder path name; do
  if ! take "$sum"; then
    rm -f "download/$sum"
    fetch "$path" "$work/download/$sum" < /dev/null || { echo "$name could not be downloaded." >&2; exit 1; }
    take "$sum" || { rm -f file "download/$sum"; echo "$source/$path does not have the SHA-256 $sum. Nothing was installed." >&2; exit 1; }
  fi
  mkdir -p "made/$folder"
  case $name in
    *.zip)
      "$unzip" -q file -d zip < /dev/null
      if [ "$folder" = . ]; then cp -Rl zip/*/. made; else cp -Rl zip/. "made/$folder"; fi
      rm -rf zip ;;
    *) mv file "made/$folder/$name" ;;
  esac
done
while [ $# -gt 0 ]; do printf %s "$2" > "made/$1"; shift 2; done
chmod -R a+rX,go-w made
find made -exec sync -d {} +
mv -T made "$home"
sync -d "$parent"
cd /
rm -rf "$work"
