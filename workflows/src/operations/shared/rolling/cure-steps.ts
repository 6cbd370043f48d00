// The turn of a node that is rebooted although it may hang, or its cluster be unhealthy.
import { confirmsCommits, topologyOf, type ClusterNode, type ClusterShape, type StepProblem, type Told } from '@holdfast/domain';
import { PRIMARY_LOST } from '../../../contracts/activity-context.js';
import type { StepTools } from '../../../lib/operation.js';
import type { Switchover } from '../../nodes/promote-node.js';
import { ONLY_READS } from '../common-steps.js';
import { hasEndpointRole, isHolder, leaving, moveEndpointAway } from '../endpoint-steps.js';
import { isPrimary, type Turn } from './rolling-order.js';
import { idsOf } from './rolling-topologies.js';
import type { Given, Steps } from './rolling-work.js';

/** A `problem` fails the operation only in its last step, so that the node is not left out of the endpoint. */
type Started = { readonly runs: boolean; readonly problem?: StepProblem; readonly failsWith?: StepProblem } | undefined;
type Failure = Error & { readonly type?: string; readonly cause?: Failure };
type Yielded = { readonly notice: string; readonly hasYielded: true };

export const cureSteps: Steps = (roll) => {
  const { cluster, forwardStep } = roll;
  const last = roll.turns[0] as Turn;
  const { node } = last;
  if (last.successor === undefined) prepare(roll, last);
  const finish = (moved?: Switchover): void => {
    if (moved !== undefined) moveEndpointAway(roll, node, 'forward', moved.isUnverified);
    const isRouted = hasClients(cluster, node) || hasEndpointRole(cluster, node);
    const problem = restart(roll, last, moved, !isRouted);
    if (!isRouted) return;
    forwardStep('open-endpoint', {
      title: hasClients(cluster, node) ? `Route clients to ${node.name} again.` : 'Make the primary require leases again.',
      nodes: [node],
      deadline: '2m',
      do: async ({ endpoint }) => {
        const told = await endpoint.routeEndpoint();
        const failsWith = problem();
        return failsWith === undefined ? told : { ...told, failsWith };
      },
    });
  };
  return { last, finish };
};

/** Reports whether the endpoint routes clients to the node. Sharded clusters have no endpoint. */
const hasClients = (cluster: ClusterShape, { drained }: ClusterNode): boolean => topologyOf(cluster).hasEndpoint && drained !== true;

