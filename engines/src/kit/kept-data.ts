import type { EngineNode, Inspection, KeptData, Machine, MachineMetrics, ServiceSpec } from '@holdfast/domain';
import { bytesInWords } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { EngineNodeError, LOG_TAIL_LINES, unlessSilent } from './node-errors.js';
import { LONGEST_MS, runWhileWriting, waitFor } from '@holdfast/infra/waiting';

/** Folder in a machine's data directory; each entry is one piece of former data, named after the time when it was moved there. */
const KEPT = 'kept';
/** A copy in progress. The sweeper removes hidden entries only when they expire, not to free space. */
const UNFINISHED = `${KEPT}/.unfinished`;
export const KEPT_DAYS = 7;
/** Former data may not take the last part of a disk: when less than this is free, the oldest is removed. */
export const FREE_PERCENT_MIN = 15;
export const FREE_BYTES_ENOUGH = 32 * 1024 ** 3;
const TOOL_TIMEOUT_MS = 60_000;
/** For commands whose time grows with the data: as long as their activity may run. The step's deadline reports a slow one without ending it. */
export const COPY_TIMEOUT_MS = LONGEST_MS;

/** Name of an inspection's service, and of its folder in the machine's data directory. */
export const INSPECTION = 'inspection';
export const INSPECTED_DATA = `${INSPECTION}/data`;

/** The same for the inspection of a backup. Its server ends when the folder is removed. */
export const BACKUP_INSPECTION = 'backup-inspection';

export const SWEEPER = 'kept-data';
const SWEEPER_SCRIPT = 'sweep-kept-data.sh';
export const sweeperScript = readScript(import.meta.url, 'scripts/sweep-kept-data.sh');
export const DISK_GUARD = readScript(import.meta.url, 'scripts/disk-guard.sh');

/** How much must be free so that former data may stay on the disk when `bytes` more are written to it. */
export const freeBytesBesideKept = ({ diskTotalBytes }: MachineMetrics, bytes: number): number => bytes + Math.min((diskTotalBytes * FREE_PERCENT_MIN) / 100, FREE_BYTES_ENOUGH);

export const hasRoomBesideKept = async (machine: Machine, bytes: number): Promise<boolean> => {
  const metrics = await machine.metrics();
  return metrics.diskFreeBytes >= freeBytesBesideKept(metrics, bytes);
};

export const sizeOnDisk = async (machine: Machine, path: string, signal?: AbortSignal): Promise<number> => {
  const { stdout } = await machine.run({ argv: ['du', '-s', '-B1', '--', absolute(machine, path)], timeoutMs: COPY_TIMEOUT_MS, ...(signal ? { signal } : {}) });
  return Number.parseInt(stdout, 10);
};

/**
 * Chooses the path and expiry of kept data, and starts the sweeper. Record the result before moving the data, so that a retry after a
 * crash can find it.
 */
export const planToKeep = async (machine: Machine, contents: KeptData['contents'], now = new Date()): Promise<KeptData> => {
  await ensureSweeper(machine);
  const name = now.toISOString().replace(/[:.]/g, '-');
  return { path: absolute(machine, `${KEPT}/${name}`), contents, keptUntil: new Date(now.getTime() + KEPT_DAYS * 24 * 60 * 60_000).toISOString() };
};

/** A sweeper that an earlier version started still runs its old script. */
export const restartSweeper = async (machine: Machine): Promise<void> => {
  await machine.removeService(SWEEPER);
  await ensureSweeper(machine);
};

export const ensureSweeper = async (machine: Machine): Promise<void> => {
  await machine.writeFile(SWEEPER_SCRIPT, sweeperScript);
  await machine.ensureService({ name: SWEEPER, argv: ['/bin/sh', absolute(machine, SWEEPER_SCRIPT)], stopSignal: 'SIGTERM' });
};

/** Moves by renaming, which is cheap and atomic for each path. */
export const moveToKept = async (machine: Machine, kept: KeptData, paths: readonly string[]): Promise<void> => {
  await machine.run({ argv: ['mkdir', '-p', kept.path], timeoutMs: TOOL_TIMEOUT_MS });
  // In several calls: an argument list has a limit, and a log may have thousands of files.
  for (let at = 0; at < paths.length; at += 500) {
    const some = paths.slice(at, at + 500).map((path) => absolute(machine, path));
    await machine.run({ argv: ['mv', '-t', kept.path, '--', ...some], timeoutMs: TOOL_TIMEOUT_MS });
  }
};

/** Returns when the copy is on disk. Uses reflinks if the file system supports them. */
export const copyToKept = async (machine: Machine, kept: KeptData, paths: readonly string[], signal: AbortSignal): Promise<void> => {
  await machine.removePath(UNFINISHED);
  await machine.run({ argv: ['mkdir', '-p', absolute(machine, UNFINISHED)], timeoutMs: TOOL_TIMEOUT_MS });
  for (let at = 0; at < paths.length; at += 500) {
    const some = paths.slice(at, at + 500).map((path) => absolute(machine, path));
    await runWhileWriting(machine, UNFINISHED, { argv: ['cp', '-a', '--reflink=auto', '-t', absolute(machine, UNFINISHED), '--', ...some], signal });
  }
  await machine.run({ argv: ['sync', '-f', absolute(machine, UNFINISHED)], timeoutMs: COPY_TIMEOUT_MS, signal });
  await machine.run({ argv: ['mv', '-T', absolute(machine, UNFINISHED), kept.path], timeoutMs: TOOL_TIMEOUT_MS });
};

