import { bytesInWords, CommandFailed, type CopyProgress, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { LOG_TAIL_LINES, NodeNotAnswering, NotEnoughDisk, ReplicaNotReady } from '../kit/node-errors.js';
import { isInterruption } from '../kit/resumable.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { STALL_MS, waitFor } from '@holdfast/infra/waiting';
import { conninfoOf } from './configuration.js';
import { ensureOverlay } from './extensions/overlay.js';
import { withKeptSession } from './kept-session.js';
import { COPY_SERVICE, LAYOUT, pathOn, slotNameOf } from './layout.js';
import { alignPassfile, writePassfile } from './passfile.js';
import { renameDirectory, upstreamSettings } from './start.js';
import type { Server } from './server.js';
import { oneRow, type Session, withSession } from './sql.js';
import { claimSlot } from './streaming.js';

/** A copy fails only when it stalls; one that makes progress may take days. */
export const COPY_STALL_TIMEOUT_MS = 10 * 60_000;
/** The end of a copy is noticed after at most a fiftieth of its time, within these bounds. */
const LOOK_INTERVAL_MS = { min: 15, max: 100 };
const PROGRESS_INTERVAL_MS = 2_000;
/** The log that is written during a copy comes on top of the data. */
const LOG_BYTES_DURING_COPY = 256 * 1024 ** 2;
const COPY_SENDER_TIMEOUT = '10min';
const APPLICATION_NAME_BYTES_MAX = 63;
const COPY_SCRIPT = readScript(import.meta.url, 'scripts/copy-once.sh');

export interface Copy {
  readonly server: Server;
  readonly node: EngineNode;
  readonly upstream: EngineNode;
  readonly credentials: EngineCredentials;
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: CopyProgress) => void) | undefined;
}

/** Returns the disk space that a copy of this node needs. */
export const copyBytesOf = async (session: Session): Promise<number> => {
  const { bytes } = await oneRow<{ bytes: string }>(session, 'select sum(pg_tablespace_size(oid))::text as bytes from pg_tablespace');
  return Math.ceil(Number(bytes) * 1.05) + LOG_BYTES_DURING_COPY;
};

/**
 * Copies the upstream's data directory with pg_basebackup, which verifies checksums. WAL is streamed over a second connection that uses the replica's
 * own slot, so the slot advances during a long copy and does not exceed its size limit. An existing data directory is a complete copy.
 *
 * pg_basebackup cannot resume, so it runs as a service on the machine: the copy survives a lost worker or connection, and the next call waits for it.
 * It flushes its own files. `syncfs` would save a fraction of a second, but waits for other writers on the disk and can miss a write error.
 */
export const cloneFrom = async (copy: Copy): Promise<void> => {
  const { server, node, signal } = copy;
  const { machine } = node;
  signal.throwIfAborted();
  if (!(await machine.fileExists(LAYOUT.data))) {
    const argv = await commandOf(copy);
    if (!(await isBeingMade(node, argv))) await begin(copy, argv);
    try {
      await ensureOverlay(node, await server.program(node, 'postgres'));
      await waitForEnd(copy, argv);
    } catch (error) {
      if (!isInterruption(signal.aborted ? signal.reason : error)) await discard(node);
      throw error;
    }
    // Another worker may have waited for the same copy.
    if (!(await machine.fileExists(LAYOUT.data))) await renameDirectory(node, LAYOUT.unfinished, LAYOUT.data);
  }
  await machine.removeService(COPY_SERVICE);
  // The copy brought the upstream's ALTER SYSTEM settings.
  await server.clearAutoConfig(node);
};

type Argv = readonly [string, ...string[]];

/** The copy's application_name. It differs from the node's name, so that the copy never counts as a synchronous replica. */
const applicationName = (node: EngineNode): string => `pg_basebackup ${node.name}`.slice(0, APPLICATION_NAME_BYTES_MAX);

const commandOf = async ({ server, node, upstream, credentials }: Copy): Promise<Argv> => [
  await server.program(node, 'pg_basebackup'),
  // One slow fsync on the new node can delay its replies beyond the usual wal_sender_timeout.
  ...[
    '--dbname',
    conninfoOf({ ...upstreamSettings(node, upstream, credentials), nodeName: applicationName(node) }, {}, [`wal_sender_timeout=${COPY_SENDER_TIMEOUT}`]),
  ],
  ...['--pgdata', pathOn(node, LAYOUT.unfinished)],
  ...['--wal-method', 'stream', '--slot', slotNameOf(node.name), '--checkpoint', 'fast', '--no-password'],
];

