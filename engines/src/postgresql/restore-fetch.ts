// The restore_command of a sandbox, which downloads WAL ahead of the replay.
import type { MachineMetrics } from '@holdfast/domain';
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { freeBytesBesideKept } from '../kit/kept-data.js';
import { type ArchivedFile, SEGMENT_BYTES } from './archived-log.js';

const FETCH = readScript(import.meta.url, 'scripts/fetch-wal.sh');
/** The batch that is being replayed, and those after it. */
const BATCHES = 3;
const [BATCH_SEGMENTS_MIN, BATCH_SEGMENTS_MAX] = [2, 16];

/** Reading ahead takes at most a quarter of the space that is left over. A segment is briefly there twice: encrypted and plain. */
export const batchSegments = (metrics: MachineMetrics, dataBytes: number): number => {
  const spareBytes = metrics.diskFreeBytes - freeBytesBesideKept(metrics, dataBytes);
  return Math.max(BATCH_SEGMENTS_MIN, Math.min(BATCH_SEGMENTS_MAX, Math.floor(spareBytes / 4 / (2 * BATCHES * SEGMENT_BYTES))));
};

/** Lines of equal length, so that the script finds a segment without reading the others. */
export const listOf = (files: readonly ArchivedFile[]): string => {
  const width = files.reduce((most, { name }) => Math.max(most, name.length), 0);
  return files.map(({ file, name }) => `${file} ${name.padEnd(width)}\n`).join('');
};

export const fetchScript = (batchSize: number): string => withArguments(FETCH, [BATCHES, batchSize, 2 ** 32 / SEGMENT_BYTES].map(String));
