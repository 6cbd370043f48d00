import { allTold, findNode, peersModeOf, StaleFencingToken, type ExistingCluster, type PeerNode, type PeerWait, type Told } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { PeerPasswordActivities, PeersActivities, PeersScope, StepContext } from '@holdfast/workflows/contracts';
import { memberOf, type ClusterAccess } from './lib/cluster/cluster-access.js';
import type { DataBuckets } from './lib/peers/data-buckets.js';
import { updateFormerRules } from './lib/security/firewall.js';
import { failIfLost } from './lib/nodes/not-back.js';
import { recordedPeer } from './lib/peers/peers-access.js';
import { staysLost, expectAllServe, expectLostToAll, expectNoObjection, lookAtPeer } from './lib/peers/peers-checks.js';
import { changePeers, findPeer, openPeers, reachablePeer, type ChangeScope, type OpenPeers, type ShowAwaited } from './lib/peers/peers-work.js';
import { cancellationSignal, forAll } from './lib/calls/poll.js';
import { adoptParameters, STOP_TIMEOUT_MS } from './lib/nodes/restarts.js';

type Work<R> = (opened: OpenPeers, wait: PeerWait) => Promise<R>;

/** Manages the members of a cluster of peers. */
export class PeersActivitiesOnDriver implements Omit<PeersActivities, keyof PeerPasswordActivities> {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly buckets: DataBuckets,
    private readonly show: ShowAwaited,
  ) {}

  bootstrapPeers(context: StepContext): Promise<Told> {
    return this.#changeNew(context, async ({ driver, peers }, wait) => {
      await forAll(peers.members, (node) => driver.start(node, peers, 'bootstrap', wait));
      return driver.noticeOfFirstStart?.();
    });
  }

  formPeers(context: StepContext): Promise<void> {
    return this.#changeNew(context, async ({ open, driver, peers }, wait) => {
      await driver.createAccounts(peers, wait);
      const joined = open.cluster.nodes.map(({ id }) => ({ type: 'MemberJoined' as const, data: { clusterId: context.clusterId, nodeId: id } }));
      await this.clusters.ledger.record(context, joined);
    });
  }

  settlePeers(context: StepContext, scope: PeersScope = {}): Promise<void> {
    if (scope.startingWith !== undefined) return this.#revive(context, scope);
    return this.#change(context, scope, async ({ open, driver, peers }, wait) => {
      await driver.awaitSettled(peers, wait);
      // Drivers wait only for reachable members, and this may be a deployment's last check.
      if (open.cluster.status === 'deploying' && peers.unreachable.length > 0) await this.verifyPeers(context);
    });
  }

  resumePeers(context: StepContext, scope: PeersScope = {}): Promise<void> {
    const resume: Work<void> = async ({ open, driver, peers }, wait) => {
      await driver.resume?.(peers, wait);
      const missed = peers.unreachable.map(({ name }) => name);
      await this.clusters.ledger.repairAgainFor(context, open.cluster, missed);
    };
    // A repair that leaves members out must not cause another.
    return scope.leaveOut === undefined ? this.#changeMembers(context, scope, resume) : this.#change(context, scope, resume);
  }

  rebalancePeers(context: StepContext): Promise<void> {
    return this.#change(context, {}, async ({ driver, peers }, wait) => driver.rebalance?.(peers, wait));
  }

  async verifyPeers(context: StepContext, exceptId?: string): Promise<void> {
    await expectAllServe(await openPeers(this.clusters, context, { without: exceptId }));
  }

  async expectSafeToAdd(context: StepContext): Promise<void> {
    const opened = await openPeers(this.clusters, context);
    await expectAllServe(opened);
    await expectNoObjection('unsafe-to-add', undefined, async () => opened.driver.whyUnsafeToAdd?.(opened.peers));
  }

  async expectSafeToStop(context: StepContext, nodeId: string, allowsDowntime: boolean): Promise<Told> {
    const opened = await openPeers(this.clusters, context);
    const node = findPeer(opened, nodeId) ?? (await failIfLost(opened.open, nodeId, async () => reachablePeer(opened, nodeId)));
    const ask = (): Promise<string | undefined> => opened.driver.whyUnsafeToStop(node, opened.peers);
    if (allowsDowntime) return allTold(await ask());
    await expectNoObjection('unsafe-to-stop', node.name, ask);
    return undefined;
  }

  async expectSafeToRemove(context: StepContext, nodeId: string): Promise<void> {
    const opened = await openPeers(this.clusters, context);
    const node = findPeer(opened, nodeId) ?? recordedPeer(opened.open, nodeId);
    await expectNoObjection('unsafe-to-remove', node.name, () => opened.driver.whyUnsafeToRemove(node, opened.peers));
  }

  async expectPeerLost(context: StepContext, nodeId: string, allowsLoss = false): Promise<void> {
    await expectLostToAll(await openPeers(this.clusters, context, { without: nodeId }), nodeId, allowsLoss);
  }

  joinPeer(context: StepContext, nodeId: string, lostId?: string): Promise<void> {
    return this.#changeOne(context, nodeId, { including: [nodeId], without: lostId, isReplacement: lostId !== undefined }, async (opened, wait) => {
      const [{ open, driver, peers }, node] = [opened, reachablePeer(opened, nodeId)];
      await admitEachOther(opened, context);
      await this.clusters.ledger.record(context, [{ type: 'NodeReturning', data: { clusterId: context.clusterId, nodeId, isNew: true } }]);
      await driver.start(node, peers, lostId === undefined ? 'join' : { replaces: recordedPeer(open, lostId) }, wait);
      await driver.admit(node, peers, wait);
      await adoptParameters(open, node, peers.credentials);
    });
  }

  async dismissPeer(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    if (findNode(open.cluster, nodeId)?.returning !== true) return;
    if (!(await staysLost(open, nodeId))) return this.decommissionPeer(context, nodeId);
    await this.expectPeerLost(context, nodeId, true);
    await this.expectSafeToRemove(context, nodeId);
    await this.#forget(context, nodeId);
    await this.#recordLeft(context, nodeId);
  }

  drainPeer(context: StepContext, nodeId: string): Promise<void> {
    return this.#changeOne(context, nodeId, {}, async (opened, wait) => {
      const node = reachablePeer(opened, nodeId);
      await opened.driver.drain?.(node, opened.peers, wait);
    });
  }

  async decommissionPeer(context: StepContext, nodeId: string): Promise<void> {
    if (memberOf(await this.clusters.ledger.held(context), nodeId).status === 'fenced') return;
    await this.#changeOne(context, nodeId, {}, (opened, wait) => opened.driver.decommission(reachablePeer(opened, nodeId), opened.peers, wait));
    await this.#recordLeft(context, nodeId);
  }

  async forgetPeer(context: StepContext, nodeId: string): Promise<void> {
    await this.#recordLeft(context, nodeId);
    await this.#forget(context, nodeId);
  }

  async chooseNextPeer(context: StepContext, nodeIds: readonly string[]): Promise<string> {
    const opened = await openPeers(this.clusters, context);
    for (const id of nodeIds) {
      const health = await lookAtPeer(opened, recordedPeer(opened.open, id));
      if (health.reachable && !health.isLeader) return id;
    }
    return nodeIds[0] as string;
  }

  stopPeer(context: StepContext, nodeId: string): Promise<void> {
    return this.#change(context, {}, async (opened, wait) => {
      const [{ driver, peers }, node] = [opened, reachablePeer(opened, nodeId)];
      // An earlier attempt may have stopped it, or it hangs.
      if ((await lookAtPeer(opened, node)).reachable) {
        // Another member may have failed since the check, while the worker was away or during an earlier attempt.
        const mustServe = !(await this.#acceptsDowntime(context, opened.open.cluster));
        if (mustServe) await expectNoObjection('unsafe-to-stop', node.name, () => driver.whyUnsafeToStop(node, peers));
        // The step may have been undone during the checks, and nothing would take the preparation back.
        await node.machine.assertFencingToken();
        try {
          await driver.prepareStop?.(node, peers, wait);
        } finally {
          if (driver.prepareStop !== undefined) await this.#repairIfOvertaken(context, node);
        }
      }
      await driver.stop(node, peers.credentials, STOP_TIMEOUT_MS, 'while-flushing', wait.signal);
    });
  }

  startPeers(context: StepContext, nodeIds: readonly string[], how?: 'unless-lost'): Promise<Told> {
    return this.#change(context, {}, async (opened, wait) => {
      const { open, driver, peers } = opened;
      const wanted = nodeIds.map((id) => memberOf(open.cluster, id)).filter(({ status }) => status === 'active');
      const lost = wanted.filter(({ id }) => how === 'unless-lost' && findPeer(opened, id) === undefined);
      await admitEachOther(opened, context);
      await this.buckets.renewKey(context, open, nodeIds);
      await forAll(wanted, async (node) => (lost.includes(node) ? undefined : driver.start(reachablePeer(opened, node.id), peers, 'restart', wait)));
      return allTold(...lost.map(({ name }) => `${name} is unreachable and was left out. Once its machine is up, repair the cluster.`));
    });
  }

  async #revive(context: StepContext, scope: PeersScope): Promise<void> {
    const opened = await openPeers(this.clusters, context);
    const silent = (await forAll(opened.peers.members, async (node) => ((await lookAtPeer(opened, node)).reachable ? [] : [node]))).flat();
    if (silent.length === 0) return;
    await this.#change(context, scope, async ({ driver, peers }, wait) => {
      const changed = { ...peers, parameters: { ...peers.parameters, ...scope.startingWith } };
      await forAll(silent, (node) => driver.start(node, changed, 'restart', wait));
      await driver.awaitSettled(changed, wait);
    });
  }

  /** The engine's protocol knows no fencing tokens, so a worker that was paused may prepare a stop after the restart. */
  async #repairIfOvertaken(context: StepContext, { machine, name }: PeerNode): Promise<void> {
    try {
      await machine.assertFencingToken();
    } catch (error) {
      if (error instanceof StaleFencingToken) await this.clusters.ledger.requestRepair(context, `a late worker prepared the stop of ${name}`);
      throw error;
    }
  }

  /** The request accepts it, or its plan names an outage: see `outageOfPeer`. */
  async #acceptsDowntime(context: StepContext, { engine, mode, nodes }: ExistingCluster): Promise<boolean> {
    if (nodes.length < 3 || peersModeOf(specOf(engine), mode)?.keepsCopies !== true) return true;
    const input = (await this.clusters.ledger.accepted(context))?.input ?? {};
    return 'allowDowntime' in input && input.allowDowntime === true;
  }

  #change<R>(context: StepContext, scope: ChangeScope, work: Work<R>): Promise<R> {
    return changePeers({ clusters: this.clusters, show: this.show }, context, scope, work);
  }

  /** Fails for good if the node is lost. */
  async #changeOne(context: StepContext, nodeId: string, scope: ChangeScope, work: Work<void>): Promise<void> {
    const open = await this.clusters.open(context);
    await this.#changeMembers(context, scope, work).catch(async (error: unknown) => {
      if (cancellationSignal().aborted || !(await staysLost(open, nodeId))) throw error;
      await failIfLost(open, nodeId, async () => {
        throw error;
      });
    });
  }

  /** A member that misses the change is recorded like one that missed an allowlist, so that the watcher repairs it when it returns. */
  #changeMembers(context: StepContext, scope: ChangeScope, work: Work<void>): Promise<void> {
    return this.#change(context, scope, async (opened, wait) => {
      await work(opened, wait);
      const { cluster } = opened.open;
      const missing = [...new Set([...(cluster.withFormerRules ?? []), ...opened.peers.unreachable.map(({ name }) => memberOf(cluster, name).id)])];
      await this.clusters.ledger.record(context, [{ type: 'AllowlistEnforced', data: { clusterId: cluster.id, missing } }]);
    });
  }

  /** The founders must agree on who they are, so every machine has to be reachable. */
  async #changeNew<R>(context: StepContext, work: Work<R>): Promise<R> {
    const including = (await this.clusters.ledger.held(context)).nodes.map(({ id }) => id);
    return this.#change(context, { including }, (opened, wait) => {
      for (const id of including) reachablePeer(opened, id);
      return work(opened, wait);
    });
  }

  #forget(context: StepContext, nodeId: string): Promise<void> {
    return this.#changeMembers(context, { without: nodeId }, ({ open, driver, peers }, wait) => driver.forget(recordedPeer(open, nodeId), peers, wait));
  }

  #recordLeft(context: StepContext, nodeId: string): Promise<void> {
    return this.clusters.ledger.record(context, [{ type: 'NodeFenced', data: { clusterId: context.clusterId, nodeId } }]);
  }
}

const admitEachOther = ({ open, peers }: OpenPeers, context: StepContext): Promise<void> =>
  updateFormerRules(
    open,
    context,
    peers.members.map(({ machine }) => machine.id),
  );
