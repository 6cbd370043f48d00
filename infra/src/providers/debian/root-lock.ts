/** Shell code for root that takes a lock on descriptor 9. Whoever can read a file can hold its lock, so no other user may. */
export const rootLock = (name: string, waitSeconds?: number): string => {
  const path = `/run/holdfast-${name}.lock`;
  return `exec 9> ${path}; chmod 600 ${path}; flock ${waitSeconds === undefined ? '' : `-w ${waitSeconds} `}9`;
};
