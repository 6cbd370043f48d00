#!/bin/sh
# Creates the account, its folders, and Holdfast's scripts and settings. Each file is installed atomically, so an interrupted run can be repeated.
# As root: sh prepare.sh UNITS-WITH-PID-FILES [PATH TEXT]...
set -eu
. ./put.sh
units=$1
shift
umask 022
if ! { id -u holdfast && getent group holdfast; } > /dev/null 2>&1; then
  # Of two useradd at once, the second would replace the account with one of another ID.
  (umask 077; : >> /run/holdfast-account.lock)
  flock -w 60 /run/holdfast-account.lock \
    useradd --system --user-group --home-dir /var/lib/holdfast/data --no-create-home --shell /usr/sbin/nologin holdfast || id -u holdfast > /dev/null
fi
mkdir -p /var/lib/holdfast/wanted
# shellcheck disable=SC2174 # Only this folder is private.
mkdir -p -m 700 /var/lib/holdfast/data
[ "$(stat -c %U /var/lib/holdfast/data)" = holdfast ] || chown holdfast:holdfast /var/lib/holdfast/data
while [ $# -gt 0 ]; do put "$1" "$2"; shift 2; done

# While a machine boots, systemd does not answer yet; it is asked again at the next connection.
for unit in $units; do
  { [ -f "/etc/systemd/system/$unit" ] && [ -S /run/systemd/private ]; } || continue
  # systemd 252 does not notice a new folder of drop-ins by itself.
  case $(systemctl show --property=NeedDaemonReload,ExecStartPre "$unit") in
    *NeedDaemonReload=yes*) systemctl daemon-reload ;;
    */usr/local/lib/holdfast/remove-stale-pid-files.sh*) ;;
    *) systemctl daemon-reload ;;
  esac
done
[ ! -S /run/systemd/private ] || case $(systemctl show --property=OOMPolicy,LimitNOFILE 'holdfast-*.service') in
  *=stop* | *=65536*) systemctl daemon-reload ;;
esac
