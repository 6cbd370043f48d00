import type { DiskContents, Machine } from '@holdfast/domain';

const TIMEOUT_MS = 60_000;

/** Prints the KiB of the machine's folder, the server's folder, the preserved data and the log. Files vanish while du runs, which is no failure. */
const scriptFor = (dataFolder: string, logFiles: string): string =>
  `size() { nice du -c -s -k -- "$@" 2> /dev/null | tail -n 1 | cut -f 1; }; for each in . ${dataFolder} kept '${logFiles}'; do echo "0$(size $each)"; done`;

/**
 * Measures what a node keeps on its disk. Writes nothing, so it works on a full one.
 * @param logFiles shell patterns, inside `dataFolder`
 */
export const surveyOf =
  (dataFolder: string, ...logFiles: readonly string[]) =>
  async (machine: Machine): Promise<DiskContents> => {
    const script = scriptFor(dataFolder, logFiles.map((pattern) => `${dataFolder}/${pattern}`).join(' '));
    const { stdout } = await machine.run({ argv: ['sh', '-c', script], timeoutMs: TIMEOUT_MS });
    const { diskTotalBytes, diskFreeBytes } = await machine.metrics();
    const [own = NaN, server = NaN, keptBytes = NaN, logBytes = NaN] = stdout.split('\n', 4).map((kib) => 1024 * Number.parseInt(kib, 10));
    if (![own, server, keptBytes, logBytes].every(Number.isSafeInteger)) throw new Error(`On ${machine.id}: du gave no sizes for ${machine.dataDirectory}.`);
    const rest = (whole: number, part: number): number => Math.max(0, whole - part);
    const otherBytes = rest(diskTotalBytes - diskFreeBytes, own);
    return { dataBytes: rest(server, logBytes), logBytes, keptBytes, workBytes: rest(own, server + keptBytes), otherBytes };
  };