/** Reports whether an earlier call started the same copy and it is still running. */
const isBeingMade = async ({ machine }: EngineNode, argv: Argv): Promise<boolean> =>
  (await machine.serviceStatus(COPY_SERVICE)).state === 'running' && (await readIfThere(machine, LAYOUT.copyOrder)) === JSON.stringify(argv);

const begin = async ({ node, upstream, credentials }: Copy, argv: Argv): Promise<void> => {
  const { machine } = node;
  await discard(node);
  const [neededBytes, { diskFreeBytes }] = await Promise.all([withKeptSession(upstream, credentials.superuser, copyBytesOf), machine.metrics()]);
  if (neededBytes > diskFreeBytes) throw new NotEnoughDisk(node.name, upstream.name, neededBytes, diskFreeBytes);
  await claimSlot(upstream, node.name, credentials);
  await Promise.all([
    writePassfile(node, credentials.replication).then(() => alignPassfile(node, upstream, credentials)),
    machine.writeFile(LAYOUT.copyScript, COPY_SCRIPT),
    machine.writeFile(LAYOUT.copyOrder, JSON.stringify(argv)),
  ]);
  await machine.ensureService({
    name: COPY_SERVICE,
    argv: ['/bin/sh', pathOn(node, LAYOUT.copyScript), pathOn(node, LAYOUT.copyResult), pathOn(node, LAYOUT.unfinished), ...argv],
    stopSignal: 'SIGTERM',
  });
};

/** Stops a running copy and removes its files. */
const discard = async ({ machine }: EngineNode): Promise<void> => {
  await machine.removeService(COPY_SERVICE);
  // First, so that a later call takes nothing that is left for a finished copy.
  await machine.removePath(LAYOUT.copyOrder);
  await Promise.all([machine.removePath(LAYOUT.copyResult), machine.removePath(LAYOUT.unfinished)]);
};

const waitForEnd = async (copy: Copy, argv: Argv): Promise<void> => {
  const { server, node, upstream, signal } = copy;
  const { machine } = node;
  const progress = new Progress(copy);
  const begunAt = performance.now();
  const stalled = (): Error =>
    new ReplicaNotReady(node.name, `its copy of ${upstream.name} made no progress for ${server.copyStallTimeoutMs / 1000} s, at ${bytesInWords(progress.doneBytes)}.`);
  const code = await waitFor(
    async () => {
      const result = await readIfThere(machine, LAYOUT.copyResult);
      if (result !== undefined) return Number(result);
      if ((await progress.look()) > server.copyStallTimeoutMs) throw stalled();
      return undefined;
    },
    {
      ...{ timeoutMs: Infinity, signal, onTimeout: stalled },
      get intervalMs() {
        return Math.min(Math.max((performance.now() - begunAt) / 50, LOOK_INTERVAL_MS.min), LOOK_INTERVAL_MS.max);
      },
    },
  );
  if (code !== 0) throw new CommandFailed(machine.id, argv, code, (await machine.serviceLog(COPY_SERVICE, LOG_TAIL_LINES)).join('\n'));
};

/** Tracks the progress of a copy, as reported by the upstream. */
class Progress {
  doneBytes = 0;
  private lookedAt = performance.now();
  private movedAt = performance.now();
  private phase = '';

  constructor(private readonly copy: Copy) {}

  /** Polls every few seconds. Returns how many milliseconds the copy has been stalled. */
  async look(): Promise<number> {
    if (performance.now() - this.lookedAt < PROGRESS_INTERVAL_MS) return 0;
    const { node, upstream, credentials } = this.copy;
    try {
      const [row] = await withSession(upstream, credentials.superuser, (session) =>
        session.query<{ phase: string; done: string | null; total: string | null }>(
          `select phase, backup_streamed::text as done, backup_total::text as total
           from pg_stat_progress_basebackup join pg_stat_replication using (pid) where application_name = $1`,
          [applicationName(node)],
        ),
      );
      // Without a row, everything has been sent, and is being written to the new node's disk; or the copy hangs without its connection.
      const done = row ? Number(row.done ?? 0) : this.doneBytes;
      if (done !== this.doneBytes || (row?.phase ?? '') !== this.phase) this.moved(done, row?.phase ?? '', row?.total);
    } catch (error) {
      if (!(error instanceof NodeNotAnswering)) throw error;
    }
    this.lookedAt = performance.now();
    return this.lookedAt - this.movedAt;
  }

  private moved(doneBytes: number, phase: string, total: string | null | undefined): void {
    // The final fsync shows no progress, so it gets more time.
    Object.assign(this, { doneBytes, phase, movedAt: performance.now() + (phase === '' ? STALL_MS : 0) });
    this.copy.onProgress?.({ doneBytes, ...(total == null ? {} : { totalBytes: Number(total) }) });
  }
}
