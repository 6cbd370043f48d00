// The last object of a backup, which describes the cluster and the other objects.
import type { BackupJob, RestoreJob, ServerBackup } from '@holdfast/domain';
import { backupFor, BackupRefused, marked, WORKSPACE } from '../../kit/backup-workspace.js';
import { downloadJson } from '../../kit/node-output.js';
import type { Definitions } from '../definitions.js';
import { SERVICE } from '../layout.js';
import type { SavedLog } from './logs.js';

export const OBJECT = 'definitions.json';
const FILE = `${WORKSPACE}/fetched-${OBJECT}`;

export interface Stored extends Definitions {
  /** Earlier releases saved no messages. */
  readonly logs?: readonly SavedLog[];
  /** By topic: a codec that its producers use, and that its consumers can therefore read. */
  readonly compression?: readonly (readonly [topic: string, codec: string])[];
}

export const fetchStored = async ({ node, repository, signal }: BackupJob, { objects }: ServerBackup): Promise<Stored> => {
  const object = objects.find(({ name }) => name.endsWith(OBJECT));
  if (object === undefined) throw new BackupRefused(node.name, `the backup has no ${OBJECT}. Use another backup.`);
  await repository.get(object, marked(node, ['sh', '-c', 'cat > "$0"', FILE]), { signal });
  return downloadJson<Stored>(node, FILE, object.bytes);
};

/** The backup that is restored. The earlier ones of its chain only supply messages. */
export const newestOf = (job: RestoreJob): ServerBackup => backupFor({ ...job, chain: [job.chain.at(-1) ?? job.chain[0]] }, SERVICE);
