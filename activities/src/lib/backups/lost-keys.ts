import {
  FIRST_KEY,
  replacedKeyMark,
  timeOf,
  type Backup,
  type BackupRepository,
  type ClusterBackups,
  type KeyReplacement,
  type Repository,
} from '@holdfast/domain';
import type { BackupAccess } from './backup-access.js';

type Lost = KeyReplacement & { readonly replacedId: string };

const REUSED = 'Their key was replaced after the backup from which Holdfast was recovered, and is in use again. Run ./holdfast backups rotate-key.';

/** Finds the rotations that a recovery or an older recovery file has missed. The log after them has a key that Holdfast lacks. */
export class LostKeys {
  /** By repository. They are read once, since no further key can be lost while this worker runs. */
  private readonly found = new Map<string, readonly Lost[]>();

  constructor(private readonly access: BackupAccess) {}

  /** Returns a problem while a replaced key encrypts. */
  async look(state: ClusterBackups, repository: Repository): Promise<string | undefined> {
    const lost = this.found.get(repository.id) ?? (await this.find(state, repository));
    this.found.set(repository.id, lost);
    return state.isImported !== true && lost.some(({ replacedId }) => replacedId === (state.keyId ?? FIRST_KEY)) ? REUSED : undefined;
  }

  /** Shortens the time until which the backup's log reaches to what can be decrypted. */
  readable(backup: Backup, until: string): string {
    const ends = (this.found.get(backup.repositoryId) ?? [])
      .filter(({ at }) => backup.startedAt < at)
      .map(({ archivedUntil = timeOf(backup) }) => archivedUntil);
    if (ends.length === 0) return until;
    return new Date(Math.max(Date.parse(timeOf(backup)), Math.min(...[until, ...ends].map((time) => Date.parse(time))))).toISOString();
  }

  /** A mark from after the recovery is that of a rotation whose event may still follow. */
  private async find({ keyId = FIRST_KEY, formerKeys = [], lacksNewerKey }: ClusterBackups, repository: Repository): Promise<Lost[]> {
    const before = lacksNewerKey === true ? this.access.ports.clock.now().toISOString() : await this.access.recoveredAt();
    if (before === undefined) return [];
    const [opened, knownIds] = [await this.access.open(repository), [keyId, ...formerKeys.map(({ id }) => id)]];
    const marks = await opened.list(replacedKeyMark(''));
    const replacements = await Promise.all(knownIds.filter((id) => marks.includes(replacedKeyMark(id))).map((id) => readMark(opened, id)));
    return replacements.filter(({ nextId, at }) => at < before && !knownIds.includes(nextId));
  }
}

/** A node may be able to write the mark, so its content is checked. */
const readMark = async (opened: BackupRepository, replacedId: string): Promise<Lost> => {
  const { nextId, at, archivedUntil } = JSON.parse(await opened.readText(replacedKeyMark(replacedId))) as KeyReplacement;
  const [replacedAt, until] = [new Date(at).toISOString(), archivedUntil && new Date(archivedUntil).toISOString()];
  return { replacedId, nextId, at: replacedAt, archivedUntil: until };
};
