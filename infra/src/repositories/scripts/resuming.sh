# shellcheck shell=bash disable=SC2154 # uses the variables of repository.sh, which has set -u
# Downloads that go on after a broken connection.
# A store defines `is_passing STATUS`, which tells from the file `$said` whether another try may succeed.

# How long a download that has begun waits for the repository to come back.
resume_seconds=900

# How long to wait for the first byte. Only long work does, whose folder HOLDFAST_WORK_BEGAN dates: as long as it has run, which a new start would cost.
patience() {
  local began seconds
  began=$(stat -c %Y -- "${HOLDFAST_WORK_BEGAN:-}" 2> /dev/null) || { echo 0; return; }
  seconds=$(($(date +%s) - began))
  echo $((seconds < 60 ? 60 : seconds > resume_seconds ? resume_seconds : seconds))
}

# resuming COMMAND...: calls the command with the number of bytes that it has printed so far, until it succeeds. Leaves their sum in resumed_bytes.
resuming() {
  local said=$tmp/download.$BASHPID since=$SECONDS pause=0 limit='' statuses bytes
  resumed_bytes=0
  while :; do
    "$@" $resumed_bytes 2> "$said" | widely dd bs=1M 2> "$said.copied"
    statuses=("${PIPESTATUS[@]}")
    [ "${statuses[1]}" = 0 ] && { read -r _ && read -r _ && read -r bytes _; } < "$said.copied" || return 1
    resumed_bytes=$((resumed_bytes + bytes))
    [ "${statuses[0]}" != 0 ] || break
    if [ "$bytes" -gt 0 ]; then since=$SECONDS pause=0 limit=$resume_seconds; else pause=$((pause < 15 ? pause + 1 : 15)); fi
    if [ $((SECONDS - since)) -ge "${limit:=$(patience)}" ] || ! is_passing "${statuses[0]}"; then
      cat "$said" >&2
      return 1
    fi
    sleep $pause
  done
  rm -f "$said" "$said.copied"
}
is_refused_by_ssh() { grep -qE 'Permission denied|Host key verification' "$said"; }
