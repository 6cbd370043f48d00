import { replicasOf, servingPrimaryOf, type CaptureJob, type EngineCredentials } from '@holdfast/domain';
import { claimedNode, nodesInReach, type OpenCluster } from './cluster-access.js';
import { cancellationSignal } from '../calls/poll.js';

export const captureJob = async (open: OpenCluster, credentials: EngineCredentials): Promise<CaptureJob> => {
  const replicaIds = replicasOf(open.cluster).flatMap(({ id, status }) => (status === 'active' ? [id] : []));
  const [primary, replicas] = await Promise.all([claimedNode(open, servingPrimaryOf(open.cluster).id), nodesInReach(open, replicaIds)]);
  return { primary, replicas, credentials, signal: cancellationSignal() };
};
