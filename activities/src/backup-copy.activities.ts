import { backupsIn, chainOf, secondOf, uncopiedBackups, type Told } from '@holdfast/domain';
import type { BackupActivities, StepContext } from '@holdfast/workflows/contracts';
import { ArchiveIndex } from './lib/backups/archive-index.js';
import { ATTEMPTS_MAX, tolerating } from './lib/backups/backup-checks.js';
import { accessFor, type Ports } from './lib/backups/backup-jobs.js';
import { SecondCopier } from './lib/backups/second-copier.js';
import { cancellationSignal } from './lib/calls/poll.js';
import type { ClusterLedger } from './lib/cluster/cluster-ledger.js';

/** The backup keeper copies at all other times. */
export class BackupCopying implements Pick<BackupActivities, 'copyLastBackup'> {
  constructor(
    private readonly ledger: ClusterLedger,
    private readonly ports: Ports,
  ) {}

  async copyLastBackup(context: StepContext): Promise<Told> {
    const [cluster, access, signal] = [await this.ledger.held(context), accessFor(this.ports, context), cancellationSignal()];
    const second = secondOf(await access.read());
    if (second === undefined) return undefined;
    const copier = new SecondCopier(access, second.id);
    const copy = async (): Promise<void> => {
      const [state, { log }, opened] = [await access.read(), access.driver(cluster), await access.open(second)];
      const chain = state.backups.slice(-1).flatMap((newest) => chainOf(state, newest));
      for (const backup of chain.filter((link) => !backupsIn(state, second.id).includes(link))) await copier.copyBackup(cluster, backup, signal);
      if (log === undefined) return;
      const index = new ArchiveIndex(log);
      const checked = await index.check({ listPage: opened.listPage, kept: async () => [], inTurn: (work) => work() });
      await copier.copyLog(cluster, { log: checked.log, settled: index.ranges() }, signal);
    };
    let failure: { notice?: string } = {};
    for (let attempt = 1; attempt === 1 || (failure.notice !== undefined && attempt <= ATTEMPTS_MAX); attempt += 1) {
      failure = await tolerating(copy, `The second repository lacks the newest data of ${cluster.name}, and no node is left to copy it.`);
      signal.throwIfAborted();
    }
    const { length } = uncopiedBackups(await access.read(), second.id);
    const notice = failure.notice ?? (length > 0 ? `The second repository lacks ${length} of the older backups of ${cluster.name}.` : undefined);
    return notice === undefined ? undefined : { notice };
  }
}
