import { CLIENT_LOGINS } from '@holdfast/domain';
import { accountsOf } from '../../kit/accounts.js';
import { BackupDamaged, recordedBytes, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { downloadAtMost } from '../../kit/node-output.js';
import { managedUsers } from '../accounts.js';
import type { Edition } from '../edition.js';
import { LAYOUT, TOOL_TIMEOUT_MS } from '../layout.js';
import { identifier, literal, query } from '../session.js';
import { configuration } from './configuration.js';
import { firstMetadata, MetadataDamaged, restoredMetadata } from './metadata.js';
import { countInSandbox } from './sandbox.js';
import { ensureAccounts, listLogins, setLogins } from './users.js';

export const VERSION_1: Edition = {
  configuration,
  ensureAccounts,
  setLogins,
  listLogins,
  countInSandbox,

  async initialize({ machine }, credentials) {
    const clients = accountsOf(credentials).flatMap(({ logins }) => logins);
    await machine.run({ argv: ['mkdir', '-p', '-m', '700', LAYOUT.data], timeoutMs: TOOL_TIMEOUT_MS });
    await machine.writeFile(LAYOUT.metadata, await firstMetadata(credentials.superuser, clients), { mode: 0o600 });
  },

  async useOwnPassword(node, { superuser }) {
    await node.machine.assertFencingToken();
    await query(node, superuser, `SET PASSWORD FOR ${identifier(superuser.user)} = ${literal(superuser.password)}`);
  },

  async prepareCopy(job) {
    const { node, credentials } = job;
    const { machine, name } = node;
    const path = `${WORKSPACE_DATA}/meta.db`;
    const saved = await downloadAtMost(node, path, recordedBytes(job));
    const locked = job.locksUsers ? 'all' : managedUsers(credentials);
    const metadata = await restoredMetadata(saved, credentials.superuser, locked).catch((error: unknown) => {
      throw error instanceof MetadataDamaged ? new BackupDamaged(name, [error.message]) : error;
    });
    await machine.writeFile(path, metadata, { mode: 0o600 });
  },

  adoptCopy: ({ node, credentials }) => ensureAccounts(node, credentials, CLIENT_LOGINS),
};
