import type { EngineRegistry, PeersDriver } from '@holdfast/domain';
import { surveyOf } from '../kit/disk-survey.js';
import { ensureAccounts, OPENSEARCH_PASSWORDS } from './accounts.js';
import { withLogin } from './api.js';
import { restore } from './backups/restore.js';
import { LOGIN_LOCK } from './backups/security.js';
import { cleanUp } from './backups/staging.js';
import { take } from './backups/take.js';
import { verify } from './backups/verify.js';
import { setParameters } from './cluster-settings.js';
import { OPENSEARCH_MONITOR, probe } from './health.js';
import { INTERNAL_PASSWORDS, PEER_PASSWORDS } from './internal-passwords.js';
import { LAYOUT } from './layout.js';
import { admit, awaitSettled, createAccounts, decommission, drain, forget, prepareStop, rebalance, resume } from './membership.js';
import { certifyAndPublish } from './new-address.js';
import { whyUnsafeToAdd, whyUnsafeToRemove, whyUnsafeToStop } from './safety.js';
import { install, OPENSEARCH_TUNING, start, stop } from './server.js';
import { OPENSEARCH_TERMINAL } from './terminal.js';

const server: PeersDriver = {
  install,
  certify: certifyAndPublish,
  start,
  probe,
  createAccounts,
  admit,
  rebalance,
  awaitSettled: (peers, wait) => awaitSettled(peers, wait).then(() => LOGIN_LOCK.release(peers)),
  whyUnsafeToAdd,
  whyUnsafeToStop,
  whyUnsafeToRemove,
  prepareStop,
  drain,
  resume,
  decommission,
  forget,
  stop: (node, _credentials, timeoutMs) => stop(node, timeoutMs),
  configure: (node, { parameters = {}, resetPasswords }, credentials) =>
    withLogin(node, credentials.superuser, async (api) => {
      await setParameters(api, node, parameters);
      return { restartNeeded: [], changedPasswords: await ensureAccounts(api, node, credentials, resetPasswords) };
    }),
};

export const OPENSEARCH_DRIVERS: EngineRegistry = {
  opensearch: [
    {
      topology: 'peers',
      server,
      passwords: OPENSEARCH_PASSWORDS,
      internalPasswords: INTERNAL_PASSWORDS,
      peerPasswords: PEER_PASSWORDS,
      monitor: OPENSEARCH_MONITOR,
      disk: { survey: surveyOf(LAYOUT.data, 'nodes/0/indices/*/*/translog') },
      tuning: OPENSEARCH_TUNING,
      terminal: OPENSEARCH_TERMINAL,
      backups: { take, verify, restore, cleanUp, admitClients: LOGIN_LOCK.admitClients },
    },
  ],
};
