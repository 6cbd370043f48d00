#!/bin/sh
# Removes a machine from its host, as root, the marker last. Idempotent.
# A control plane on the same host shares the machine's folders and account, so this names what it removes.
# sh give-back.sh TEXT-OF-installed-by-holdfast.pl PACKAGES-PATTERN MASKED-UNITS [ACCOUNT=PACKAGES-PATTERN]...
set -u
. ../../debian/scripts/removal.sh
. ./data-disk.sh
. ./own-units.sh
. ./remove-packages.sh
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
units=$(own_units)
for unit in $units; do rm -rf "/etc/systemd/system/multi-user.target.wants/$unit" "/etc/systemd/system/$unit.d" "/etc/systemd/system/$unit"; done
rm -f /run/holdfast-services.lock /run/holdfast-access.lock
remove_leases
remove_data_disk
remove_system_settings
systemctl daemon-reload
# shellcheck disable=SC2086 # A list of names.
[ -z "$units" ] || systemctl --quiet reset-failed $units 2> /dev/null
rm -rf --one-file-system /var/lib/holdfast/data
remove_packages "$1" "$2" "$3"
remove_sources
if grep -qs '^# holdfast' /usr/sbin/policy-rc.d; then rm -f /usr/sbin/policy-rc.d; fi
restore_apparmor
# Each version of the machine's scripts has a folder named by its hash.
(cd /usr/local/lib/holdfast 2> /dev/null &&
  rm -rf software remove-stale-pid-files.sh* [0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f])
(cd /var/lib/holdfast 2> /dev/null &&
  rm -rf --one-file-system data wanted lease owner software update disk fencing-token* access.nft* access-of-holdfast.nft* .machine.*)
shift 3
remove_accounts "$@"
rm -rf /var/lib/holdfast/before /var/lib/holdfast/machine.json
rmdir /usr/local/lib/holdfast /var/lib/holdfast 2> /dev/null
exit 0
