import type { PeerPasswordActivities, StepContext } from '@holdfast/workflows/contracts';
import { ConditionNotMet, problemOf } from './lib/calls/failures.js';
import { cancellationSignal, reconnecting } from './lib/calls/poll.js';
import { engineNode, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { unlessDown } from './lib/nodes/not-back.js';
import { openPeers, reachablePeer } from './lib/peers/peers-work.js';
import { problemsOn } from './lib/security/password-changes.js';

/** The parts of a rotation of Holdfast's own passwords that only peers have. */
export class PeerPasswordActivitiesOnDriver implements PeerPasswordActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async usePeerPasswords(context: StepContext): Promise<void> {
    await this.clusters.ledger.record(context, [{ type: 'PasswordRotationBegun', data: { clusterId: context.clusterId, id: context.operationId } }]);
    const { open, peers } = await openPeers(this.clusters, context);
    const driver = partOf(open, 'internalPasswords');
    const problems = peers.unreachable.map(({ name }) => `${name} is unreachable.`);
    // One that fails must not leave the others behind.
    for (const member of open.cluster.nodes.filter(({ id }) => peers.members.some(({ machine }) => machine.id === id)))
      problems.push(...(await problemsOn(open, [member], (node) => reconnecting(() => driver.use(node, peers.credentials, cancellationSignal())))));
    const problem = await problemOf(() => reconnecting(async () => open.engine.peerPasswords?.useTogether?.(peers)));
    if (problem !== undefined) problems.push(problem);
    if (problems.length === 0) return;
    // Not retried: the lock may be needed to repair or remove the node.
    throw new ConditionNotMet(
      'passwords-not-rotated',
      `${problems.join(' ')} Once every node is back or removed, run clusters rotate-passwords with --finish.`,
      undefined,
      true,
    );
  }

  async needsPasswordRound(context: StepContext, nodeId: string, round: number): Promise<boolean> {
    const [open, credentials] = [await this.clusters.open(context), await this.clusters.credentials(context)];
    // An interrupted rotation may have stored the new passwords already, which it does after the last round.
    if (credentials.replication.otherPassword === undefined) return false;
    let entered: number | undefined;
    await unlessDown(open, nodeId, async () => {
      entered = await partOf(open, 'peerPasswords').roundOf?.(await engineNode(open, nodeId), credentials);
    });
    return entered !== undefined && entered < round;
  }

  async enterPasswordRound(context: StepContext, nodeId: string, round: number): Promise<void> {
    const opened = await openPeers(this.clusters, context);
    const driver = partOf(opened.open, 'peerPasswords');
    await unlessDown(opened.open, nodeId, async () => driver.enterRound?.(reachablePeer(opened, nodeId), opened.peers, round));
  }
}
