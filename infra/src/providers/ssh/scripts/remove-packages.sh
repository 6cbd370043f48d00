# shellcheck shell=sh
# Which packages and accounts leave a host with its machine. Purging a server's package deletes that server's data, so what is in doubt stays.
before=/var/lib/holdfast/before

# These three print names of packages.
new() {
  dpkg-query --show --showformat='${db:Status-Status} ${Package}\n' | sed -n 's/^\(installed\|config-files\) //p' | sort -u | comm -13 $before/packages -
}
# shellcheck disable=SC2011 # Only ls sorts by time, and these names have no blanks.
installed_by_us() { ls -tr /var/log/apt/history.log* | xargs -r zcat -f | perl -e "$1" | sort; }
# shellcheck disable=SC2012,SC3013 # The names are plain, and dash has -ef.
in_use() {
  for program in /proc/[0-9]*/exe; do
    path=$(readlink "$program") && [ "$program" -ef "$path" ] && echo "$path"
  done | sort -u | xargs -r -d '\n' dpkg-query --search 2> /dev/null | cut -d : -f 1
  ls /etc/postgresql/*/*/postgresql.conf 2> /dev/null | cut -d / -f 4 | sed 's/^/postgresql-/'
}

# `purge PACKAGE...` leaves those that would take a package of the host's owner with them.
takes_others() { apt-get -s purge "$@" | sed -n 's/^\(Purg\|Remv\) \([^ :]*\).*/\2/p' | grep -qvxFf $before/removable; }
purge() {
  [ $# -gt 0 ] || return 0
  # shellcheck disable=SC2046 # A list of names.
  if takes_others "$@"; then set -- $(for name; do takes_others "$name" || echo "$name"; done); fi
  [ $# = 0 ] || apt-get -q -y -o DPkg::Lock::Timeout=300 purge "$@" || exit 1
}

# PROGRAM PATTERN UNITS: purges what Holdfast installed, with its dependencies, unless something else runs it or depends on it.
# shellcheck disable=SC2046,SC2086 # Lists of names.
remove_packages() {
  [ -f $before/packages ] || return 0
  installed_by_us "$1" > $before/ours
  in_use | sort -u > $before/used
  new | comm -12 - $before/ours | comm -23 - $before/used > $before/removable
  purge $(grep -xE "$2" $before/removable)
  masked=$(cd /etc/systemd/system && find $3 -lname /dev/null -newer $before/packages 2> /dev/null)
  [ -z "$masked" ] || systemctl --quiet unmask $masked
  brought=$(new | grep -sxFf /var/lib/holdfast/software/brought 2> /dev/null | comm -12 - $before/removable)
  [ -z "$brought" ] || apt-mark auto $brought || exit 1
  # What is only recommended or suggested by others came for ours alone.
  [ ! -s $before/removable ] || purge $(apt-get -s -o APT::AutoRemove::RecommendsImportant=false -o APT::AutoRemove::SuggestsImportant=false autoremove |
    sed -n 's/^Remv \([^ ]*\).*/\1/p' | sort -u | comm -12 - $before/removable)
}

remove_account() {
  if ! grep -qx "$1" $before/accounts && id -u "$1" > /dev/null 2>&1; then
    # 8 means that the account has processes.
    userdel "$1" || { [ $? = 8 ] && return; exit 1; }
  fi
  if ! grep -qx "$1" $before/groups && getent group "$1" > /dev/null; then groupdel "$1" || exit 1; fi
}

# ACCOUNT=PATTERN..., after `remove_packages`: removes Holdfast's account, which a control plane on the host shares, and those that purged packages leave.
remove_accounts() {
  [ -f $before/accounts ] && [ -f $before/groups ] || return 0
  staying=$(new)
  for pair; do echo "$staying" | grep -qxE "${pair#*=}" || remove_account "${pair%%=*}"; done
  owned=$(find /var/lib/holdfast /opt /srv /home -xdev -maxdepth 4 -user holdfast -print -quit 2> /dev/null)
  [ -n "$owned" ] || [ -e /etc/systemd/system/holdfast.service ] || remove_account holdfast
}