const absolute = (machine: Machine, path: string): string => `${machine.dataDirectory.replace(/\/+$/, '')}/${path}`;

const TRY_CLONE = `folder=$(mktemp -d .clone-XXXXXX) || exit
head -c 8192 /dev/urandom > "$folder/file" && cp --reflink=always "$folder/file" "$folder/clone"
status=$?
rm -r "$folder"
exit $status`;

/** Reports whether copies in the machine's data directory share their blocks. It is tried, since that depends on versions and options of the file system. */
export const canClone = async (machine: Machine): Promise<boolean> => (await machine.exec({ argv: ['sh', '-c', TRY_CLONE], timeoutMs: TOOL_TIMEOUT_MS })).exitCode === 0;

/** A read-only server beside the node's own. */
export interface SecondServer extends Omit<Inspection, 'kept'> {
  /** Holds its data directory, `data`. Also the name of its service. */
  readonly folder: string;
  /** A program that runs the server, and stops it at SIGTERM. */
  readonly launcher?: ServiceSpec['argv'];
}

/** Room for what both servers write after the copy, before the sweeper removes it. */
const MARGIN_RATIO = 0.25;
const START_TIMEOUT_MS = 5 * 60_000;
const START_POLL_MS = 100;
const STOP_TIMEOUT_MS = 5_000;

/** Trying again does not help. */
class CannotInspect extends EngineNodeError {
  override readonly name = 'CannotInspect';
}

/**
 * Makes a new copy of the kept data: a server changes the files that it starts on.
 *
 * @param directory name of the data directory within the kept folder
 */
export const copyForInspection = async (inspection: Inspection, directory: string): Promise<SecondServer> => {
  const { node, kept, signal } = inspection;
  const { machine, name } = node;
  const source = `${kept.path}/${directory}`;
  const limits = { timeoutMs: COPY_TIMEOUT_MS, signal };
  await endInspection(node);
  if (!(await machine.fileExists(source))) throw new CannotInspect(name, `${kept.path} was removed. Data is kept until ${kept.keptUntil}, or until the disk is nearly full.`);
  const bytes = Number.parseInt((await machine.run({ argv: ['du', '-s', '-B1', '--', source], ...limits })).stdout, 10);
  const copies = (await canClone(machine)) ? 0 : 1;
  if (!(await hasRoomBesideKept(machine, bytes * (copies + MARGIN_RATIO)))) throw new CannotInspect(name, `a copy of ${bytesInWords(bytes)} would nearly fill its disk. Free disk space, or copy ${source} to another machine.`);
  await restartSweeper(machine);
  await machine.run({ argv: ['mkdir', '-m', '700', INSPECTION], ...limits });
  await machine.run({ argv: ['cp', '-a', '--reflink=auto', '--', source, INSPECTED_DATA], ...limits });
  return { ...inspection, folder: INSPECTION };
};

/** Starts the server, and returns when it says that it is read-only. */
export const serveInspection = async ({ node: { machine, name }, port, signal, folder, launcher }: SecondServer, service: Omit<ServiceSpec, 'name'>, isReadOnly: () => Promise<boolean>): Promise<void> => {
  await machine.ensureService({ name: folder, ...service, ...(launcher && { argv: [...launcher, ...service.argv], stopSignal: 'SIGTERM' }) });
  const failure = async (what: string): Promise<Error> => new CannotInspect(name, `the server on port ${port} ${what}.`, await machine.serviceLog(folder, LOG_TAIL_LINES));
  const look = (): Promise<boolean | undefined> =>
    isReadOnly().catch(unlessSilent);
  if (!(await waitFor(look, { timeoutMs: START_TIMEOUT_MS, intervalMs: START_POLL_MS, signal, onTimeout: () => failure('did not start') }))) throw await failure('is not read-only');
};

export const stopInspection = async ({ machine }: EngineNode, folder: string): Promise<void> => {
  if ((await machine.serviceStatus(folder)).state !== 'absent') await machine.stopService(folder, { timeoutMs: STOP_TIMEOUT_MS, killAfterTimeout: true });
  await machine.removeService(folder);
};

export const endInspection = async (node: EngineNode, folder = INSPECTION): Promise<void> => {
  await stopInspection(node, folder);
  await node.machine.removePath(folder);
};

/** The accounts that may log in. The copy has old accounts, which may since have been dropped or given new passwords. */
export const inspectorsOf = ({ credentials: { superuser, application, administrator } }: SecondServer): readonly { readonly user: string; readonly password: string }[] => [
  superuser,
  application,
  ...(administrator === undefined ? [] : [{ user: administrator.username, password: administrator.password }]),
];
