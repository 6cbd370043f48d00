// What a migration and a live upgrade share.
import type { EngineCredentials, ExistingCluster } from '@holdfast/domain';
import { ensureCredentials, findAuthority, providerFor, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { driverFor } from '../cluster/engine-drivers.js';

/** Past this, a switch is given up and the fenced side takes writes again. */
export const DRAIN_MS = 5_000;

export type Access = Pick<ClusterAccess, 'secrets' | 'drivers'>;

/** Only for reading. */
export const openWithoutLock = async (
  { secrets, drivers }: Access,
  cluster: ExistingCluster,
): Promise<{ open: OpenCluster; credentials: EngineCredentials }> => {
  const [engine, provider] = [driverFor(drivers.engines, cluster), providerFor(drivers, cluster.provider)];
  const open = { cluster, engine, provider, fencing: {}, silentIds: async () => [], authority: (await findAuthority(secrets, cluster))?.certificate };
  return { open, credentials: await ensureCredentials(secrets, cluster.id, () => Promise.resolve(cluster), cluster) };
};
