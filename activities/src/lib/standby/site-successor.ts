// Which node of a standby takes the writes when its source cannot hand them over.
import {
  hasReachedStop,
  hasServed,
  lossOf,
  operationStream,
  primaryOf,
  type EngineCredentials,
  type EngineNode,
  type ExistingCluster,
  type NodeReading,
  type StandbyLoss,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ConditionNotMet } from '../calls/failures.js';
import { memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { sameJson } from '../cluster/cluster-ledger.js';
import { replicated } from '../cluster/engine-drivers.js';
import { isLost } from '../failover/lost-node.js';
import { answeringOf } from '../nodes/answering.js';

const LOOK_INTERVAL_MS = 1_000;

export interface Successor {
  readonly node: EngineNode;
  readonly loss: StandbyLoss;
}

/** A stopped standby's other nodes have the mistake. */
const candidatesOf = ({ nodes, standby }: ExistingCluster): string[] =>
  nodes.filter((node) => hasServed(node) && (standby?.stoppedIds?.includes(node.id) ?? true)).map(({ id }) => id);

/** Among equals, the read-write address keeps its node. Needs the engine's own driver. */
export const chooseSuccessor = async (open: OpenCluster, credentials: EngineCredentials, readings: readonly NodeReading[]): Promise<Successor> => {
  const { cluster } = open;
  const { former, stopAt, delayMs } = { ...cluster.standby };
  const active = candidatesOf(cluster).filter((id) => memberOf(cluster, id).status === 'active');
  const answering = await answeringOf(open, active, credentials);
  // It has taken over before, in events that a recovery of Holdfast has lost.
  const writer = answering.find(({ health }) => health.role === 'primary');
  if (writer !== undefined) return { node: writer.node, loss: { is: 'nothing' } };
  const loss = lossOf(
    cluster,
    readings.filter(({ nodeId }) => answering.some(({ node }) => node.machine.id === nodeId)),
  );
  // The former primary has the most only until another node has followed the new source.
  if (former !== undefined && loss.is === 'since' && loss.since <= former.until && candidatesOf(cluster).includes(former.primaryId)) {
    const [node] = await nodesInReach(open, [former.primaryId]);
    if (node !== undefined && (await replicated(open).hasCompleteData(node))) return { node, loss: { is: 'since', since: former.until } };
  }
  const isFirst = ({ name }: EngineNode): number => Number(name === primaryOf(cluster)?.name);
  // A server that is behind on purpose may not know its own position, so the watcher's readings decide.
  const isLate = (stopAt ?? delayMs) !== undefined;
  const hasMost = ({ machine }: EngineNode): number => {
    const own = readings.filter(({ nodeId }) => nodeId === machine.id);
    return isLate ? 2 * Number(own.some((reading) => hasReachedStop(cluster, reading))) + Number(sameJson(lossOf(cluster, own), loss)) : 0;
  };
  const [first, ...others] = answering.map(({ node }) => node).sort((one, other) => hasMost(other) - hasMost(one) || isFirst(other) - isFirst(one));
  if (first === undefined) throw new ConditionNotMet('no-replica-answers', `No server of ${cluster.name} answers. Repair it first.`, undefined, true);
  let node = first;
  for (const other of isLate ? [] : others) if (await replicated(open).hasMore(other, node, credentials)) node = other;
  return { node, loss };
};

/**
 * Waits while the chosen node is lost, until a person asks for a failover and confirms that it is off: its promotion may have succeeded.
 * Any other failover would be refused, and the node would return without having been promoted.
 * The step fails once, so that the operation shows what it waits for.
 */
export const isPassedOver = async (clusters: ClusterAccess, context: StepContext, nodeId: string): Promise<boolean> => {
  for (; ; await Context.current().sleep(LOOK_INTERVAL_MS)) {
    const open = await clusters.open(context);
    if (open.cluster.standby !== undefined || !(await isLost(open, nodeId))) return false;
    const events = await clusters.ledger.store.readStream(operationStream(context.operationId));
    if (events.some(({ type, data }) => type === 'FailoverRequested' && 'primaryIsOff' in data)) return true;
    if (events.some(({ type }) => type === 'StepFailed')) continue;
    const { name } = memberOf(open.cluster, nodeId);
    const advice = `Bring it back, or switch it off and run ./holdfast clusters fail-over ${open.cluster.name} --primary-is-off --allow-data-loss`;
    throw new ConditionNotMet('machine-unreachable', `${name} was lost during its promotion. ${advice}`, name, true);
  }
};
