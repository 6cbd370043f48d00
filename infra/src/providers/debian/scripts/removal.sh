# shellcheck shell=sh
# Takes back what the other scripts have changed, as root, when a host is given back.
. ./packages.sh

# Removes the drop-in, runtime files and nftables tables of lease.pl, even while it runs.
remove_leases() {
  rm -rf /etc/systemd/system/holdfast-.service.d /run/holdfast-lease
  for table in holdfast_lease holdfast_grantor; do nft delete table inet $table 2> /dev/null; done
}

# Removes what add-source.sh and pin-series.sh have added, with the package lists.
remove_sources() {
  for source in /etc/apt/sources.list.d/holdfast-maker-*.sources; do
    [ -e "$source" ] || continue
    for lists in $(lists_of -o "Dir::Etc::SourceList=$source" -o Dir::Etc::SourceParts=/dev/null); do rm -f "$lists"*; done
  done
  rm -f /etc/apt/sources.list.d/holdfast-maker-* /etc/apt/keyrings/holdfast-maker-* /etc/apt/preferences.d/holdfast-maker-* /etc/apt/preferences.d/holdfast-series-*
}

# Removes the lines that admit-in-apparmor.sh added, and reloads the profiles that still exist.
restore_apparmor() {
  for local in /etc/apparmor.d/local/*; do
    grep -qs '^# holdfast$' "$local" || continue
    sed -i '/^# holdfast$/,+2d' "$local"
    profile=/etc/apparmor.d/${local##*/}
    if [ -e "$profile" ] && [ "$(cat /sys/module/apparmor/parameters/enabled 2> /dev/null)" = Y ]; then apparmor_parser --replace "$profile"; fi
  done
}

restore_keepalives() {
  file=/etc/sysctl.d/60-holdfast-keepalives.conf
  [ ! -f $file ] || sed -n 's/^# Before Holdfast: //p' $file | while read -r name value; do echo "$value" > "/proc/sys/net/ipv4/tcp_keepalive_$name"; done
  rm -f $file
}

# The package needrestart has a file of its own in each of these folders.
remove_system_settings() {
  rm -rf /etc/systemd/system/holdfast-.service.d /etc/systemd/system/holdfast-*.service.d/pid-files.conf*
  rm -f /etc/needrestart/conf.d/holdfast.conf* /etc/sysctl.d/60-holdfast.conf
  restore_keepalives
  rmdir /etc/systemd/system/holdfast-*.service.d /etc/needrestart/conf.d /etc/needrestart 2> /dev/null
}
