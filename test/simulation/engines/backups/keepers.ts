import type { BackupPorts } from '@holdfast/activities';
import type { Logger } from 'pino';
import { BackupKeeper } from '../../../../services/worker/src/background/backups/backup-keeper.js';
import { KeptClusters } from '../../../../services/worker/src/background/backups/kept-clusters.js';
import { repeat } from '../../../../services/worker/src/shared/repeat.js';

/** Runs the real keeper of each cluster. `isLeader` stands in for the advisory lock by which workers share them. */
export const keepBackups = (ports: BackupPorts, isLeader: () => boolean, logger: Logger, signal: AbortSignal): Promise<void> => {
  const [clusters, keepers] = [new KeptClusters(ports.store), new Map<string, BackupKeeper>()];
  return repeat({ name: 'Maintaining backups', intervalMs: 3_000, logger, signal }, async () => {
    if (!isLeader()) return keepers.clear();
    for (const id of await clusters.list()) {
      if (!keepers.has(id)) keepers.set(id, new BackupKeeper(ports, id, logger));
      await keepers.get(id)?.tick(undefined);
    }
  });
};
