import type { EngineNode, KeptData, Machine } from '@holdfast/domain';
import { hasRoomBesideKept, moveToKept, planToKeep } from '../kit/kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { lookAtJob, removeJob } from '@holdfast/infra/node-jobs';
import { peerOf } from '../kit/members.js';
import { NotEnoughDisk } from '../kit/node-errors.js';
import { LAYOUT } from './layout.js';
import type { Server } from './server.js';

const TOOL_TIMEOUT_MS = 60_000;
/** For a folder of millions of files. */
const COUNT_TIMEOUT_MS = 10 * 60_000;
/** Allows for growth of the upstream during the copy, and for data in transit. */
const COPY_SHARE = 1.05;
const COPY_BYTES_BESIDES = 256 * 1024 * 1024;

/** Content of the file that marks a data directory as incomplete: its server does not start, and the next copy replaces it. */
interface Unfinished {
  /** Where the existing data is moved before the copy, if it may exist nowhere else. */
  readonly kept?: KeptData;
  readonly isMoved?: true;
}

const unfinishedOn = async ({ machine }: EngineNode): Promise<Unfinished> => JSON.parse((await readIfThere(machine, LAYOUT.unfinished)) || '{}') as Unfinished;

const mark = ({ machine }: EngineNode, state: Unfinished): Promise<void> => machine.writeFile(LAYOUT.unfinished, JSON.stringify(state), { mode: 0o600 });

/**
 * Marks the node's data to be replaced by a copy of the upstream's.
 *
 * @param isPrecious the data may exist nowhere else, so it is kept for some days: all of it, or only the binary log if the disk has no room for both
 */
export const condemnData = async (node: EngineNode, upstream: EngineNode, isPrecious: boolean, upstreamPosition?: string): Promise<void> => {
  if (!isPrecious) return mark(node, {});
  const hasRoom = await hasRoomBesideKept(node.machine, await copyBytes(upstream));
  await mark(node, { kept: { ...(await planToKeep(node.machine, hasRoom ? 'data' : 'log')), ...(upstreamPosition === undefined ? {} : { upstreamPosition }) } });
};

/**
 * Stops the server and clears its data directory, leaving the `unfinished` marker. A running copy of the upstream is left alone.
 * Returns the location of the former data, if it was kept.
 *
 * @throws NotEnoughDisk before anything is removed, if a copy of the upstream would not fit
 */
export const clearForCopy = async ({ server, node, upstream }: { readonly server: Server; readonly node: EngineNode; readonly upstream: EngineNode }): Promise<{ kept?: KeptData }> => {
  const { machine } = node;
  const state = await unfinishedOn(node);
  if (await isCopying(node, upstream)) return state.kept ? { kept: state.kept } : {};
  await requireRoom(node, upstream, state);
  await mark(node, state);
  await server.stopInAnyCase(node);
  // An interrupted copy may still write to the data directory.
  await removeJob(machine, COPY_SERVICE);
  const { kept, isMoved } = state;
  if (kept && isMoved !== true) {
    await moveToKept(machine, kept, await existing(machine, kept.contents === 'data' ? LAYOUT.data : `${LAYOUT.data}/binlog.*`));
    await mark(node, { kept, isMoved: true });
  }
  await machine.removePath(LAYOUT.data);
  return kept ? { kept } : {};
};

/** Moves a member's data aside, and leaves the mark of an unfinished copy. */
export const discardData = async (server: Server, node: EngineNode, upstream: EngineNode): Promise<KeptData | undefined> => {
  const { machine } = node;
  if ((await machine.fileExists(LAYOUT.data)) && !(await machine.fileExists(LAYOUT.unfinished))) await condemnData(node, upstream, true);
  return (await clearForCopy({ server, node, upstream })).kept;
};

/** The job that runs a copy on the node's machine. */
export const COPY_SERVICE = 'copy';

/** Identifies a copy by its upstream. */
export const orderOf = (upstream: EngineNode): string => JSON.stringify(peerOf(upstream));

/** Reports whether an earlier call started a copy of this upstream that is still running, or whose result has not been read yet. */
export const isCopying = async ({ machine }: EngineNode, upstream: EngineNode): Promise<boolean> =>
  ['running', 'ended'].includes((await lookAtJob(machine, { name: COPY_SERVICE, key: orderOf(upstream) }, 1)).state);

/** Returns the paths that match a shell pattern. */
const existing = async (machine: Machine, pattern: string): Promise<string[]> => {
  const { stdout } = await machine.exec({ argv: ['sh', '-c', `ls -d ${pattern}`], timeoutMs: TOOL_TIMEOUT_MS });
  return stdout.split('\n').filter((path) => path !== '');
};

/** Bytes of a server's data on the disk without its logs, which are not copied. Files that come and go meanwhile make `du` complain. */
export const dataBytes = async (machine: Machine): Promise<number> => {
  const { stdout } = await machine.exec({ argv: ['du', '-s', '-B1', '--exclude=binlog.*', '--exclude=relay*', LAYOUT.data], timeoutMs: COUNT_TIMEOUT_MS });
  return Number(/^\d+/.exec(stdout)?.[0] ?? 0);
};

const copyBytes = async (upstream: EngineNode): Promise<number> => Math.ceil((await dataBytes(upstream.machine)) * COPY_SHARE) + COPY_BYTES_BESIDES;

export const requireRoom = async ({ machine, name }: EngineNode, upstream: EngineNode, { kept, isMoved }: Unfinished = {}): Promise<void> => {
  const staysWhole = kept?.contents === 'data' && isMoved !== true;
  const [needed, { diskFreeBytes }, given] = await Promise.all([copyBytes(upstream), machine.metrics(), staysWhole ? 0 : dataBytes(machine)]);
  if (diskFreeBytes + given < needed) throw new NotEnoughDisk(name, upstream.name, needed, diskFreeBytes + given);
};
