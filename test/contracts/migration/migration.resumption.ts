import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect } from '@jest/globals';
import { type MigrationJob, type Migrator, WorkerStopping } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { PATIENCE_MS, pause } from '../engines/engine.harness.js';

const BULK_BYTES = 1024 ** 2;
/** With this much in the source, one connection of its copy is held. */
export const RESUMED_BYTES = 8 * BULK_BYTES;

export interface HeldCopy {
  /** The same migration, through a network that holds each connection once the source has sent much on it. */
  readonly job: MigrationJob;
  readonly release: () => void;
  /** How many such connections were opened since the interruption, and how many were closed while they were held. */
  readonly faults: () => { opened: number; closed: number };
}

/** Begins a copy, stops its worker in the middle of the data, and calls `work`. */
export const whileCopyIsHeld = async (migrator: Migrator, direct: MigrationJob, work: (held: HeldCopy) => Promise<void>): Promise<void> => {
  const [sockets, held, faults] = [new Set<Socket>(), new Set<Socket>(), { opened: 0, closed: 0 }];
  let [isInterrupted, isReleased] = [false, false];
  const network = createServer((client) => {
    const [source, isLate] = [connect(direct.source.port, direct.source.host), isInterrupted];
    let bytes = 0;
    source.on('data', (piece) => {
      client.write(piece);
      if (bytes >= BULK_BYTES || (bytes += piece.length) < BULK_BYTES) return;
      if (isLate) faults.opened += 1;
      if (!isReleased) held.add(source.pause());
    });
    client.pipe(source);
    // An error closes the socket.
    for (const socket of [client, source]) sockets.add(socket.on('error', () => undefined));
    source.on('close', () => client.end());
    client.on('close', () => {
      if (held.has(source) && !isReleased) faults.closed += 1;
      source.destroy();
    });
  });
  await new Promise<void>((resolve) => network.listen(0, direct.source.host, resolve));
  const job = { ...direct, source: { ...direct.source, port: (network.address() as AddressInfo).port } };
  const release = (): void => {
    isReleased = true;
    for (const socket of held) socket.resume();
  };
  try {
    const worker = new AbortController();
    const first = migrator.copy({ ...job, signal: worker.signal }, () => undefined);
    await Promise.race([first, holdsSoon(async () => expect(held.size).toBeGreaterThan(0), 3 * PATIENCE_MS).then(() => pause(500))]);
    worker.abort(new WorkerStopping());
    await expect(first).rejects.toThrow();
    isInterrupted = true;
    await work({ job, release, faults: () => faults });
  } finally {
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => network.close(resolve));
  }
};

/** Shows that the second attempt lets the first one's copy finish, and that the sides are then equal. */
export const expectResumed = (migrator: Migrator, direct: MigrationJob): Promise<void> =>
  whileCopyIsHeld(migrator, direct, async ({ job, release, faults }) => {
    await migrator.copy(job, (tables) => void (tables.some(({ state }) => state === 'running') && setTimeout(release, 500)));
    expect(faults()).toEqual({ opened: 0, closed: 0 });
    expect(await migrator.compare(job, 'source', () => undefined)).toMatchObject({ differences: [] });
  });
