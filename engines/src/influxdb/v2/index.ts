import { CLIENT_LOGINS, type BackupJob } from '@holdfast/domain';
import { recordedBytes, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import type { Edition } from '../edition.js';
import { LAYOUT, OPERATOR_TOKEN, TASKS_PAUSED } from '../layout.js';
import { stopServer } from '../server.js';
import { Api } from './api.js';
import { configuration } from './configuration.js';
import { countInSandbox, initialize } from './private-server.js';
import { ensureAccounts, listLogins, OWN_ORGANIZATION, setLogins, setOwnLogin } from './users.js';

/** A backup holds the token. The new one is stored before the old one is deleted, so Holdfast is never locked out. */
const replaceOperatorToken = async ({ node, credentials }: Pick<BackupJob, 'node' | 'credentials'>): Promise<Api> => {
  const before = await Api.on(node);
  const former = await before.list('authorizations', { user: credentials.superuser.user, org: OWN_ORGANIZATION });
  const [{ orgID, permissions } = {}] = former;
  const { token } = await before.call<{ token: string }>('POST', 'authorizations', { orgID, permissions, description: 'Holdfast' });
  await node.machine.writeFile(`${LAYOUT.data}/${OPERATOR_TOKEN}`, token, { mode: 0o600 });
  const api = await Api.on(node);
  for (const { id } of former) await api.call('DELETE', `authorizations/${id}`);
  return api;
};

/** Room for seven million ids. */
const IDS_BYTES_MAX = 128 * 1024 ** 2;

export const VERSION_2: Edition = {
  configuration,
  initialize,
  ensureAccounts,
  setLogins,
  listLogins,
  countInSandbox,
  afterSnapshot: replaceOperatorToken,
  useOwnPassword: async (node, credentials) => setOwnLogin(await replaceOperatorToken({ node, credentials }), credentials.superuser),

  prepareCopy: ({ node }) => node.machine.writeFile(`${WORKSPACE_DATA}/${TASKS_PAUSED}`, ''),

  async adoptCopy(job) {
    const { node, credentials, withoutJobs } = job;
    if (!(await node.machine.fileExists(`${LAYOUT.data}/${TASKS_PAUSED}`))) return;
    const api = await replaceOperatorToken(job);
    const bytesMax = Math.min(recordedBytes(job), IDS_BYTES_MAX);
    // Replications would send the copy's writes to the source's receivers.
    for (const orgID of await api.listIds('orgs', 'offset', bytesMax)) {
      for (const { id } of await api.list('replications', { orgID })) await api.call('DELETE', `replications/${id}`);
      for (const id of withoutJobs ? await api.listIds('tasks', 'after', bytesMax, { orgID }) : [])
        await api.call('PATCH', `tasks/${id}`, { status: 'inactive' });
    }
    await ensureAccounts(node, credentials, CLIENT_LOGINS);
    await stopServer(node);
    await node.machine.removePath(`${LAYOUT.data}/${TASKS_PAUSED}`);
  },
};
