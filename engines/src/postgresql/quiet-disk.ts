const UNWRITTEN_KIB_MAX = 256 * 1024;

/**
 * Defines `is_quiet`, which succeeds if the kernel has little left to write. One flush of the file system is then faster than an fsync of
 * each file. Otherwise it could wait for other writers on the same disk.
 */
export const IS_QUIET = `is_quiet() {
  awk '/^(Dirty|Writeback):/ { kib += $2 } END { exit (kib > ${UNWRITTEN_KIB_MAX}) }' /proc/meminfo
}`;
