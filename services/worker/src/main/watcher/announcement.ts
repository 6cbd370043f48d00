import { factId } from '@holdfast/activities';
import { findNode, healthStream, WATCHER, type ExistingCluster, type HealthEvent } from '@holdfast/domain';
import type { KeptReading } from '@holdfast/infra/read-models';
import type { RemedyParts } from '../remedies/remedies.js';

/** After a fault, a new condition must last this long to be recorded, so that a flapping node produces only two facts. */
const HEALTHY_MS_MIN = 10_000;

/** Records what has changed since the last fact about the node. A repeat, by another worker too, has the same id and writes nothing. */
export const announce = async ({ clock, store, logger }: RemedyParts, cluster: ExistingCluster, reading: KeptReading): Promise<KeptReading> => {
  const { nodeId, condition, evidence, since, announced } = reading;
  const isYoung = clock.now().getTime() - Date.parse(since) < HEALTHY_MS_MIN;
  if (condition === announced || condition === 'unknown' || (announced !== 'healthy' && isYoung)) return reading;
  const about = { clusterId: cluster.id, nodeId, name: findNode(cluster, nodeId)?.name ?? nodeId, since };
  const event: HealthEvent =
    condition === 'healthy' ? { type: 'NodeHealthy', data: about } : { type: 'NodeUnhealthy', data: { ...about, condition, evidence } };
  const stream = healthStream(cluster.id);
  await store.append(stream, 'any', [{ id: factId(nodeId, condition, since), ...event, schemaVersion: 1, meta: { actor: WATCHER, correlationId: stream } }]);
  logger.info({ ...about, condition }, condition === 'healthy' ? 'A node is healthy again.' : 'A node is not healthy.');
  return { ...reading, announced: condition };
};
