#!/bin/sh
# Written by Holdfast. The forced command of a cluster's nodes: they can add objects to its folder and read them, but neither replace nor remove any.
# Usage: gate.sh FOLDER, with `ACTION NAME [WORD]` in SSH_ORIGINAL_COMMAND. store-gated.sh sends these.
set -fu
export LC_ALL=C
umask 077
folder=$1
refuse() { echo 'Permission denied: this key may only add and read the backups of one cluster.' >&2; exit 1; }
# shellcheck disable=SC2086 # A list of words.
set -- ${SSH_ORIGINAL_COMMAND:-}
action=${1:-} name=${2:-} word=${3:-0}
case /$name in *[!A-Za-z0-9._/-]* | */[./-]*) refuse ;; esac
case $word in *[!0-9a-f-]*) refuse ;; esac
[ -d "$folder" ] || { echo "The folder $folder does not exist." >&2; exit 1; }
cd "$folder" || exit
flat=$(echo "$name" | tr / +)
received=.unfinished/$flat@$word

case $action in
  receive)
    mkdir -p .unfinished || exit
    find .unfinished -type f \( -mtime +0 -o -name 'base+*' -name "$flat@*" \) -delete 2> /dev/null
    # No request can name this file, so none is published while it is still open.
    part=$received@$$
    if ! { (set -C; cat > "$part") && sync -d "$part" && mv -fT "$part" "$received"; }; then rm -f "$part"; exit 1; fi ;;
  discard) rm -f "$received" ;;
  publish)
    # Only a worker may mark a key as replaced.
    case $name in base/replaced-keys*) rm -f "$received"; refuse ;; base/* | log/* | check-*) ;; *) refuse ;; esac
    parent=$(dirname "$name")
    mkdir -p "$parent" && ln -T "$received" "$name" && sync -d "$parent" "$(dirname "$parent")" .
    status=$?
    rm -f "$received"
    exit $status ;;
  read) exec tail -c "+$word" "$name" ;;
  find)
    found=$(ls -d "$name" 2>&1)
    case $found in "$name") echo "$name" ;; *'No such file'*) ;; *) echo "$found" >&2; exit 1 ;; esac ;;
  list) exec find . -ignore_readdir_race -name '.?*' -prune -o -type f -path "./$name*" -printf '%P\n' ;;
  *) refuse ;;
esac
