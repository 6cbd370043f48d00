#!/bin/sh
# Lets a server that AppArmor confines use our folder, in the file that the profile reads for that purpose
# (Ubuntu Server documentation, "AppArmor"). Does nothing on a machine without the profile; exits with 1 if the profile
# includes no such file. Always reloads the profile, because an earlier call may have been interrupted.
# As root: sh admit-in-apparmor.sh PROFILE
set -eu
profile=$1
[ -e "$profile" ] || exit 0
local=/etc/apparmor.d/local/${profile##*/}
if ! grep -qE "^[[:space:]]*#?include .*<?local/${profile##*/}" "$profile"; then
  echo "AppArmor's $profile keeps the server from /var/lib/holdfast and reads no $local." >&2
  exit 1
fi
mkdir -p "${local%/*}"
grep -qs '^# holdfast' "$local" || printf '%s\n' '# holdfast' '/var/lib/holdfast/ r,' '/var/lib/holdfast/** rwk,' >> "$local"
enabled=/sys/module/apparmor/parameters/enabled
if [ -e $enabled ] && [ "$(cat $enabled)" = Y ]; then apparmor_parser --replace "$profile"; fi
