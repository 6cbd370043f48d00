import { isObjectName, timeOf, type Backup, type ClusterShape, type LogArchiving } from '@holdfast/domain';

/** Each era of a cluster (see `eraOf`) has its own folder in the archived log. Drivers see one of them at a time, always as `log/`. */
const ERA_FOLDER = /^log\/era-(\d+)\//;
export const folderOf = (era: number): string => (era === 0 ? 'log/' : `log/era-${era}/`);
/** Turns a name as drivers see it into the stored one. */
export const inEra = (name: string, era: number): string => (era === 0 ? name : name.replace('log/', folderOf(era)));

/** A listing of `log/`, divided by era. */
export class ArchivedLog {
  private readonly eras = new Map<number, string[]>();

  constructor(
    private readonly log: Pick<LogArchiving, 'restorableUntil' | 'obsolete'>,
    listed: readonly string[],
  ) {
    for (const name of listed) {
      const era = Number(ERA_FOLDER.exec(name)?.[1] ?? 0);
      const names = this.eras.get(era) ?? [];
      names.push(era === 0 ? name : name.replace(folderOf(era), 'log/'));
      this.eras.set(era, names);
    }
  }

  get eraNumbers(): number[] {
    return [...this.eras.keys()];
  }

  namesOf(era = 0): readonly string[] {
    return this.eras.get(era) ?? [];
  }

  /** Replaced nodes archive until they are stopped, but their data is the cluster's only up to the swap. */
  restorableUntil(backup: Backup, { swaps = [] }: Pick<ClusterShape, 'swaps'>): string {
    const [until, swap] = [this.log.restorableUntil(backup.parts[0], this.namesOf(backup.era)), swaps[backup.era ?? 0]];
    return swap === undefined ? until : new Date(Math.max(Date.parse(timeOf(backup)), Math.min(Date.parse(until), Date.parse(swap.at)))).toISOString();
  }

  /** The names that are not obsolete, as they are stored. */
  needed(backups: readonly Backup[]): string[] {
    const obsolete = new Set(this.obsolete(backups));
    return [...this.eras].flatMap(([era, names]) => names.map((name) => inEra(name, era))).filter((name) => !obsolete.has(name));
  }

  /** The objects that none of these backups needs, nor any later one. */
  obsolete(backups: readonly Backup[]): string[] {
    return [...this.eras].flatMap(([era, names]) => {
      const [oldest, ...others] = backups.filter((backup) => (backup.era ?? 0) === era).map(({ parts }) => parts[0]);
      const isOver = backups.length > 0 && backups.every((backup) => (backup.era ?? 0) > era);
      return (oldest ? this.log.obsolete([oldest, ...others], names) : isOver ? names : []).map((name) => inEra(name, era)).filter(isObjectName);
    });
  }
}
