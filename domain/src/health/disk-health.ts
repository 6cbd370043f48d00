// What a full disk means for a cluster. A restart, a repair or a successor with the same data and the same disk does not cure it.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { bytesInWords } from '../catalogue/tuning-spec.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import type { DiskSpace } from '../ports/disk-keeper.js';
import type { DiskContents, NodeFinding, NodeReading } from './node-reading.js';

/** A disk counts as full below both limits: a few segments of log or one temporary file can take the rest. */
export const FULL_DISK_SHARE = 0.05;
export const FULL_DISK_BYTES = 256 * 1024 ** 2;
/** A full disk causes at most one automatic failover of a cluster within this time. */
export const DISK_FAILOVER_INTERVAL_MS = 24 * 3_600_000;

export const isDiskFull = ({ diskFreeBytes, diskTotalBytes }: DiskSpace): boolean =>
  diskFreeBytes < Math.min(FULL_DISK_BYTES, diskTotalBytes * FULL_DISK_SHARE);

export const hasFullDisk = (reading: NodeFinding | undefined): boolean => reading?.disk?.fullness === 'full';

/** The disk is full, or was a moment ago and the server is not back yet. */
export const waitsForDisk = (reading: NodeFinding): boolean => reading.disk?.fullness !== undefined;

/** Whether the disk explains why a server does not answer. It explains no silent or crashed machine. */
export const isStoppedByDisk = (reading: NodeFinding): boolean =>
  waitsForDisk(reading) && reading.isQuiet !== true && reading.isSilent !== true && reading.hasCrashed !== true;

export const ADVICE_FOR_FULL_DISK =
  'Enlarge the disk, or remove files that are not the database’s: the server then recovers by itself. Never delete its log by hand. ' +
  'See "A full disk" in docs/how-to/troubleshoot.md.';

const PARTS: Readonly<Record<keyof DiskContents, string>> = {
  dataBytes: 'data',
  logBytes: 'log',
  relayBytes: 'relay log',
  keptBytes: 'preserved data',
  workBytes: 'work files of backups and copies',
  otherBytes: 'other files',
};

/** A sentence with the largest parts first, or empty if they are not known. */
export const contentsInWords = (contents: DiskContents | undefined): string => {
  const parts = (Object.keys(PARTS) as (keyof DiskContents)[]).map((part) => ({ bytes: contents?.[part] ?? 0, what: PARTS[part] }));
  const told = parts.filter(({ bytes }) => bytes >= 1024 ** 2).sort((one, other) => other.bytes - one.bytes);
  return told.length === 0 ? '' : `It holds ${told.map(({ bytes, what }) => `${bytesInWords(bytes)} of ${what}`).join(', ')}.`;
};

/**
 * Explains why no replica takes over from a primary that its disk has stopped. Its data is intact, so nothing is risked for a failover.
 * @param replicas the active ones
 */
export const whyDiskHoldsFailover = (
  spec: EngineSpec,
  cluster: ExistingCluster,
  primary: NodeReading,
  replicas: readonly NodeReading[],
): string | undefined => {
  if (!isStoppedByDisk(primary)) return undefined;
  if (!hasFullDisk(primary)) return 'Its server restarts within seconds.';
  if (replicas.length === 0) return ADVICE_FOR_FULL_DISK;
  // Any replica may turn out to be the most advanced one.
  if (replicas.some(hasFullDisk) || replicas.every(({ isDiskShort, condition }) => isDiskShort === true || condition === 'unreachable')) {
    return `No replica takes over, since they lack room too or are down. ${ADVICE_FOR_FULL_DISK}`;
  }
  if (confirmsCommits(cluster) && spec.traits.syncCommitSurvivesFailover) return undefined;
  return (
    `No replica takes over, since replicas may lack acknowledged writes. ${ADVICE_FOR_FULL_DISK} ` +
    `To accept that loss: ./holdfast clusters fail-over ${cluster.name}`
  );
};

/** The advice for a fault that a full disk explains, if no other reason holds back its remedy. */
export const adviceForDisk = ({ name }: ExistingCluster, isFailoverDue: boolean): string =>
  isFailoverDue
    ? `${ADVICE_FOR_FULL_DISK} A replica with room takes over automatically only once a day. To let one take over now: ./holdfast clusters fail-over ${name}`
    : ADVICE_FOR_FULL_DISK;
