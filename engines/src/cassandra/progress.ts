// nodetool reports no progress, and a wait whose text stands still is ended while a member is unreachable.
import type { Peers, PeerWait } from '@holdfast/domain';
import { withSession, type Session } from './session.js';

const INTERVAL_MS = 60_000;

const bytesOn = async (session: Session): Promise<number[]> => {
  const streams = await session.rows<{ status: string; bytes_received: unknown }>('SELECT status, bytes_received FROM system_views.streaming');
  const tasks = await session.rows<{ kind: string; progress: unknown }>('SELECT kind, progress FROM system_views.sstable_tasks');
  return [
    ...streams.filter(({ status }) => !/success|failure/i.test(status)).map((stream) => Number(stream.bytes_received)),
    ...tasks.filter(({ kind }) => /validation|index/i.test(kind)).map((task) => Number(task.progress)),
  ];
};

/** What the running streams, validations and index builds of all members have handled so far. */
export const bytesHandled = async ({ members, credentials }: Peers): Promise<number> =>
  (await Promise.all(members.map((node) => withSession(node, credentials.superuser, bytesOn)))).flat().reduce((sum, bytes) => sum + bytes, 0);

/** Adds a measurement, taken in the background, to what is awaited. */
export const measured = ({ signal, onProgress }: PeerWait, measure: () => Promise<number>): PeerWait => {
  let [suffix, dueAt] = ['', performance.now() + INTERVAL_MS];
  const refresh = async (): Promise<void> => {
    dueAt = Infinity;
    suffix = await measure().then(
      (bytes) => `: running tasks have handled ${Math.floor(bytes / 1024 ** 2)} MiB`,
      (error: unknown) => `: progress is unknown (${String(error)})`,
    );
    dueAt = performance.now() + INTERVAL_MS;
  };
  return {
    signal,
    onProgress: (awaited) => {
      if (performance.now() >= dueAt) void refresh();
      onProgress(awaited + suffix);
    },
  };
};
