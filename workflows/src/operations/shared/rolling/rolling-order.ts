import { findNode, holderOf, type ClusterNode, type ClusterShape } from '@holdfast/domain';
import type { Given } from '../../../lib/operation.js';
import { successorOf } from '../../nodes/drain-node.js';
import { isHolder, leavesWithRole } from '../endpoint-steps.js';
import { plannedSuccessor } from '../../nodes/promote-node.js';
import { rulesOf } from './rolling-topologies.js';

/** What the order of a rolling change depends on. */
export interface RollingScope {
  /** `machine`: it may go down, so the endpoint and the granting of leases are moved off it first. */
  readonly stops: 'server' | 'machine';
  /** All when absent. There is no switchover unless a primary is among them. */
  readonly nodes?: readonly ClusterNode[];
  /**
   * `switch-over`, the default: the primary becomes a replica, and is changed as one. `change-before-rejoin`: for a server that could not follow its
   * changed successor. `in-place`: it stays the primary, and clients wait.
   */
  readonly primary?: 'switch-over' | 'change-before-rejoin' | 'in-place';
  /** The replica that takes over, if not the usual one. */
  readonly successor?: ClusterNode | undefined;
  /**
   * - `node-by-node`, the default: a failure ends the change, and nodes that were finished stay changed.
   * - `forward`: the same past the operation's point of no return. A switchover must be undoable, so a primary restarts in place.
   * - `all-or-nothing`: an earlier step of the operation, which is undone on all nodes, has restarted those that `restartInStep` can restart.
   * - `cure`: reboots one node. It needs no healthy cluster, since the reboot may be the cure.
   */
  readonly manner?: Manner;
}

export type Manner = 'node-by-node' | 'forward' | 'all-or-nothing' | 'cure';

/** One node's place in a rolling change. */
export interface Turn {
  readonly node: ClusterNode;
  /** Ends the names of its steps. */
  readonly number: number;
  /** The replica that takes over from it first. */
  readonly successor: ClusterNode | undefined;
  /** The node that gets the endpoint, should this one hold it. */
  readonly refuge: ClusterNode | undefined;
  /** Whether it holds the endpoint by then, if every earlier node was restarted. */
  readonly movesEndpoint: boolean;
  /** What clients lose while it is down. */
  readonly outage: string | undefined;
}

export const isPrimary = ({ role }: ClusterNode): boolean => role === 'primary' || role === 'shard-primary';

export const staysPrimary = ({ primary, manner }: RollingScope): boolean => primary === 'in-place' || manner === 'forward';

/** The member of a group that gets the writes. */
export const writingMember = ({ nodes }: ClusterShape): ClusterNode | undefined => nodes.find(({ role, drained }) => role === 'member' && drained !== true);

/** Primaries come last. The holder comes just before them, so that the endpoint moves once, to a node that is done. */
export const turnsOf = ({ cluster, plan }: Pick<Given, 'cluster' | 'plan'>, scope: RollingScope): Turn[] => {
  const rank = (node: ClusterNode): number => (isPrimary(node) || node === writingMember(cluster) ? 2 : Number(isHolder(cluster, node)));
  const order = cluster.nodes.filter(({ id }) => scope.nodes?.some((node) => node.id === id) ?? true).sort((one, other) => rank(one) - rank(other));
  let holder = scope.stops === 'machine' ? holderOf(cluster) : undefined;
  return order.map((node, at) => {
    const number = numberOf(cluster, node);
    const held = holder && cluster.endpoint ? { ...cluster, endpoint: { ...cluster.endpoint, machineId: holder.id } } : cluster;
    const successor = isPrimary(node) && !staysPrimary(scope) ? (scope.successor ?? successorIn({ cluster: held, plan }, node, number)) : undefined;
    const follows = successor !== undefined && leavesWithRole(cluster, node);
    const refuge = holder && (follows ? successor : refugeOf(cluster, node, order.slice(at), successor));
    const movesEndpoint = !follows && refuge !== undefined && holder?.id === node.id;
    if (movesEndpoint) holder = refuge;
    return { node, number, successor, refuge, movesEndpoint, outage: rulesOf(cluster).outage(cluster, node, successor) };
  });
};

/** Nodes of early versions have no number in their names. */
const numberOf = ({ name, nodes }: ClusterShape, node: ClusterNode): number => {
  const suffixOf = (one: ClusterNode): string => one.name.replace(`${name}-`, '');
  return nodes.every((one) => /^\d+$/.test(suffixOf(one))) ? Number(suffixOf(node)) : nodes.indexOf(node) + 1;
};

const successorIn = ({ cluster, plan }: Pick<Given, 'cluster' | 'plan'>, node: ClusterNode, number: number): ClusterNode | undefined => {
  const planned = plan?.steps.find(({ name }) => name === `take-over-${number}`)?.nodes.at(-1);
  return planned === undefined ? plannedSuccessor({ cluster, plan }, successorOf(cluster, node)) : findNode(cluster, planned);
};

/** Best is a node that will not be stopped any more, and that stays a replica. */
const refugeOf = (cluster: ClusterShape, node: ClusterNode, waiting: readonly ClusterNode[], successor: ClusterNode | undefined): ClusterNode | undefined => {
  const rank = (other: ClusterNode): number => (other.drained === true ? 3 : waiting.includes(other) ? 2 : Number(isPrimary(other) || other === successor));
  return cluster.nodes.filter((other) => other !== node).sort((one, other) => rank(one) - rank(other))[0];
};
