import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { open, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { MachineListing } from '@holdfast/domain';
import { readUntil } from '../../waiting/index.js';
import { openFiles, processIds, processTable, readProc, sendSignal, type ProcessIdentity } from '../../processes/index.js';

/** The directories of one machine, and the user that runs its programs. */
export interface MachinePlace {
  readonly machineId: string;
  /** Labels, services and markers. Only Holdfast writes here. */
  readonly directory: string;
  /** The machine's user may write here and nowhere else. */
  readonly dataDirectory: string;
  /** Absent: as the user that Holdfast runs as. */
  readonly runAs?: UserIds;
  /** By the name of the service. */
  readonly pidFiles?: ReadonlyMap<string, readonly string[]>;
}

export interface UserIds {
  readonly uid: number;
  readonly gid: number;
}

export const placeOf = (directory: string, machineId: string, runAs: UserIds | undefined): MachinePlace => ({
  machineId,
  directory,
  dataDirectory: join(directory, 'data'),
  ...(runAs ? { runAs } : {}),
});

export const LABELS_FILE = 'machine.json';
export const SERVICES_FOLDER = 'services';
export const COMMANDS_FOLDER = 'commands';

/** The worker's own environment is not passed on: it may contain tokens and keys. */
export const baseEnvironment = (place: MachinePlace): Record<string, string> => ({
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  HOME: place.dataDirectory,
  LANG: 'C.UTF-8',
});

const OTHERS_MAY_ENTER = 0o001;

/** The outermost folder on the way there that other users may not enter. */
export const firstClosedFolder = (folder: string): string | undefined => {
  const parent = dirname(folder);
  const above = parent === folder ? undefined : firstClosedFolder(parent);
  return above ?? ((statSync(folder).mode & OTHERS_MAY_ENTER) === 0 ? folder : undefined);
};

/** Written last when a machine is created: a directory without labels is incomplete. */
interface MachineLabels {
  readonly machineId: string;
  readonly clusterId: string;
  readonly operationId?: string;
  readonly name: string;
  readonly address: string;
  readonly ports: readonly number[];
  readonly createdAt: string;
}

const QUARANTINE_MARK = 'quarantined-at';

export const readLabels = (directory: string): MachineLabels | undefined => {
  const text = read(join(directory, LABELS_FILE));
  return text === undefined ? undefined : (JSON.parse(text) as MachineLabels);
};

export const writeLabels = (directory: string, labels: MachineLabels): Promise<void> => replaceFile(join(directory, LABELS_FILE), `${JSON.stringify(labels, null, 2)}\n`, 0o644);

export const markQuarantined = (directory: string, at: Date): Promise<void> => replaceFile(join(directory, QUARANTINE_MARK), `${at.toISOString()}\n`, 0o644);

export const QUARANTINE_MARK_FILE = QUARANTINE_MARK;

/** Names of the machines' directories in a folder; empty when there is no such folder. */
export const machineIdsIn = (folder: string): string[] =>
  (unlessMissing(() => readdirSync(folder, { withFileTypes: true })) ?? []).filter((entry) => entry.isDirectory()).map((entry) => entry.name);

/** Undefined when it was removed meanwhile. One that is half made has only an id and the time of its directory. */
export const listingOf = (folder: string, machineId: string, state: MachineListing['state']): MachineListing | undefined => {
  const directory = join(folder, machineId);
  const bornAt = birthOf(directory);
  if (bornAt === undefined) return undefined;
  const labels = readLabels(directory);
  const mark = state === 'quarantined' ? read(join(directory, QUARANTINE_MARK))?.trim() : undefined;
  return {
    machineId,
    clusterId: labels?.clusterId ?? '',
    ...(labels?.operationId === undefined ? {} : { operationId: labels.operationId }),
    name: labels?.name ?? machineId,
    address: labels?.address ?? '',
    createdAt: labels?.createdAt ?? bornAt.toISOString(),
    state,
    ...(mark === undefined ? {} : { quarantinedAt: mark }),
  };
};

const birthOf = (directory: string): Date | undefined => statSync(directory, { throwIfNoEntry: false })?.birthtime;

const read = (path: string): string | undefined => unlessMissing(() => readFileSync(path, 'utf8'));

/** Returns undefined if the file or folder does not exist. */
export const unlessMissing = <T>(access: () => T): T | undefined => {
  try {
    return access();
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code !== 'ENOENT') throw problem;
    return undefined;
  }
};

/** Replaces the file atomically. With `durable`, it is on disk on return. */
export const replaceFile = async (path: string, content: string, mode: number, durable = true): Promise<void> => {
  const unfinished = `${path}.${randomBytes(6).toString('hex')}`;
  const file = await open(unfinished, 'wx', mode);
  try {
    await file.writeFile(content);
    if (durable) await file.sync();
  } finally {
    await file.close();
  }
  await rename(unfinished, path);
  if (durable) await syncFolder(dirname(path));
};

const syncFolder = async (path: string): Promise<void> => {
  const folder = await open(path, 'r');
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
};

export type { ProcessIdentity };
export type IsMarker = (path: string, holderPid: number) => boolean;

/** Short, because clients wait for a stop during a switchover. One check takes about 20 µs. */
const LOOK_EVERY_MS = 3;

export const { identifyProcess, isAlive, signalProcess } = processTable('last-thread');

/** Words of a line "pid start boot", as the supervisor writes them; undefined when it is not such a line. */
export const parseIdentity = (text: string): ProcessIdentity | undefined => {
  const [pid, startTicks, boot] = text.trim().split(' ');
  if (!pid || !startTicks || !boot || !/^\d+$/.test(pid)) return undefined;
  return { pid: Number(pid), startTicks, bootId: boot };
};

/** Kills a process group by its leader's PID. Does nothing if the group is empty. */
export const killGroup = (leaderPid: number): void => void sendSignal(-leaderPid, 'SIGKILL');

/** Returns false if a process is still alive at the timeout, or if `isGivenUp` returns true. */
export const waitUntilGone = async (identities: readonly ProcessIdentity[], timeoutMs: number, isGivenUp = (): boolean => false): Promise<boolean> => {
  const areGone = (): boolean => !identities.some(isAlive);
  return readUntil(areGone, (gone) => gone || isGivenUp(), { timeoutMs, intervalMs: LOOK_EVERY_MS });
};

/**
 * Returns the other processes that have a marker file open. Every process of a machine inherits one, which identifies it even after it
 * has started a new session or changed its name and environment (as PostgreSQL does). Only root sees other users' processes.
 */
export const holdersOf = (isMarker: IsMarker): ProcessIdentity[] =>
  processIds()
    .filter((pid) => pid !== process.pid && openFiles(pid).some((path) => isMarker(path, pid)))
    .map(identifyProcess)
    .filter((identity) => identity !== undefined);

export const programName = (pid: number): string => (readProc(pid, 'comm') || 'a process that ended meanwhile').trim();
