#!/bin/sh
# Restricts who may connect to the servers. As root: sh firewall.sh admit | restrict PORT... | open
set -eu
. ./root-lock.sh
nft_missing=44
rules=/var/lib/holdfast/access.nft controllers=/var/lib/holdfast/access-of-holdfast.nft
unit=holdfast-access.service
unit_file=/etc/systemd/system/$unit
# An address unused for this long is removed. It is added again when Holdfast next connects from it over SSH.
known_days=14

# Loads the rules before the network is up, and so before servers start. Reloads them when Debian's nftables.service restarts, which flushes all tables.
# Removes them when it is stopped with Holdfast's other units, on release of the machine.
unit_text() {
  cat << END
[Unit]
Description=Who may connect to the servers of Holdfast
DefaultDependencies=no
RequiresMountsFor=/var/lib/holdfast
After=nftables.service
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service
Wants=network-pre.target
Before=network-pre.target shutdown.target
Conflicts=shutdown.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/sbin/nft -f $rules
ExecReload=/usr/sbin/nft -f $rules
ExecStop=-/usr/sbin/nft delete table inet holdfast_access

[Install]
WantedBy=multi-user.target
END
}

is_loaded() { nft list chain inet holdfast_access input > /dev/null 2>&1; }

lock() {
  umask 077
  command -v nft > /dev/null || exit "$nft_missing"
  root_lock access 60
}

# Allows the caller's address: the SSH client's or, in a container, the default gateway's. sudo drops the SSH environment variable,
# so the script searches the parent processes for it.
note_caller() {
  from='' process=$$
  while [ -z "$from" ] && [ "$process" -gt 1 ]; do
    from=$(tr '\0' '\n' < "/proc/$process/environ" | sed -n 's/^SSH_CLIENT=\([0-9a-f.:]*\) .*/\1/p')
    process=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$process/status")
  done
  from=${from#::ffff:}
  [ -n "$from" ] || from=$(ip route show default | sed -n 's/^default via \([0-9.]*\) .*/\1/p' | head -n 1)
  touch $controllers
  if [ -n "$from" ]; then
    case $from in *:*) family=6 ;; *) family=4 ;; esac
    line="add element inet holdfast_access holdfast$family { $from }"
    if ! grep -qxF "$line # $(date +%F)" $controllers; then
      # Those of an earlier version have no day yet. The newest fifty: an address that changes each day must not fill the file.
      sed "/#/!s/$/ # $(date +%F)/" $controllers |
        awk -v own="$line #" -v oldest="$(date -d "-$known_days days" +%F)" 'index($0, own) != 1 && $NF >= oldest' | tail -n 49 > $controllers.new
      echo "$line # $(date +%F)" >> $controllers.new
      mv $controllers.new $controllers
    fi
  fi
}

admit() {
  lock
  note_caller
  if [ -n "$from" ] && is_loaded; then
    { echo "flush set inet holdfast_access holdfast4; flush set inet holdfast_access holdfast6"; cat $controllers; } | nft -f -
  fi
}

# Arguments: PORT...; rules on standard input. Loads the rules before saving them, so that invalid ones fail now and not at boot. Then closes the connections
# of clients that are not allowed. On a kernel without CONFIG_INET_DIAG_DESTROY, those end with their next packet.
restrict() {
  lock
  note_caller
  cat > $rules.new
  nft -f $rules.new
  sync -d $rules.new $controllers
  mv $rules.new $rules
  if [ "$(cat $unit_file 2> /dev/null; echo .)" != "$(unit_text; echo .)" ]; then
    umask 022
    unit_text > $unit_file
    systemctl daemon-reload
  fi
  systemctl --quiet enable $unit
  systemctl start $unit
  ports=
  for port in "$@"; do ports="$ports${ports:+ or }sport = :$port"; done
  is_in() { nft get element inet holdfast_access "$1" "{ $2 }" > /dev/null 2>&1; }
  ss -Htn state established "( $ports )" | while read -r _ _ here there _; do
    [ "${here%:*}" = "${there%:*}" ] || echo "${there%:*}"
  done | sort -u | while read -r peer; do
    client=${peer#[}
    client=${client%]}
    client=${client#::ffff:}
    case $client in *:*) family=6 ;; *) family=4 ;; esac
    is_in allowed$family "$client" || is_in holdfast$family "$client" || ss -K -Htn dst "$peer" and "( $ports )" > /dev/null
  done
}

# Removes the restriction, but keeps Holdfast's addresses for the next allowlist.
open() {
  if [ -e $unit_file ]; then
    systemctl --quiet disable --now $unit
    rm -f $unit_file
    systemctl daemon-reload
  fi
  rm -f $rules
  command -v nft > /dev/null || exit 0
  if is_loaded; then nft delete table inet holdfast_access; fi
}

"$@"
