import type { Machine } from '@holdfast/domain';

/**
 * `sh -c SCRIPT sh FILE...`, as the machine's account, in its data directory. A server refuses to start if any process of its user has
 * the pid in its pid file, or if that file is empty. Both happen after a power cut, so the pid is not trusted.
 *
 * A server enters the file's folder before it writes the file, and its children stay there. So a file is kept as long as any process
 * works in that folder. A process that has changed its user hides its working directory, and is known by its arguments.
 */
export const REMOVE_STALE_PID_FILES = `is_used() {
  for process in /proc/[0-9]*; do
    if [ "$process/cwd" -ef "\${1%/*}" ]; then return 0; fi
  done
  { read -r pid || [ -n "$pid" ]; } < "$1" || return 1
  case $pid in '' | *[!0-9]*) return 1 ;; esac
  [ ! -e "/proc/$pid/cwd" ] && grep -qsF -- "$PWD/" "/proc/$pid/cmdline"
}
for file; do
  if [ -f "$file" ] && ! is_used "$file"; then
    rm -f -- "$file" || exit
    echo "holdfast: removed $file, which a server left when it was killed"
  fi
done
`;

const TIMEOUT_MS = 60_000;

/** For a server that is run as a command. Machines do this by themselves before they start a service: see `PidFiles`. */
export const removeStalePidFiles = async (machine: Machine, files: readonly string[]): Promise<void> => {
  await machine.run({ argv: ['sh', '-c', REMOVE_STALE_PID_FILES, 'sh', ...files], timeoutMs: TIMEOUT_MS });
};
