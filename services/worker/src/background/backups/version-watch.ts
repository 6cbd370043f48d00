import type { BackupAccess } from '@holdfast/activities';
import { DAY_MS, versionWarningOf, watchedBackups, type ClusterBackups, type ExistingCluster } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { Logger } from 'pino';

/** Records which old backups may not be restorable for lack of their server's version. */
export class VersionWatch {
  private askedAtMs = -Infinity;

  constructor(
    private readonly access: BackupAccess,
    private readonly logger: Pick<Logger, 'warn'>,
  ) {}

  async look(cluster: ExistingCluster, backups: ClusterBackups): Promise<void> {
    const subject = { cluster, backups, now: this.access.ports.clock.now() };
    if (performance.now() - this.askedAtMs >= DAY_MS && watchedBackups(subject).length > 0) {
      this.askedAtMs = performance.now();
      // Not awaited: hosts may take minutes to read their package sources. A later look uses the answer.
      this.ask(cluster).catch((err: unknown) => this.logger.warn({ err, clusterId: cluster.id }, 'The provider did not list its versions; retrying tomorrow.'));
    }
    const warning = versionWarningOf(specOf(cluster.engine), subject, (await this.access.reading()).offeredVersions ?? []);
    if (warning === backups.versionWarning) return;
    await this.access.record((state) => (state.versionWarning === warning ? [] : [{ type: 'BackupVersionsChecked', data: { ...(warning && { warning }) } }]));
  }

  private async ask({ provider, engine }: ExistingCluster): Promise<void> {
    const offeredVersions = (await this.access.ports.drivers.providers[provider]?.softwareVersions(engine)) ?? [];
    await this.access.note({ offeredVersions });
  }
}
