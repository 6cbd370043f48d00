// The JSON objects of a backup. They pass through the workspace of the job's node.
import type { BackupJob, RestoreJob, StoredObject } from '@holdfast/domain';
import { BackupDamaged, marked, WORKSPACE } from '../../kit/backup-workspace.js';
import { downloadJson } from '../../kit/node-output.js';
import { once } from '../../kit/resumable.js';

export const storeDocument = async (
  { node, repository, signal }: BackupJob,
  prefix: string,
  name: string,
  read: () => Promise<object>,
): Promise<StoredObject> => {
  await once(name, async () => node.machine.writeFile(`${WORKSPACE}/${name}`, JSON.stringify(await read()), { mode: 0o600 }));
  return repository.put(prefix + name, marked(node, ['cat', `${WORKSPACE}/${name}`]), { signal });
};

export const fetchDocument = async <T>({ node, repository, signal, chain }: RestoreJob, name: string): Promise<T> => {
  const object = chain[0].objects.find((each) => each.name.endsWith(name));
  if (object === undefined) throw new BackupDamaged(node.name, [`It has no ${name}.`]);
  await repository.get(object, marked(node, ['sh', '-c', 'umask 077; cat > "$0"', `${WORKSPACE}/${name}`]), { signal });
  return downloadJson<T>(node, `${WORKSPACE}/${name}`, object.bytes);
};
