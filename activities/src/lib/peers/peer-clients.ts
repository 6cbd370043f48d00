import type { EngineBackups } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import type { ClusterAccess } from '../cluster/cluster-access.js';
import { lookAtPeer } from './peers-checks.js';
import { openPeers } from './peers-work.js';
import { forAll } from '../calls/poll.js';

/** A member that is down takes no writes, and must not prevent a deletion. A repair admits its clients again. */
export const admitPeerClients = async (clusters: ClusterAccess, context: StepContext, backups: EngineBackups, areAdmitted: boolean): Promise<void> => {
  const opened = await openPeers(clusters, context);
  const missed = opened.peers.unreachable.map(({ name }) => name);
  await forAll(opened.peers.members, async (node) => {
    const health = await lookAtPeer(opened, node);
    // A single server may be down because that is how it shuts clients out.
    if (!health.reachable && health.because !== undefined && opened.open.cluster.nodes.length > 1) missed.push(node.name);
    else await backups.admitClients?.(node, opened.peers.credentials, areAdmitted);
  });
  if (areAdmitted && missed.length > 0) await clusters.ledger.requestRepair(context, `${missed.join(', ')} may still refuse clients`);
};
