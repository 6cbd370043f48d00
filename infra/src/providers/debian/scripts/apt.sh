# shellcheck shell=sh
# ssh/scripts/installed-by-holdfast.pl recognises the first options in apt's history.
run_apt() { apt-get -q -y -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3 -o Dpkg::Options::=--force-confold -o Dpkg::Options::=--force-confdef "$@"; }

# Repeats a command for five minutes while another program, such as a daily update, has the lock.
# `DPkg::Lock::Timeout` covers neither dpkg itself nor apt's lists.
until_unlocked() (
  export LC_ALL=C
  for _ in $(seq 150); do
    said=$("$@" 2>&1) && exit 0
    code=$?
    case $said in *'locked by another process'* | *'Could not get lock'*) sleep 2 ;; *) break ;; esac
  done
  printf '%s\n' "$said" >&2
  exit "$code"
)

# upgrade NAME=VERSION... [OPTION]
upgrade() { run_apt install --only-upgrade --no-install-recommends --no-remove --fix-broken "$@"; }
