#!/bin/sh
# Installs packages. Keeps new services from starting, by masking their units beforehand and by a temporary policy-rc.d;
# an existing policy is left unchanged. Running services may restart: an upgraded sshd rejects logins until it does.
# Completes an interrupted installation first. Removes none of the owner's servers. Prints what apt has planned.
# As root: sh install.sh UNITS SUITE|- PACKAGES SERVERS-PATTERN [FORBIDDEN]
# FORBIDDEN is a Perl expression for the lines of apt's plan that must not happen.
. ./apt.sh
. ./bridge.sh
. ./packages.sh
owners=$(owners_matching "$4")
set -eu
units=$1 suite=$2 packages=$3 is_forbidden=67 would_remove_owners=66
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ] || grep -q '^# holdfast' $policy; then
  trap 'rm -f $policy' EXIT
  # shellcheck disable=SC2016 # The text of a script.
  printf '#!/bin/sh\n# holdfast\n[ "$1" != --quiet ] || shift\nsystemctl --quiet is-active "$1" && exit 0\nexit 101\n' > $policy
  chmod 755 $policy
fi
# shellcheck disable=SC2086 # A list of words.
[ -z "$units" ] || systemctl --quiet mask $units
if [ "${packages#*postgresql-}" != "$packages" ] && [ ! -e /etc/postgresql-common/createcluster.conf ]; then
  mkdir -p /etc/postgresql-common
  printf 'create_main_cluster = false\n' > /etc/postgresql-common/createcluster.conf
fi
until_unlocked dpkg --configure -a --force-confold
apt_get() { unpinned run_apt install --no-install-recommends "$@"; }
bridge_to "$suite"
target=
[ "$suite" = - ] || target="-t $suite"
# Packages that are built together need each other in exactly the same version, and apt tries only the newest.
for package in $packages; do
  case $package in *=*) ;; *) continue ;; esac
  built_from=$(apt-cache show "$package" | awk '$1 == "Source:" { print $2; exit }')
  case $packages in *--allow-downgrades*) priority=1001 ;; *) priority=999 ;; esac
  first_pin=$(printf 'Package: src:%s\nPin: version %s\nPin-Priority: %s' "${built_from:-${package%=*}}" "${package#*=}" $priority)
done
# shellcheck disable=SC2086 # A list of words.
plan=$(apt_get $target $packages --no-download-only --simulate) || { echo "$plan"; exit 100; }
for name in $owners; do
  case $plan in *"Remv $name "*) echo "$name" >&2; exit $would_remove_owners ;; esac
done
if [ -n "${5:-}" ] && echo "$plan" | grep -m 1 -P "$5" >&2; then exit $is_forbidden; fi
# shellcheck disable=SC2086 # A list of words.
apt_get $target $packages
echo "$plan"
