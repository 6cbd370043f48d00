// How a user's failover gets the cluster's lock from a running operation.
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import {
  ENDPOINT_REPLACEMENT,
  FAILOVER_REQUEST_MS,
  holderOf,
  operationStream,
  primaryOf,
  statusWord,
  type ClusterReadings,
  type EventStore,
  type ExistingCluster,
} from '@holdfast/domain';
import { operationNamed } from '@holdfast/workflows/operations';
import { Problem } from '../problems/problem.js';
import type { OperationHistory } from './view-operation.js';

const INTERVAL_MS = 200;

interface Requester {
  readonly actor: string;
  readonly reason?: string | undefined;
  /** The requester has confirmed that. */
  readonly primaryIsOff?: true | undefined;
  readonly read: (operationId: string) => Promise<OperationHistory>;
  /** Throws a Problem if the operation does not take the answer. */
  readonly cancel: (operationId: string) => Promise<unknown>;
}

/**
 * Cancels the running operation, and waits until it ends. A watcher that finds the primary unreachable also cuts it short, with or without Temporal.
 * Returns false if the primary is healthy or already being replaced, or the cluster is being deleted. Throws a Problem if the operation goes on.
 */
export const clearWayForFailover = async (
  store: EventStore,
  cluster: ExistingCluster,
  { nodes, lostAt }: ClusterReadings,
  { actor, reason, primaryIsOff, read, cancel }: Requester,
): Promise<boolean> => {
  const primary = primaryOf(cluster);
  if (cluster.busyWith === undefined || primary === undefined) return false;
  const { operationId, kind } = cluster.busyWith;
  const condition = lostAt === undefined ? nodes.find(({ nodeId }) => nodeId === primary.id)?.condition : undefined;
  if (condition === 'healthy' || operationNamed(kind).takesOver === true || statusWord(cluster) === 'deleting') return false;
  const isNeeded = kind === ENDPOINT_REPLACEMENT && holderOf(cluster) === undefined;
  const isCutShort = !isNeeded && condition === 'unreachable' && statusWord(cluster) !== 'stopping';
  if (isCutShort) {
    const meta = { actor, ...(reason !== undefined && { reason }), correlationId: operationId };
    const data = { operationId, clusterId: cluster.id, ...(primaryIsOff && { primaryIsOff }) };
    await store.append(operationStream(operationId), 'any', [{ id: randomUUID(), type: 'FailoverRequested', schemaVersion: 1, data, meta }]);
  }
  const busy = (why: string): Problem => new Problem(409, 'cluster-busy', `${kind} ${why}. Run this again when it has ended.`, { operationId });
  for (const deadline = performance.now() + FAILOVER_REQUEST_MS; ; await delay(INTERVAL_MS)) {
    const { journal, end } = await read(operationId);
    if (end !== undefined) return true;
    const isLate = performance.now() >= deadline;
    if (isNeeded) {
      if (isLate) throw busy('is running, and no replica can take over before the endpoint has a machine');
    } else if (journal.pointOfNoReturnPassed) {
      if (isLate || !isCutShort) throw busy('has passed its point of no return, and must finish before a replica can take over');
    } else if (journal.undoing || journal.answers.some(({ verb }) => verb === 'cancel')) {
      if (isLate) throw busy('is being undone, so that a replica can take over');
    } else {
      await cancel(operationId).catch((error: unknown) => {
        // 409: the operation has not started yet, has ended, or the watcher has just cancelled it.
        if (isLate || !(error instanceof Problem && (error.status === 409 || (error.status === 503 && isCutShort)))) throw error;
      });
    }
  }
};
