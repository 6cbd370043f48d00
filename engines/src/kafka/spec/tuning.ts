import { MIB, type ServerSize, type TunedSettings, type TuningSpec } from '@holdfast/domain';

const within = (least: number, value: number, most: number): number => Math.floor(Math.min(Math.max(value, least), most));

/** Messages are served from the page cache, so most memory is left to the system. */
const heapMebibytes = ({ memoryBytes }: ServerSize): number => within(384, memoryBytes / 4 / MIB, 6144);

export const heapFor = (size: ServerSize): string => `${heapMebibytes(size)}m`;

export const serverSettingsFor = (size: ServerSize): TunedSettings => {
  const cores = size.tunedFor?.cpuCount ?? size.memoryBytes / (2048 * MIB);
  return {
    'log.cleaner.dedupe.buffer.size': String(within(16, heapMebibytes(size) / 24, 256) * MIB),
    'num.io.threads': String(within(4, 2 * cores, 64)),
    'num.network.threads': String(within(1, cores / 2 + 1, 16)),
    'num.recovery.threads.per.data.dir': String(within(2, cores, 32)),
    'num.replica.fetchers': String(within(1, cores / 4, 8)),
  };
};

export const TUNING: TuningSpec = { settingsFor: (size) => ({ heap: heapFor(size), ...serverSettingsFor(size) }), needsRestart: true };
