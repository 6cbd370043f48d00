import {
  exchangeNodes,
  messageOf,
  replicasOf,
  servingPrimaryOf,
  servingSideOf,
  type ExistingCluster,
  type LiveUpgrader,
  type ReplicationReading,
  type UpgradeCall,
  type UpgradeJob,
  type UpgradeNodes,
  type UpgradeSide,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { claimedNode, engineNode, engineNodes, nodesInReach, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { partOf } from '../cluster/engine-drivers.js';
import { presentable } from '../calls/failures.js';
import { cancellationSignal } from '../calls/poll.js';
import { openWithoutLock, type Access } from './both-sides.js';
import { reversePortOf } from './reverse-port.js';

/** A cluster's live upgrade, ready for its driver. No machine has been asked yet. */
export interface OpenUpgrade {
  readonly upgrader: LiveUpgrader;
  readonly call: UpgradeCall;
  readonly serving: OpenCluster;
  readonly standby: OpenCluster;
  /** Of the serving nodes. */
  readonly side: UpgradeSide;
}

const upgradeOf = (serving: OpenCluster, call: UpgradeCall): OpenUpgrade => ({
  upgrader: partOf(serving, 'upgrader'),
  call,
  serving,
  standby: { ...serving, cluster: exchangeNodes(serving.cluster) },
  side: servingSideOf(serving.cluster),
});

/** @param warnings collects what the driver has to tell the operator */
export const openUpgrade = async (clusters: ClusterAccess, context: StepContext, warnings?: Set<string>): Promise<OpenUpgrade> => {
  const open = await clusters.open(context);
  const logger = Context.current().log;
  const log: UpgradeCall['log'] = (level, text) => {
    logger[level === 'info' ? 'info' : 'warn'](presentable(text));
    if (level === 'warning') warnings?.add(text);
  };
  const id = open.cluster.upgrade?.id ?? context.operationId.slice(-12);
  return upgradeOf(open, { id, credentials: await clusters.credentials(context), ...open.fencing, signal: cancellationSignal(), log });
};

/**
 * Records the attempt's fencing token on the primary's machine.
 * @param replicaIds those that are known to answer; if absent, all are asked
 */
export const upgradeNodesOf = async (open: OpenCluster, replicaIds?: readonly string[]): Promise<UpgradeNodes> => {
  const ids = replicasOf(open.cluster).flatMap(({ id, status }) => (status === 'active' ? [id] : []));
  const [primary, replicas] = await Promise.all([
    (open.fencing.fencingToken === undefined ? engineNode : claimedNode)(open, servingPrimaryOf(open.cluster).id),
    replicaIds === undefined
      ? nodesInReach(open, ids)
      : engineNodes(
          open,
          ids.filter((id) => replicaIds.includes(id)),
        ),
  ]);
  return { primary, replicas };
};

export const upgradeJobOf = async ({ call, serving, standby, side }: OpenUpgrade, replicaIds?: readonly string[]): Promise<UpgradeJob> => {
  const [writing, following] = await Promise.all([upgradeNodesOf(serving, replicaIds), upgradeNodesOf(standby, replicaIds)]);
  return { ...call, reversePort: reversePortOf(serving.cluster), ...(side === 'old' ? { old: writing, new: following } : { old: following, new: writing }) };
};

/** Only for reading. */
export const openUpgradeWithoutLock = async (access: Access, cluster: ExistingCluster, id: string, signal: AbortSignal): Promise<OpenUpgrade> => {
  const { open, credentials } = await openWithoutLock(access, cluster);
  return upgradeOf(open, { id, credentials, signal, log: () => undefined });
};

/** Reads the state of the replication without a lock. What keeps it from being read is its `problem`. */
export const observeUpgrade = async (access: Access, cluster: ExistingCluster, id: string, signal: AbortSignal): Promise<ReplicationReading> => {
  try {
    const opened = await openUpgradeWithoutLock(access, cluster, id, signal);
    return await opened.upgrader.observe(await upgradeJobOf(opened, []), opened.side);
  } catch (error) {
    return { problem: `The replication status cannot be read. ${presentable(messageOf(error))}`, messages: [] };
  }
};
