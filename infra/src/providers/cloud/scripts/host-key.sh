#!/bin/sh
# Gives a new cloud machine its own host key. Can be repeated. As root: sh host-key.sh create | use
set -eu
. ../../debian/scripts/root-lock.sh
key=/etc/ssh/holdfast_host_key
# Scanners must not use up the places for new connections: a failover needs one.
settings="HostKey $key
PasswordAuthentication no
KbdInteractiveAuthentication no
LoginGraceTime 20
MaxStartups 100:30:300
PerSourceMaxStartups 20"

# Prints the fingerprint of a host key that never leaves the machine. cloud-init holds apt's lock until it ends; a vendor's script that fails in it does no harm.
create() {
  cloud-init status --wait >&2 || echo 'cloud-init has reported an error.' >&2
  root_lock boot
  if [ ! -s $key.pub ]; then
    rm -f $key
    ssh-keygen -q -t ed25519 -N '' -f $key
  fi
  sync -f $key
  ssh-keygen -lf $key.pub | cut -d ' ' -f 2
}

# sshd takes the first value of a setting, hence the file's name. A reload fails where sshd is socket-activated; sessions survive a restart.
use() {
  root_lock boot
  echo "$settings" > /etc/ssh/sshd_config.d/00-holdfast.new
  mv /etc/ssh/sshd_config.d/00-holdfast.new /etc/ssh/sshd_config.d/00-holdfast.conf
  rm -f /etc/ssh/ssh_host_ed25519_key*
  sync -f $key
  systemctl restart ssh
}

"$@"
