// Users and roles are saved apart from the snapshots: restoring their index would replace the new cluster's own accounts.
import { LOGINS, type BackupJob, type RestoreJob, type StoredObject } from '@holdfast/domain';
import { BackupRefused } from '../../kit/backup-workspace.js';
import { namesOf } from '../accounts.js';
import type { Api } from '../api.js';
import { SECURITY_INDEX } from '../layout.js';
import { fetchDocument, storeDocument } from './documents.js';

const NAME = 'security.json';
const KINDS = ['actiongroups', 'tenants', 'roles', 'rolesmapping', 'internalusers'] as const;
const OWN_USERS = [LOGINS.superuser, LOGINS.administrator, LOGINS.application].flatMap(({ user }) => namesOf(user));

type Entries = Record<string, unknown>;

const entriesOf = async (api: Api, kind: string): Promise<Entries> => {
  const { _source: source } = await api<{ _source: Record<string, string> }>('GET', `/${SECURITY_INDEX}/_doc/${kind}`);
  return JSON.parse(Buffer.from(source[kind] ?? '', 'base64').toString()) as Entries;
};

export const saveSecurity = (api: Api, job: BackupJob, prefix: string): Promise<StoredObject> =>
  storeDocument(job, prefix, NAME, async () => {
    const saved: Record<string, Entries> = {};
    for (const kind of KINDS) {
      saved[kind] = Object.fromEntries(Object.entries(await entriesOf(api, kind)).filter(([name]) => kind !== 'internalusers' || !OWN_USERS.includes(name)));
    }
    return saved;
  });

/** Adds the saved entries to those that the cluster has. */
export const restoreSecurity = async (api: Api, job: RestoreJob): Promise<void> => {
  const saved = await fetchDocument<Record<string, Entries>>(job, NAME);
  for (const kind of KINDS) {
    const merged = JSON.stringify({ ...saved[kind], ...(await entriesOf(api, kind)) });
    await api('PUT', `/${SECURITY_INDEX}/_doc/${kind}?refresh=true`, { [kind]: Buffer.from(merged).toString('base64') });
  }
  const { _nodes: nodes } = await api<{ _nodes: { failed: number } }>('PUT', `/_plugins/_security/configupdate?config_types=${KINDS.join(',')}`);
  if (nodes.failed > 0)
    throw new BackupRefused(job.node.name, `${nodes.failed} of the nodes did not load the restored users and roles. See their logs, and restore again.`);
};
