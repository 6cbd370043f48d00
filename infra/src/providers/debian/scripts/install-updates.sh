#!/bin/sh
# Packages may stop or restart no service but sshd, which rejects logins after its upgrade until it is restarted. An existing policy-rc.d is the
# owner's, and stays. A package that cannot be configured does not end the script, since its next version may be the cure.
# As root, in the unit of update-unit.sh: sh install-updates.sh NAME=VERSION...
set -eu
. ./apt.sh
# shellcheck disable=SC2031 # until_unlocked sets its own.
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 UCF_FORCE_CONFFOLD=1 APT_LISTCHANGES_FRONTEND=none LC_ALL=C.UTF-8
exec > /var/lib/holdfast/update/log 2>&1
trap 'echo "The installation was stopped, or took more than an hour."; exit 1' TERM
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ] || grep -q '^# holdfast' $policy; then
  trap 'rm -f $policy' EXIT
  printf '%s\n' '#!/bin/sh' '# holdfast' 'case " $* " in *" ssh "* | *" ssh.s"*) exit 0 ;; esac' 'exit 101' > $policy
  chmod 755 $policy
fi
until_unlocked dpkg --configure -a --force-confold || :
until_unlocked upgrade "$@"
: > /var/lib/holdfast/update/succeeded
run_apt autoclean
