import { expect, it } from '@jest/globals';
import { backupSecretPrefix, loginsFor, SecretNotFound, type Secrets } from '@holdfast/domain';
import { CLUSTER_ID, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { restoreClientSecrets } from './backup-secrets.js';
import { acceptedLogins } from '../cluster/cluster-access.js';

it.each([
  ['old', 'old'],
  [undefined, 'random'],
])('an undeleted cluster whose former password was kept as %s has one for each login', async (kept, password) => {
  const stored = new Map(Object.entries({ application: 'new', 'former/application': kept }).map(([name, value]) => [backupSecretPrefix('cl-0') + name, value]));
  const secrets = {
    get: async (reference: string) => stored.get(reference) ?? Promise.reject(new SecretNotFound(reference)),
    put: async (reference: string, value: string) => stored.set(reference, value),
    ensure: async (reference: string) => stored.set(reference, stored.get(reference) ?? 'random'),
  } as unknown as Secrets;
  const logins = loginsFor(CLUSTER_ID, { application: { user: 'app_alt', reference: '', former: { user: 'app', reference: '' } } });
  await restoreClientSecrets(secrets, 'cl-0', { ...existing(...servingCluster()), logins });
  expect(await acceptedLogins(secrets, logins.application!)).toMatchObject([{ password: 'new' }, { user: 'app', password }]);
});
