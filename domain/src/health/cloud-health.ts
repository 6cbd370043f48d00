import { isCloudProvider } from '../catalogue/providers.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { lostEndpoint, lostGrantor } from './endpoint-health.js';
import type { NodeReading } from './node-reading.js';

/** A power-off turns a short network fault into a lost machine, so it waits longer than other fences. */
export const POWER_OFF_MS = 30_000;

/** Whether a failover would have to cut the primary's power, given that no lease has run out. */
export const needsPowerOff = (provider: string, isSilent: boolean | undefined): boolean => isCloudProvider(provider) && isSilent !== false;

/** Whether a failover has to wait for a lost holder or grantor. A cloud can do without the grantor, unless that may have the last commits. */
export const waitsForEndpoint = (cluster: ExistingCluster, readings: readonly NodeReading[], primary: NodeReading): boolean => {
  const lost = lostEndpoint(cluster, readings) ?? lostGrantor(cluster, readings);
  return lost !== undefined && (!needsPowerOff(cluster.provider, primary.isSilent) || confirmsCommits(cluster) || lost.nodeId === cluster.endpoint?.machineId);
};
