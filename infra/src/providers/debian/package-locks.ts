/**
 * Returns a shell command that repeats this one for five minutes while another program, such as a daily update, has the lock.
 * `DPkg::Lock::Timeout` covers neither dpkg itself nor apt's lists.
 */
export const untilUnlocked = (command: string): string => `(for try in $(seq 150); do
  said=$(LC_ALL=C ${command} 2>&1) && exit 0
  code=$?
  case $said in *'locked by another process'* | *'Could not get lock'*) sleep 2 ;; *) break ;; esac
done
printf '%s\\n' "$said" >&2
exit $code)`;
