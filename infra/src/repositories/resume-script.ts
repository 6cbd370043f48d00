/** How long a download that has begun waits for the repository to come back. */
const RESUME_SECONDS = 900;
const PATIENCE_SECONDS_MIN = 60;

/** Begins the lines by which `get` shows that it is at work while it delivers nothing. */
export const SKIPPED = 'skipped';

/**
 * Downloads that go on after a broken connection (see store-scripts.ts). `@{` stands for the shell's `${`.
 *
 * A store defines `is_passing STATUS`, which tells from the file `$said` whether another try may succeed.
 */
export const RESUME_SCRIPT = String.raw`
# How long to wait for the first byte. Only long work does, whose folder HOLDFAST_WORK_BEGAN dates: as long as it has run, which a new start would cost.
patience() {
  local began seconds
  began=$(stat -c %Y -- "@{HOLDFAST_WORK_BEGAN:-}" 2> /dev/null) || { echo 0; return; }
  seconds=$(($(date +%s) - began))
  echo $((seconds < ${PATIENCE_SECONDS_MIN} ? ${PATIENCE_SECONDS_MIN} : seconds > ${RESUME_SECONDS} ? ${RESUME_SECONDS} : seconds))
}

# resuming COMMAND...: calls the command with the number of bytes that it has printed so far, until it succeeds. Leaves their sum in resumed_bytes.
resuming() {
  local said=$tmp/download.$BASHPID since=$SECONDS pause=0 limit= statuses bytes
  resumed_bytes=0
  while :; do
    "$@" $resumed_bytes 2> "$said" | widely dd bs=1M 2> "$said.copied"
    statuses=("@{PIPESTATUS[@]}")
    [ "@{statuses[1]}" = 0 ] && { read -r _ && read -r _ && read -r bytes _; } < "$said.copied" || return 1
    resumed_bytes=$((resumed_bytes + bytes))
    [ "@{statuses[0]}" != 0 ] || break
    if [ "$bytes" -gt 0 ]; then since=$SECONDS pause=0 limit=${RESUME_SECONDS}; else pause=$((pause < 15 ? pause + 1 : 15)); fi
    if [ $((SECONDS - since)) -ge "@{limit:=$(patience)}" ] || ! is_passing "@{statuses[0]}"; then
      cat "$said" >&2
      return 1
    fi
    sleep $pause
  done
  rm -f "$said" "$said.copied"
}
is_refused_by_ssh() { grep -qE 'Permission denied|Host key verification' "$said"; }

# Passes its input on without so many first bytes.
skip_bytes() {
  perl -e 'my ($left, $action, $told) = @ARGV;
    $action ne "get" or open(PROGRESS, ">&=", 6) or die "$!\n";
    while ($left > 0) {
      $left -= sysread(STDIN, my $piece, $left < 1 << 20 ? $left : 1 << 20) || exit 1;
      syswrite(PROGRESS, "${SKIPPED} " . ($told = time) . "\n") if $action eq "get" && time != $told;
    }
    exec "cat"' "$1" "$action"
}
`.replaceAll('@{', '${');
