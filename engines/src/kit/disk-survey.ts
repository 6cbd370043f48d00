import type { DiskContents, Machine } from '@holdfast/domain';

const TIMEOUT_MS = 60_000;

/** Shell patterns, inside the server's folder. */
interface LogFiles {
  readonly log: readonly string[];
  readonly relay?: string;
}

/** Prints the KiB that each group of patterns takes. Files vanish while du runs, which is no failure. */
const SIZES = 'size() { nice du -c -s -k -- "$@" 2> /dev/null | tail -n 1 | cut -f 1; }; for each; do echo "0$(size $each)"; done';

/** Measures what a node keeps on its disk. Writes nothing, so it works on a full one. */
export const surveyWith =
  (dataFolder: string, { log, relay }: LogFiles) =>
  async (machine: Machine): Promise<DiskContents> => {
    const inData = (pattern: string): string => `${dataFolder}/${pattern}`;
    const groups = ['.', dataFolder, 'kept', log.map(inData).join(' '), ...(relay === undefined ? [] : [inData(relay)])];
    const { stdout } = await machine.run({ argv: ['sh', '-c', SIZES, 'sh', ...groups], timeoutMs: TIMEOUT_MS });
    const { diskTotalBytes, diskFreeBytes } = await machine.metrics();
    const sizes = stdout.split('\n', groups.length).map((kib) => 1024 * Number.parseInt(kib, 10));
    const [own = NaN, server = NaN, keptBytes = NaN, logBytes = NaN, relayBytes = 0] = sizes;
    if (![own, server, keptBytes, logBytes, relayBytes].every(Number.isSafeInteger)) {
      throw new Error(`On ${machine.id}: du gave no sizes for ${machine.dataDirectory}.`);
    }
    const rest = (whole: number, part: number): number => Math.max(0, whole - part);
    const otherBytes = rest(diskTotalBytes - diskFreeBytes, own);
    const dataBytes = rest(server, logBytes + relayBytes);
    return { dataBytes, logBytes, ...(relay !== undefined && { relayBytes }), keptBytes, workBytes: rest(own, server + keptBytes), otherBytes };
  };

/** For an engine without a relay log. */
export const surveyOf = (dataFolder: string, ...log: readonly string[]): ReturnType<typeof surveyWith> => surveyWith(dataFolder, { log });
