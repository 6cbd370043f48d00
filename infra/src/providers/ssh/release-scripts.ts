import { MARKER_PATH, type PackageRecipe } from '@holdfast/domain';
import { REMOVE_ADDRESS } from '../debian/address-script.js';
import { NO_LONGER_ADMIT } from '../debian/debian-software.js';
import { REMOVE_LEASES } from '../debian/lease-script.js';
import { REMOVE_SOURCES } from '../debian/maker-sources.js';
import { withTools } from '../debian/package-recipes.js';
import { BROUGHT_PATH } from '../debian/pinned-software.js';
import { REMOVE_SYSTEM_SETTINGS } from '../debian/system-settings.js';
import { ACCOUNT, ROOT_DIRECTORY } from '../debian/transport.js';
import { REMOVE_DATA_DISK } from './data-disk.js';

/**
 * Ends everything that runs for a machine, as root. `sh -c SCRIPT sh SECONDS`: services are asked to stop and have that long.
 * Units stay, and do not start again by themselves.
 */
export const END_EVERYTHING = `set -u
rm -f ${ROOT_DIRECTORY}/wanted/*
units=$(ls /etc/systemd/system 2> /dev/null | grep -x 'holdfast-.*[.]service')
if [ -n "$units" ]; then
  timeout "$1" systemctl --quiet stop $units || systemctl --quiet kill --signal=KILL $units
  systemctl --quiet stop $units
fi
systemctl --quiet kill --signal=KILL holdfast-commands.slice 2> /dev/null
${REMOVE_ADDRESS}
# What has left its unit still is the account's.
if uid=$(id -u ${ACCOUNT} 2> /dev/null); then
  for round in 1 2 3 4 5 6 7 8 9 10; do
    left=
    for process in /proc/[0-9]*; do
      [ "$(stat -c %u "$process" 2> /dev/null)" = "$uid" ] || continue
      grep -q '^State:.*[ZX]' "$process/status" 2> /dev/null && continue
      left=yes
      kill -KILL "\${process#/proc/}" 2> /dev/null
    done
    [ -n "$left" ] || exit 0
    sleep 0.2
  done
  echo 'Processes of the account ${ACCOUNT} do not end.' >&2
  exit 1
fi
exit 0`;

/** Packages that engines and endpoints bring, as extended regular expressions of their names. */
const packagesIn = (recipes: readonly PackageRecipe[]): string =>
  withTools(recipes)
    .filter(({ isGeneral }) => !isGeneral)
    .flatMap(({ packagings }) => packagings.flatMap(({ leading, companions }) => [leading, ...companions]))
    .join('|')
    .replaceAll('#', '[0-9]+');
const unitsIn = (recipes: readonly PackageRecipe[]): string =>
  withTools(recipes)
    .flatMap(({ units }) => units)
    .join(' ');
/** Holdfast's account, and system accounts that the packages create and do not remove. */
const accountsIn = (recipes: readonly PackageRecipe[]): string => [ACCOUNT, ...new Set(withTools(recipes).flatMap(({ accounts = [] }) => accounts))].join(' ');
const APT = 'apt-get -q -y -o DPkg::Lock::Timeout=300';

/**
 * Removes a machine from its host, as root, the marker last. Idempotent. Removes the packages that Holdfast installed and their unused
 * dependencies; keeps packages that were there before or that others have installed.
 */
export const giveBackScript = (recipes: readonly PackageRecipe[]): string => `set -u
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
rm -f /etc/systemd/system/holdfast-*.service /etc/systemd/system/multi-user.target.wants/holdfast-*.service /run/holdfast-services.lock /run/holdfast-access.lock
${REMOVE_LEASES}
${REMOVE_DATA_DISK}
${REMOVE_SYSTEM_SETTINGS}
systemctl daemon-reload
systemctl --quiet reset-failed 'holdfast-*' 2> /dev/null
rm -rf ${ROOT_DIRECTORY}/data ${ROOT_DIRECTORY}/wanted
before=${ROOT_DIRECTORY}/before
if [ -f $before/packages ]; then
  installed() { dpkg-query --show --showformat='\${db:Status-Status} \${Package}\\n' | sed -n 's/^\\(installed\\|config-files\\) //p' | sort -u; }
  new() { installed | comm -13 $before/packages -; }
  ours=$(new | grep -xE '${packagesIn(recipes)}')
  # Packages that others have installed meanwhile may depend on gpg, and would be removed with it.
  if [ "$(apt-get -s purge gpg 2> /dev/null | grep -c '^Purg')" != 1 ]; then ours=$(echo "$ours" | grep -vx gpg); fi
  if [ -n "$ours" ]; then
    ${APT} purge $ours || exit 1
    systemctl --quiet unmask ${unitsIn(recipes)}
  fi
  brought=$(new | grep -sxFf ${BROUGHT_PATH} 2> /dev/null)
  [ -z "$brought" ] || apt-mark auto $brought || exit 1
  # What is only recommended or suggested by others came for ours alone.
  apt-get -s -o APT::AutoRemove::RecommendsImportant=false -o APT::AutoRemove::SuggestsImportant=false autoremove 2> /dev/null | sed -n 's/^Remv \\([^ ]*\\).*/\\1/p' | sort -u > $before/unneeded
  theirs=$(new | comm -12 - $before/unneeded)
  if [ -n "$ours$brought" ] && [ -n "$theirs" ]; then ${APT} purge $theirs || exit 1; fi
fi
${REMOVE_SOURCES}
if grep -qs '^# holdfast' /usr/sbin/policy-rc.d; then rm -f /usr/sbin/policy-rc.d; fi
if [ -f $before/accounts ]; then
  for account in ${accountsIn(recipes)}; do
    if ! grep -qx "$account" $before/accounts && id -u "$account" > /dev/null 2>&1; then userdel "$account" || exit 1; fi
    if ! grep -qx "$account" $before/groups && getent group "$account" > /dev/null; then groupdel "$account" || exit 1; fi
  done
fi
${NO_LONGER_ADMIT}
rm -rf /usr/local/lib/holdfast
find ${ROOT_DIRECTORY} -mindepth 1 -maxdepth 1 ! -path ${MARKER_PATH} -exec rm -rf {} +
rm -f ${MARKER_PATH}
rmdir ${ROOT_DIRECTORY} 2> /dev/null
exit 0`;
