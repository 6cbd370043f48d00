// Each era of a cluster (see `eraOf`) has its own folder in the archived log. Drivers see one of them at a time, always as `log/`.
import { timeOf, type AttachedRepository, type Backup, type BackupRepository, type ClusterShape, type LogArchiving, type Machine } from '@holdfast/domain';

const ERA_FOLDER = /^log\/era-(\d+)\//;
const folderOf = (era: number): string => (era === 0 ? 'log/' : `log/era-${era}/`);

const programOf = (era: number): string => `#!/bin/bash
# Written by Holdfast. Runs the repository's program with ${folderOf(era)} in place of log/.
set -o pipefail
command=("\${0%-era-*}" "$1" "${folderOf(era)}\${2#log/}" "\${@:3}")
[ "$1" = list ] || exec "\${command[@]}"
"\${command[@]}" | sed 's,^${folderOf(era)},log/,'
`;

/** As `attach`, with a program that reads and writes the log of this era. */
export const attachEra = async (repository: BackupRepository, machine: Machine, era = 0): Promise<AttachedRepository> => {
  const attached = await repository.attach(machine);
  if (era === 0) return attached;
  const program = `${attached.program}-era-${era}`;
  if (!(await machine.fileExists(program))) await machine.writeFile(program, programOf(era), { mode: 0o700 });
  return Object.create(attached, { program: { value: program } }) as AttachedRepository;
};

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
      names.push(name.replace(folderOf(era), 'log/'));
      this.eras.set(era, names);
    }
  }

  namesOf(era = 0): readonly string[] {
    return this.eras.get(era) ?? [];
  }

  /** Replaced nodes archive until they are stopped, but their data is the cluster's only up to the swap. */
  restorableUntil(backup: Backup, { swaps = [] }: Pick<ClusterShape, 'swaps'>): string {
    const [until, swap] = [this.log.restorableUntil(backup.parts[0], this.namesOf(backup.era)), swaps[backup.era ?? 0]];
    return swap === undefined ? until : new Date(Math.max(Date.parse(timeOf(backup)), Math.min(Date.parse(until), Date.parse(swap.at)))).toISOString();
  }

  /** The objects that none of these backups needs, nor any later one. */
  obsolete(backups: readonly Backup[]): string[] {
    return [...this.eras].flatMap(([era, names]) => {
      const [oldest, ...others] = backups.filter((backup) => (backup.era ?? 0) === era).map(({ parts }) => parts[0]);
      const isOver = backups.length > 0 && backups.every((backup) => (backup.era ?? 0) > era);
      return (oldest ? this.log.obsolete([oldest, ...others], names) : isOver ? names : []).map((name) => name.replace('log/', folderOf(era)));
    });
  }
}
