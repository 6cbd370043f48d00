import { readBackups, type EventStore, type ExistingCluster } from '@holdfast/domain';
import type { RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';

/** Throws if a shell on the cluster's nodes would give a member of one project the login with which other projects' backups can be deleted. */
export const refuseShellWithSharedLogin = async (store: Pick<EventStore, 'readState'>, { token }: RequestContext, cluster: ExistingCluster): Promise<void> => {
  if (token.role === undefined) return;
  const { defaultBackups } = cluster;
  const wasDeployedThere = defaultBackups?.outcome === 'scheduled' && defaultBackups.scope === 'installation';
  if (!wasDeployedThere && (await readBackups(store, cluster.id)).hasHadSharedLogin !== true) return;
  throw new Problem(
    403,
    'forbidden',
    `The nodes of ${cluster.name} hold the login of the installation’s default repository, which other projects use too, ` +
      'so a terminal needs a token of the installation. ' +
      'Clusters that are deployed after the project has a default repository of its own are not affected.',
  );
};
