import type { BackupRepository } from '@holdfast/domain';

/** Borg 1 refuses further archives at this number, and each log object is one. */
const ARCHIVES_MAX = 400_000;
/** Leaves a day at 1 GB of log a minute. */
const WARNING_FROM = 300_000;
const COUNT_INTERVAL_MS = 3_600_000;

/** Foresees that a Borg repository will refuse the log. */
export class BorgCapacity {
  private count = 0;
  private countedId = '';
  private countedAtMs = -Infinity;

  /** Returns the problem, if there is one. Counts once an hour, and when the repository is another. */
  async findProblem(id: string, repository: Pick<BackupRepository, 'list'>): Promise<string | undefined> {
    if (id !== this.countedId || performance.now() - this.countedAtMs >= COUNT_INTERVAL_MS) {
      this.count = (await repository.list('log/')).length;
      [this.countedId, this.countedAtMs] = [id, performance.now()];
    }
    if (this.count < WARNING_FROM) return undefined;
    const consequence = `At ${ARCHIVES_MAX}, archiving and backups fail.`;
    return `The Borg repository holds ${this.count} log objects. ${consequence} Use a bucket instead.`;
  }
}
