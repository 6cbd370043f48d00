import type { ServerSize, TuningSpec } from '@holdfast/domain';

/** Above this, Java's pointers double in size. */
const HEAP_MIB_MAX = 31 * 1024;

/** The rest is for the server's memory outside the heap, the page cache, and the sandbox that proves a backup. */
export const heapMibFor = ({ memoryBytes }: ServerSize): number => {
  const mib = memoryBytes / 1024 ** 2;
  return Math.floor(Math.min(Math.max(512, mib / 2 - 512), HEAP_MIB_MAX));
};

export const TUNING: TuningSpec = { settingsFor: (size) => ({ heap: `${heapMibFor(size)}m` }), needsRestart: true };
