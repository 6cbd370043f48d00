import { allNodesOf, CLUSTER_FOLD, clusterStream, COLLECTED_LOGS, readBackups, retentionStep, type EventStore } from '@holdfast/domain';
import type { NodeLogs } from '@holdfast/infra/read-models';
import { pause } from '../../shared/repeat.js';

/** After a statement that removes lines, the next waits this many times as long as it took. */
const REST_FACTOR = 10;
const REST_MS_MAX = 200;
/** Lines expire an hour's worth at a time, so that a sweep need not visit every node. */
const SLACK_MS = 3_600_000;

export const untilDone = async (removeSome: () => Promise<boolean>, signal: AbortSignal): Promise<void> => {
  for (let startMs = performance.now(); !signal.aborted && (await removeSome()); startMs = performance.now()) {
    await pause(Math.min(REST_MS_MAX, REST_FACTOR * (performance.now() - startMs)), signal);
  }
};

/** Removes the lines that are too old, those of purged clusters, and removed nodes without lines. Several workers may do so at once. */
export const sweepLogs = async (logs: NodeLogs, store: EventStore, now: Date, signal: AbortSignal): Promise<void> => {
  const oldest = new Date(now.getTime() - COLLECTED_LOGS.keptMs);
  for (const nodeId of await logs.withLinesBefore(new Date(oldest.getTime() - SLACK_MS))) await untilDone(() => logs.expire(nodeId, oldest), signal);
  for (const { clusterId, nodes } of await logs.clustersToSweep()) {
    const cluster = signal.aborted ? undefined : (await store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state;
    if (cluster === undefined || cluster.status === 'absent') continue;
    const backups = cluster.status === 'deleted' ? await readBackups(store, clusterId) : undefined;
    const isPurged = backups !== undefined && (backups.isDestroyed === true || retentionStep(backups, now) === 'purge');
    const present = cluster.status === 'deleted' ? [] : allNodesOf(cluster);
    for (const { nodeId, bytes } of nodes.filter(({ nodeId }) => !present.some(({ id }) => id === nodeId))) {
      if (isPurged) await untilDone(() => logs.expire(nodeId, 'infinity'), signal);
      if (isPurged || bytes === 0) await logs.forget(nodeId);
    }
  }
};
