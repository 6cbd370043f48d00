import { CLUSTER_FOLD, clusterStream, COLLECTED_LOGS, readBackups, retentionStep, type EventStore } from '@holdfast/domain';
import type { NodeLogs } from '@holdfast/infra/read-models';
import { pause } from '../../shared/repeat.js';

/** Between two statements that remove lines. */
const PAUSE_MS = 200;
/** Lines expire an hour's worth at a time, so that a sweep need not visit every node. */
const SLACK_MS = 3_600_000;

export interface SweepParts {
  readonly logs: NodeLogs;
  readonly store: EventStore;
  readonly totalBytes: number;
}

/** Removes the lines that are too old, those of purged clusters, and those beyond the installation's limit. Several workers may do so at once. */
export const sweepLogs = async ({ logs, store, totalBytes }: SweepParts, now: Date, signal: AbortSignal): Promise<void> => {
  const untilDone = async (removeSome: () => Promise<boolean>): Promise<void> => {
    while (!signal.aborted && (await removeSome())) await pause(PAUSE_MS, signal);
  };
  await untilDone(() => logs.trim(totalBytes));
  const oldest = new Date(now.getTime() - COLLECTED_LOGS.keptMs);
  for (const nodeId of await logs.withLinesBefore(new Date(oldest.getTime() - SLACK_MS))) await untilDone(() => logs.expire(nodeId, oldest));
  for (const { clusterId, nodes } of await logs.ofUnwatchedClusters()) {
    if (signal.aborted || (await store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state.status !== 'deleted') continue;
    const backups = await readBackups(store, clusterId);
    const isPurged = backups.isDestroyed === true || retentionStep(backups, now) === 'purge';
    for (const { nodeId, bytes } of nodes) {
      if (isPurged) await untilDone(() => logs.expire(nodeId, 'infinity'));
      if (isPurged || bytes === 0) await logs.forget(nodeId);
    }
  }
};
