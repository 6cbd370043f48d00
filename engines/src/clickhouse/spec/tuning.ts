import { whyMemoryIsShort, type ServerSize, type TunedSettings, type TuningSpec } from '@holdfast/domain';

/** The server's own defaults allow each cache several GiB, whatever the machine. */
export const settingsFor = ({ memoryBytes }: ServerSize): TunedSettings => {
  const share = (part: number): string => String(Math.floor(memoryBytes * part));
  return {
    max_server_memory_usage: share(0.9),
    merges_mutations_memory_usage_soft_limit: share(0.4),
    mark_cache_size: share(0.1),
    index_mark_cache_size: share(0.025),
  };
};

export const TUNING: TuningSpec = {
  settingsFor,
  needsRestart: false,
  whyTooLarge: (values, memoryBytes) => whyMemoryIsShort('max_memory_usage', Number(values['max_memory_usage'] ?? 0), memoryBytes),
};
