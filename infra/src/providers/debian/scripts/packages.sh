# shellcheck shell=sh
# The packages that a host had when it was claimed. Machines that Holdfast created have no such file.
packages_before=/var/lib/holdfast/before/packages

# Prints those of them that match an extended regular expression.
owners_matching() { [ ! -f $packages_before ] || sed -nE "/^($1)\$/p" $packages_before; }

# `lists_of [APT OPTIONS]` prints how the names of each source's package lists begin. Needs no network.
lists_of() { apt-get "$@" --print-uris update | sed -n 's|^[^ ]* \([^ /]*_\)InRelease .*|/var/lib/apt/lists/\1|p'; }

# `unpinned COMMAND...` runs apt with the owner's pins, after the one in `$first_pin`. It writes nothing to the disk, which may be full.
unpinned() (
  pins=$(mktemp -d -p /dev/shm) || exit
  trap 'rm -rf "$pins"' EXIT
  echo "${first_pin:-}" > "$pins/00-first.pref"
  for file in /etc/apt/preferences.d/*; do
    case $file in /etc/apt/preferences.d/holdfast-series-*) ;; *) [ ! -f "$file" ] || ln -s "$file" "$pins" ;; esac
  done
  "$@" -o "Dir::Etc::PreferencesParts=$pins"
)