const prepare = (given: Given, { node, outage }: Turn): void => {
  const { cluster, step } = given;
  const others = cluster.nodes.filter(({ id }) => id !== node.id);
  if (node.role === 'member') {
    step('preflight', {
      title: `Check that the others have a majority without ${node.name}.`,
      nodes: others,
      deadline: '60s',
      do: ({ group }) => group.preflightLeave(idsOf(others)),
      noUndo: ONLY_READS,
    });
  }
  moveEndpointAway(given, node);
  if (!hasClients(cluster, node)) return;
  const keepsEndpoint = isHolder(cluster, node) && !hasEndpointRole(cluster, node);
  const waiting = keepsEndpoint ? 'Hold new connections. They fail while the machine is down, since it holds the endpoint.' : 'Hold new connections.';
  step('leave-endpoint', {
    title: outage !== undefined && node.role === 'primary' ? waiting : `Stop routing clients to ${node.name}.`,
    nodes: [node],
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint(leaving(cluster, node)),
    undo: { title: `Route clients to ${node.name} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
};

/** Another replica gets this one's commits first, so that a failover need not wait for the boot. */
const handsOver = ({ patched }: StepTools, cluster: ClusterShape, waits: boolean): boolean =>
  topologyOf(cluster).hasOnePrimary && confirmsCommits(cluster) && !waits && patched('reboot-hands-over');

/** Point of no return: a server that is stopped is only brought back by starting it. Returns why the operation is to end as failed, if so. */
const restart = ({ cluster, forwardStep }: Given, turn: Turn, moved: Switchover | undefined, isLast: boolean): (() => StepProblem | undefined) => {
  const { node, successor, outage } = turn;
  const [isMember, waits] = [node.role === 'member', outage !== undefined];
  const common = { nodes: [node], skippable: true, ...(waits && ({ writes: 'paused' } as const)) } as const;
  const again = `When the cluster is healthy, run ./holdfast nodes reboot ${node.name}`;
  // If it is skipped, the reboot terminates a server that hangs. The watcher must not decide that: a failover may need what the server is still writing.
  const stopped = forwardStep('stop-server', {
    ...common,
    title: isMember ? `Take ${node.name} out of its group, and stop it.` : `Stop the server of ${node.name}.`,
    deadline: '5m',
    do: async (tools): Promise<{ isLeftRunning?: true; notice?: string } | undefined> => {
      if (moved?.isUnverified?.(tools) === true) {
        return { isLeftRunning: true, notice: `${node.name} is not rebooted, since the check after the switchover was skipped. ${again}` };
      }
      if (isMember) await tools.group.leaveGroup(node.id);
      else if (handsOver(tools, cluster, waits)) await tools.engine.takeOutNode(node.id, 'even-if-unhealthy');
      else await (waits ? tools.engine.stopNode(node.id, 'writes-wait') : tools.engine.stopNode(node.id));
      return undefined;
    },
  });
  const isLeftRunning = (): boolean => stopped.result?.isLeftRunning === true;
  // A step that yields to a failover ends with a notice.
  const isCutShort = (): boolean => stopped.result?.notice !== undefined;
  const restarted = forwardStep('restart-machine', {
    ...common,
    title: `Restart the machine of ${node.name}.`,
    deadline: '20m',
    do: async ({ machines }): Promise<Partial<Yielded> | undefined> => (isCutShort() ? undefined : machines.rebootNode(node.id).catch(yielded)),
  });
  const started = forwardStep('start-server', {
    ...common,
    title: isMember ? `Rejoin ${node.name} to the group.` : `Start the server of ${node.name}.`,
    deadline: '1h',
    do: async (tools): Promise<Started> => {
      const { engine, group } = tools;
      if (isLeftRunning()) return undefined;
      if (restarted.result?.notice !== undefined) return { runs: false };
      if (isMember) {
        const leftOut = await group.joinGroup(node.id, idsOf(cluster.nodes), 'unless-group-is-down');
        if (leftOut?.notice === undefined) return { runs: true };
        const problem = { code: 'quorum-lost', message: leftOut.notice };
        return isLast ? { runs: false, failsWith: problem } : { runs: false, problem };
      }
      await (handsOver(tools, cluster, waits) ? engine.bringBackNode(node.id) : engine.startNode(node.id, 'unless-fenced'));
      return { runs: true };
    },
  });
  const failure = (): StepProblem | undefined => {
    const what = isCutShort() ? `${node.name} was not rebooted` : `The reboot of ${node.name} was not finished`;
    const message = `${what}, since the primary was lost. ${again}`;
    return (isCutShort() && !isLeftRunning()) || restarted.result?.hasYielded === true ? { code: PRIMARY_LOST, message } : started.result?.problem;
  };
  if (isMember) return failure;
  const leader = successor ?? cluster.nodes.find((other) => isPrimary(other) && other.shard === node.shard) ?? node;
  const replicaIds = leader === node ? [] : [node.id];
  const check = async (tools: StepTools): Promise<Told | void> => {
    const { engine, shards, record } = tools;
    if (isLeftRunning()) return;
    const { hasShardPrimaries } = topologyOf(cluster);
    // No result: a person has skipped the start.
    if (started.result?.runs === true) {
      return hasShardPrimaries ? shards.verifyShards([{ primaryId: leader.id, replicaIds }]) : engine.verifyReplication(leader.id, replicaIds);
    }
    if (hasShardPrimaries || leader === node) return;
    if (handsOver(tools, cluster, waits)) return engine.recoverNode(node.id);
    // A repair makes it a replica again. Commits must not wait for it until then, but it may come back by itself and confirm some.
    await record({ type: cluster.replication === 'sync' ? 'NodeReturning' : 'NodeFenced', nodeId: node.id });
    if (cluster.replication === 'sync') await engine.confirmByFollowers(leader.id);
  };
  forwardStep('check-server', {
    title: leader === node ? `Check that ${node.name} accepts writes.` : `Check that ${node.name} replicates from ${leader.name}.`,
    nodes: [node],
    deadline: '10m',
    do: async (tools) => {
      const failsWith = isLast ? failure() : undefined;
      return failsWith === undefined ? check(tools) : { ...(await check(tools).catch(yielded)), failsWith };
    },
    skippable: true,
  });
  return failure;
};

/** Catches an activity that makes way for a failover. Its step would otherwise end with a mere notice, and the operation succeed. */
const yielded = (error: Failure): Yielded => {
  // Temporal wraps an activity's failure, and a direct run does not.
  const lost = [error, error.cause].find((each) => each?.type === PRIMARY_LOST);
  if (lost === undefined) throw error;
  return { notice: lost.message, hasYielded: true };
};
