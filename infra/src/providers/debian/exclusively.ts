import { createHash } from 'node:crypto';
import { createServer, type Server } from 'node:net';
import { waitFor } from '../../waiting/index.js';

const RETRY_FIRST_MS = 1;
const RETRY_MAX_MS = 25;

/** Another caller has held the lock for too long. May be retried. */
export class StillBusy extends Error {
  override readonly name = 'StillBusy';
}

/**
 * Runs `work` under a lock, which all processes on this computer share by its name.
 *
 * The lock is a name in Linux's abstract socket namespace, because the kernel releases it when its holder dies. A lock file could be left
 * behind, and two processes could both decide that it is stale.
 *
 * Throws StillBusy after `waitMs`.
 */
export const exclusively = async <T>(name: string, waitMs: number, work: () => Promise<T>): Promise<T> => {
  const lock = await take(name, waitMs);
  try {
    return await work();
  } finally {
    await new Promise((resolve) => lock.close(resolve));
  }
};

const take = async (name: string, waitMs: number): Promise<Server> => {
  const address = `\0holdfast-${createHash('sha256').update(name).digest('hex')}`;
  const onTimeout = (): Error => new StillBusy(`Another process has been changing ${name} for more than ${waitMs} ms.`);
  return waitFor(() => listenAt(address), { timeoutMs: waitMs, intervalMs: (waitedMs) => Math.min(RETRY_FIRST_MS + waitedMs, RETRY_MAX_MS), onTimeout });
};

const listenAt = (address: string): Promise<Server | undefined> =>
  new Promise((resolve, reject) => {
    const server = createServer((stranger) => stranger.destroy());
    server.once('error', (problem: NodeJS.ErrnoException) => (problem.code === 'EADDRINUSE' ? resolve(undefined) : reject(problem)));
    server.listen({ path: address, exclusive: true }, () => resolve(server));
  });
