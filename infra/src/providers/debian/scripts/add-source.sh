#!/bin/sh
# Adds a maker's package source. Downloads the key as apt would (proxy, credentials, retries), keeps only the pinned one,
# and reads the source's lists. The source is added last, so that a failure leaves the host's apt as it was. Idempotent.
# apt refuses to work if one repository is listed with two keyrings. So the owner's is left alone, and one of ours gets another component.
# The owner's servers get no version from the source.
# As root: sh add-source.sh ID URL SUITE COMPONENT KEY-URL FINGERPRINT SERVERS-PATTERN
. ./packages.sh
owners=$(owners_matching "$7")
set -eu
umask 022
export LC_ALL=C
id=$1 url=$2 suite=$3 component=$4 key_url=$5 fingerprint=$6 key_refused=65
for file in /etc/apt/sources.list.d/holdfast-maker-*.sources; do
  { grep -qsxF "URIs: $url" "$file" && grep -qxF "Suites: $suite" "$file"; } || continue
  id=$(basename "${file#/etc/apt/sources.list.d/holdfast-maker-}" .sources)
  # shellcheck disable=SC2046,SC2086 # Lists of words.
  component=$(printf '%s\n' $component $(sed -n 's/^Components: //p' "$file") | sort -u | xargs)
done
keyring=/etc/apt/keyrings/holdfast-maker-$id.gpg source=/etc/apt/sources.list.d/holdfast-maker-$id.sources
work=$(mktemp -d)
trap 'rm -rf "$work"; [ -e "$source" ] || rm -f "$keyring"' EXIT
chmod 755 "$work"
mkdir -m 700 "$work/gnupg" "$work/download" "$work/sources"
chown _apt "$work/download" 2> /dev/null || echo 'The key is downloaded as root.'
printf 'Types: deb\nURIs: %s\nSuites: %s\nComponents: %s\nArchitectures: %s\nSigned-By: %s\n' \
  "$url" "$suite" "$component" "$(dpkg --print-architecture)" "$keyring" > "$work/sources/new.sources"
# Runs a command of apt with the new source alone.
alone() { "$@" -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$work/sources" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=; }
# shellcheck disable=SC2119 # No options.
if [ ! -e "$source" ] && lists_of | grep -qxF "$(alone lists_of)"; then exit 0; fi

refuse() { echo "$1" >&2; exit $key_refused; }
keys() { gpg --homedir "$work/gnupg" --batch --quiet --no-autostart --with-colons "$@"; }
primaries() {
  keys --show-keys "$1" | awk -F : '$1 == "pub" { is_primary = 1 } $1 == "fpr" && is_primary { printf "%s%s", gap, $10; gap = " "; is_primary = 0 }'
}
/usr/lib/apt/apt-helper -q -o Acquire::Retries=3 download-file "$key_url" "$work/download/key"
keys --import "$work/download/key" || { echo "$key_url did not answer with a key." >&2; exit 1; }
keys --export "$fingerprint" > "$work/key.gpg"
{ [ -s "$work/key.gpg" ] && [ "$(primaries "$work/key.gpg")" = "$fingerprint" ]; } || refuse "Its fingerprint is $(primaries "$work/download/key")."
primary=$(keys --show-keys "$work/key.gpg" | grep '^pub:')
case $primary in
  pub:e:*) refuse "It expired on $(date -u -d "@$(echo "$primary" | cut -d : -f 7)" +%F)." ;;
  pub:r:*) refuse 'It was revoked.' ;;
esac

mkdir -p "${keyring%/*}" "${source%/*}"
install -m 644 "$work/key.gpg" "$keyring"
if ! alone apt-get -q -o APT::Get::List-Cleanup=false -o APT::Update::Error-Mode=any -o Acquire::Retries=3 update > "$work/said" 2>&1; then
  [ -e "$source" ] || for lists in $(alone lists_of); do rm -f "$lists"* "${lists%/*}/partial/${lists##*/}"*; done
  # The words of gpgv, and of sqv since Debian 13.
  reason=$(grep -m 1 -E 'NO_PUBKEY|EXPKEYSIG|REVKEYSIG|Missing key|is not live' "$work/said") && refuse "The repository is not validly signed with it: $reason"
  cat "$work/said" >&2
  exit 1
fi
origin=$(alone apt-get indextargets --format "\$(ORIGIN)" | head -n 1)
for name in $owners; do
  built_from=$(dpkg-query --show --showformat='${source:Package}' "$name") || continue
  printf 'Package: %s src:%s\nPin: release o=%s\nPin-Priority: -1\n\n' "$name" "$built_from" "$origin"
done > "$work/pins"
[ ! -s "$work/pins" ] || install -D -m 644 "$work/pins" "/etc/apt/preferences.d/holdfast-maker-$id.pref"
install -m 644 "$work/sources/new.sources" "$source.disabled"
sync -d "$keyring" "$source.disabled"
mv "$source.disabled" "$source"
