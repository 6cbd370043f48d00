import { shardPrimariesOf, timeOf, type RestoreSource } from '@holdfast/domain';
import type { BackupActivities, StepContext } from '@holdfast/workflows/contracts';
import { accessFor, type Ports } from './lib/backups/backup-jobs.js';
import { withRestoreGives } from './lib/backups/backup-peers.js';
import type { ClusterLedger } from './lib/cluster/cluster-ledger.js';
import { Refused } from './lib/calls/failures.js';
import { capturePresent } from './lib/backups/present-data.js';

export class CloneActivities implements Pick<BackupActivities, 'captureSource'> {
  constructor(
    private readonly ledger: ClusterLedger,
    private readonly ports: Ports,
  ) {}

  async captureSource(context: StepContext, { clusterId }: RestoreSource): Promise<RestoreSource & { notice: string }> {
    const copy = await this.ledger.held(context);
    const { backup, at } = await capturePresent(accessFor(this.ports, context, clusterId), context);
    if (backup.shape.version !== copy.version || backup.parts.length !== Math.max(1, shardPrimariesOf(copy).length)) {
      throw new Refused({ code: 'source-changed', detail: 'The version or the shards of the source have changed since the request. Clone it again.' });
    }
    const backupAt = timeOf(backup);
    const notice = withRestoreGives(copy, `${copy.name} has the data of ${at ?? backupAt}.`);
    return { clusterId, backupId: backup.id, backupAt, ...(at !== undefined && { at }), notice };
  }
}
