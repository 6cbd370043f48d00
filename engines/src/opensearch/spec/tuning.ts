import type { ServerSize, TuningSpec } from '@holdfast/domain';

/** What Java needs besides its heap. */
export const JAVA_OWN_MIB = 256;
const HEAP_MIB_MIN = 256;
/** A larger heap needs wider pointers, and holds less. */
const HEAP_MIB_MAX = 30 * 1024;

/** Half of the memory: searches need the rest as page cache. */
export const heapMibOf = ({ memoryBytes }: ServerSize): number =>
  Math.min(Math.max(32 * Math.floor((memoryBytes / 1024 ** 2 - JAVA_OWN_MIB) / 64), HEAP_MIB_MIN), HEAP_MIB_MAX);

export const TUNING: TuningSpec = { settingsFor: (size) => ({ heap: `${heapMibOf(size)}m` }), needsRestart: true };
