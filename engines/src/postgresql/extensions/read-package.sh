#!/bin/bash
# Prints what an unlisted extension brings: lines `creatable NAME`, also for what it requires, `missing NAME`, and `library`.
# bash read-package.sh MAJOR BUILD BIN NAME PACKAGE...: BUILD has the server, and BIN the extension, which came with one of the packages.
set -eu
. ./locate.sh
locate "$2" "$1"
own_share=$share
locate "$3" "$1"
name=$4
shift 4
if [ "$share" != "$own_share" ]; then
  # Unpacked with its dependencies, which may include the server's package.
  files=$(find "$lib" "$share/extension" -maxdepth 1 2> /dev/null | while read -r file; do [ -e "$own_share/extension/${file##*/}" ] || echo "$file"; done)
elif [[ $share = /usr/share/* ]]; then
  files=$(dpkg-query --listfiles "$@" "${@/%/-scripts}" 2> /dev/null) || :
fi
if grep -q '\.so$' <<< "${files:-}"; then echo library; fi
read -ra wanted <<< "$(control_of "$name" "$share" > /dev/null && echo -n "$name "; sed -nE 's|.*/extension/(\w+)(-[0-9])?\.control$|\1|p' <<< "${files:-}" | sort | xargs)"
seen=' '
for ((at = 0, own = ${#wanted[@]}; at < ${#wanted[@]}; at++)); do
  each=${wanted[at]}
  [[ $seen != *" $each "* ]] || continue
  seen+="$each "
  control=$(control_of "$each" "$share" "$own_share") || { echo "missing $each"; continue; }
  # Every owner can create what the server has and trusts.
  if ((at >= own)) && [[ $control = "$own_share"/* && $(setting_of trusted "$control") = true ]]; then continue; fi
  echo "creatable $each"
  IFS=', ' read -ra required <<< "$(setting_of requires "$control")"
  wanted+=("${required[@]}")
done
