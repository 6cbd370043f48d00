#!/bin/sh
# Changes one service of a Debian machine, as root; changes of one machine's services happen one after the other.
#
# A unit starts only while its file is in the folder of wanted services (ConditionPathExists). Removing the file keeps it stopped despite
# automatic restarts and reboots. `systemctl stop` is not used while the program runs, because it cannot be cancelled after a timeout.
#
# sh services.sh ensure|stop|reload|remove SERVICE [ARGUMENT...]
set -eu
. ./root-lock.sh
still_running=124 not_running=46
verb=$1 name=$2
shift 2
unit=holdfast-$name.service
file=/etc/systemd/system/$unit
wanted=/var/lib/holdfast/wanted/$name
enabled=/etc/systemd/system/multi-user.target.wants/$unit

property() { systemctl show --value --property="$1" "$unit"; }

read_state() { state=$(systemctl show --property=LoadState,NeedDaemonReload,SubState "$unit"); }
has() { case $state in *"$1"*) ;; *) return 1 ;; esac; }

signal_main() { systemctl --quiet kill --kill-who=main --signal="$1" "$unit" 2> /dev/null; }

# Waits for the program that had this number; a number given again soon after is not taken for it by its unit.
main_is_gone_within() {
  deadline=$(($(date +%s%N) + $1 * 1000000))
  while [ -d "/proc/$main" ] && [ "$(property MainPID)" = "$main" ]; do
    [ "$(date +%s%N)" -lt "$deadline" ] || return 1
    sleep 0.02
  done
}

# SIGNAL MILLISECONDS KILL(yes|no): also what the program left behind, and a start that systemd has planned.
stop() {
  [ -f "$file" ] || return 0
  rm -f "$wanted"
  sync -d /var/lib/holdfast/wanted
  main=$(property MainPID)
  if [ "$main" != 0 ]; then
    signal_main "$1" || :
    if ! main_is_gone_within "$2"; then
      if [ "$3" = no ]; then
        : > "$wanted"
        return "$still_running"
      fi
      systemctl --quiet kill --signal=KILL "$unit" || :
    fi
  fi
  systemctl --quiet stop "$unit"
}

# The unit's text is our standard input.
ensure() {
  text=$(cat; echo .)
  text=${text%.}
  is_same=no
  if [ -f "$file" ]; then
    if [ "$(cat "$file"; echo .)" = "$text." ]; then is_same=yes; else stop "$(property KillSignal)" 90000 yes; fi
  fi
  if [ "$is_same" = no ]; then
    printf %s "$text" > "$file.unfinished"
    sync -d "$file.unfinished"
    # As 'systemctl enable' does, which would have systemd read all units once more.
    mkdir -p "${enabled%/*}"
    ln -sfn "$file" "$enabled"
    is_new=$([ -f "$file" ] || echo yes)
    mv "$file.unfinished" "$file"
    # systemd reads a new unit when it is first named. Reading all units takes long, and clients may be waiting for this service.
    [ "$is_new" = yes ] || systemctl daemon-reload
  fi
  : > "$wanted"
  sync -d "$wanted" /var/lib/holdfast/wanted
  read_state
  # One that was killed between its two last steps, by a newer fencing token or with its connection.
  if has NeedDaemonReload=yes || ! has LoadState=loaded; then
    systemctl daemon-reload
    read_state
  fi
  # A unit that cannot be loaded is a bug of Holdfast.
  has LoadState=loaded || { echo "systemd does not take $unit: $(property LoadError)" >&2; exit 1; }
  [ -L "$enabled" ] || systemctl --quiet enable "$unit"
  # Does not wait for the pause before the next start. If the program cannot be started, the unit's state and log show it.
  has SubState=running || systemctl --quiet restart "$unit" || :
}

reload() {
  main=$([ -f "$file" ] && property MainPID || echo 0)
  { [ "$main" != 0 ] && signal_main "$1"; } || exit "$not_running"
}

remove() {
  if [ -f "$file" ]; then stop "$(property KillSignal)" 90000 yes; fi
  rm -f "$wanted" "$file" "$enabled"
  if [ "$(property LoadState)" != not-found ]; then
    systemctl daemon-reload
    systemctl --quiet reset-failed "$unit" 2> /dev/null || :
  fi
}

root_lock services 180
"$verb" "$@"
