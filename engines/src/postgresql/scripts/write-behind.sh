# shellcheck shell=sh
# write_behind DIRECTORY COMMAND...: runs a command that fills the directory. Meanwhile it asks the kernel to begin writing the large files, so that
# the fsync afterwards has little left to do. After 30 s the kernel does that by itself. Unlike an fsync, the request takes no write error away from the later one.
write_behind() {
  (
    cd /
    for _ in $(seq 120); do sleep 0.25; find "$1" -type f -size +32M -exec dd if={} iflag=nocache count=0 ';'; done
    # Keeps its process id until the kill.
    while kill -0 $$; do sleep 1; done
  ) > /dev/null 2>&1 &
  shift
  "$@"
  set -- $?
  kill $! 2> /dev/null
  return "$1"
}
