import { setTimeout as delay } from 'node:timers/promises';
import type { BackupPorts } from '@holdfast/activities';
import { whileSharing, type SharedWork, type Storage } from '@holdfast/infra/storage';
import type { Logger } from 'pino';
import { BackupKeeper } from './backup-keeper.js';
import { KeptClusters } from './kept-clusters.js';
import { repeat } from '../../shared/repeat.js';

/** Advisory lock of the keepers of clusters that belong to no computer: "bkup" in ASCII. */
const KEEPER_LOCK = 0x626b7570;
const RHYTHM = { name: 'Maintaining backups', intervalMs: 3_000 };
/** A worker that takes over many clusters begins so many checks at a time. A check that lasts no longer holds up the next. */
const LOOKS_AT_ONCE = 32;
const LOOK_PATIENCE_MS = 1_000;

type Log = Pick<Logger, 'warn'>;

/** Maintains backups until `stopping` is aborted. A computer's workers share its clusters, and all workers share the clusters tied to no computer. */
export const keepBackups = async (ports: BackupPorts & Pick<Storage, 'pool'>, workerHost: string, logger: Log, stopping: AbortSignal): Promise<void> => {
  const share = (lock: number, host?: string): Promise<void> =>
    repeat({ ...RHYTHM, logger, signal: stopping }, async () => {
      await whileSharing(ports.pool, lock, new BackupKeepers(ports, host, logger, stopping));
    });
  await Promise.all([share(Number.parseInt(workerHost.slice(0, 7), 16), workerHost), share(KEEPER_LOCK)]);
};

/** Runs a keeper for each cluster in this worker's share. */
class BackupKeepers implements SharedWork {
  private readonly keepers = new Map<string, BackupKeeper>();
  private readonly youngLooks = new Set<Promise<unknown>>();
  private ticking: string | undefined;

  constructor(
    private readonly ports: BackupPorts,
    private readonly host: string | undefined,
    private readonly logger: Log,
    private readonly stopping: AbortSignal,
  ) {}

  busyKeys(): string[] {
    return [...this.keepers].flatMap(([clusterId, { looking }]) => (clusterId === this.ticking || looking !== undefined ? [clusterId] : []));
  }

  async run(isOurs: (clusterId: string) => boolean, lost: AbortSignal): Promise<void> {
    const clusters = new KeptClusters(this.ports.store);
    const signal = AbortSignal.any([this.stopping, lost]);
    await repeat({ ...RHYTHM, logger: this.logger, signal }, async () => {
      for (const clusterId of await clusters.list()) {
        if (signal.aborted) return;
        if (isOurs(clusterId)) await this.tick(clusterId);
        else this.dismiss(clusterId);
        if (this.youngLooks.size >= LOOKS_AT_ONCE) await Promise.race(this.youngLooks);
      }
    }).finally(() => [...this.keepers.values()].forEach((keeper) => keeper.stop()));
  }

  private dismiss(clusterId: string): void {
    this.keepers.get(clusterId)?.stop();
    this.keepers.delete(clusterId);
  }

  private async tick(clusterId: string): Promise<void> {
    const keeper = this.keepers.get(clusterId) ?? new BackupKeeper(this.ports, clusterId, this.logger);
    this.keepers.set(clusterId, keeper);
    const before = keeper.looking;
    this.ticking = clusterId;
    await keeper.tick(this.host).finally(() => (this.ticking = undefined));
    if (keeper.looking === undefined || keeper.looking === before) return;
    const young: Promise<unknown> = Promise.race([keeper.looking, delay(LOOK_PATIENCE_MS)]).then(() => this.youngLooks.delete(young));
    this.youngLooks.add(young);
  }
}
