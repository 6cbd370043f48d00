import { observeMigration, type ActivityPorts } from '@holdfast/activities';
import { CLUSTER_FOLD, clusterStream, isReplicating, writerOf } from '@holdfast/domain';
import { compareMigration } from '@holdfast/workflows/operations';
import type { Logger } from 'pino';
import { repeat } from '../shared/repeat.js';
import { lookAtUpgrade } from './upgrade-observer.js';

const INTERVAL_MS = 2_000;
const LOOK_MS_MAX = 30_000;

/** Such an operation stops the replication on purpose, and clients may be waiting for it. */
const changesReplication = (kind = ''): boolean => kind.endsWith('-migration') && kind !== compareMigration.name;

/** Reads the lag and the errors of every migration or upgrade that replicates, between its operations. It changes no server, so it needs no lock. */
export const observeMigrations = async (ports: ActivityPorts, workerHost: string, logger: Pick<Logger, 'warn'>, signal: AbortSignal): Promise<void> => {
  const looking = new Set<string>();
  await repeat({ name: 'Observing migrations', intervalMs: INTERVAL_MS, signal, logger }, async () => {
    for (const clusterId of (await ports.migrations.observed()).filter((id) => !looking.has(id))) {
      looking.add(clusterId);
      // Not awaited: a source that hangs must not delay the others.
      void look(ports, clusterId, workerHost, signal)
        .catch((error: unknown) => logger.warn({ err: error, clusterId }, 'Observing a migration failed; retrying.'))
        .finally(() => looking.delete(clusterId));
    }
  });
};

const look = async (ports: ActivityPorts, clusterId: string, workerHost: string, stopping: AbortSignal): Promise<void> => {
  const { store, migrations, clock } = ports;
  const cluster = (await store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state;
  if (cluster?.status !== 'absent' && cluster?.upgrade !== undefined && (cluster.workerHost ?? workerHost) === workerHost) {
    return lookAtUpgrade(ports, cluster, cluster.upgrade, INTERVAL_MS / 2, AbortSignal.any([stopping, AbortSignal.timeout(LOOK_MS_MAX)]));
  }
  if (cluster?.status !== 'running' || cluster.migration === undefined || !isReplicating(cluster.migration)) return;
  if ((cluster.workerHost ?? workerHost) !== workerHost || changesReplication(cluster.busyWith?.kind)) return;
  const before = (await migrations.read(clusterId)).replication;
  // Another worker has just looked.
  if (before !== undefined && Math.abs(clock.now().getTime() - Date.parse(before.at)) < INTERVAL_MS / 2) return;
  const writer = writerOf(cluster) ?? 'source';
  const { messages, ...seen } = await observeMigration(ports, cluster, writer, AbortSignal.any([stopping, AbortSignal.timeout(LOOK_MS_MAX)]));
  if (stopping.aborted) return;
  const at = clock.now().toISOString();
  await migrations.log(clusterId, messages);
  await migrations.write(clusterId, { replication: { ...seen, at, writer, ...(seen.problem !== undefined && { problemSince: before?.problemSince ?? at }) } });
};
