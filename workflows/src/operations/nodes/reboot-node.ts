import { confirmsCommits, hasPeers, topologyOf, type ClusterNode, type ClusterShape, type StepProblem } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { PRIMARY_LOST } from '../../contracts/activity-context.js';
import { operation, type RunbookGiven, type StepTools } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { moveRoleAway, successorOf } from './drain-node.js';
import { hasEndpointRole, isHolder, leaving, moveEndpointAway, withMove } from '../shared/endpoint-steps.js';
import { plannedSuccessor, refuseInspected, type Switchover } from './promote-node.js';
import { downtimeAdvice, rebootMachine, ROLLING_INPUT, type RollingInput } from '../shared/rolling/rolling-change.js';
import { outageWithout } from '../shared/rolling/rolling-order.js';
import { rollPeers } from '../shared/rolling/rolling-peers.js';
import { RESTART_MS } from '../shared/rolling/rolling-summary.js';

type Given = RunbookGiven<RollingInput>;
/** A `problem` fails the operation only in its last step, so that the node is not left out of the endpoint. */
type Started = { readonly runs: boolean; readonly problem?: StepProblem; readonly failsWith?: StepProblem } | undefined;

/**
 * Reboots a node's machine. The server is shut down cleanly first and catches up afterwards. The cluster serves meanwhile: a replica
 * takes over from a primary first, and stays the primary; a group must keep its majority. From `stop-server` on it only goes forward: a machine that does not
 * come back is left out, so that the cluster can be changed again. Unlike `rollNodes` it needs no healthy cluster, since a reboot may be the cure.
 */
export const rebootNode = operation({
  name: 'reboot-node',
  summary: 'Reboots a node’s machine while the other nodes keep serving. A primary is switched over to a replica first.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/reboot',
  permission: 'node.reboot',
  command: 'nodes reboot <node>',
  examples: ['shop-2 --wait', 'shop-2 --plan-only', 'shop-2 --allow-downtime --reason "new kernel"'],
  confirm: false,
  duringMigration: 'on-replicas',
  input: ROLLING_INPUT,
  refuse: ({ cluster, node, input }) => {
    if (node.status !== 'active') return conflict('node-not-active', `${node.name} is ${node.status}; only an active node can be restarted.`);
    const inspected = node.role === 'primary' ? refuseInspected(successorOf(cluster, node)) : undefined;
    if (inspected !== undefined) return inspected;
    const pause = pauseWithout(cluster, node);
    if (pause === undefined || input.allowDowntime === true) return undefined;
    return conflict('no-other-node', `While ${node.name} restarts, ${pause}. ${downtimeAdvice(cluster)}`);
  },
  runbook: (given) => {
    const { cluster, node, forwardStep } = given;
    if (hasPeers(cluster)) {
      const change = { verb: 'reboot', stops: 'machine', nodes: [node], whileStopped: rebootMachine } as const;
      const { whenLate: _, ...rolled } = rollPeers(given, change, 'even-if-unhealthy');
      return { ...rolled, undo: 'There is nothing to undo.' };
    }
    const pause = pauseWithout(cluster, node);
    const moved = moveRoleAway(given);
    if (moved === undefined) prepare(given, pause !== undefined);
    else moveEndpointAway(given, node, 'forward', moved.isUnverified);
    const isRouted = hasClients(cluster, node) || hasEndpointRole(cluster, node);
    const problem = restart(given, pause !== undefined, moved, !isRouted);
    if (isRouted) {
      const title = hasClients(cluster, node) ? `Route clients to ${node.name} again.` : 'Make the primary require leases again.';
      forwardStep('open-endpoint', {
        title,
        nodes: [node],
        deadline: '2m',
        do: async ({ endpoint }) => {
          const told = await endpoint.routeEndpoint();
          const failsWith = problem();
          return failsWith === undefined ? told : { ...told, failsWith };
        },
      });
    }
    return withMove(cluster, node, {
      nodesTouched: [node],
      dataAtRisk: `Nothing: ${node.name} is shut down cleanly.`,
      writePauseMs: node.role === 'member' ? (traitsOf(cluster.engine).groupChangePauseMs ?? 0) : 0,
      ...moved,
      ...(pause === undefined ? {} : { writePauseMs: RESTART_MS.machine }),
      warnings: [...(moved?.warnings ?? []), ...(pause === undefined ? [] : [`While ${node.name} restarts, ${pause}.`])],
      undo: moved === undefined ? 'There is nothing to undo.' : `Promote ${node.name} again.`,
    });
  },
});

/** Reports whether the endpoint routes clients to the node. Sharded clusters have no endpoint. */
const hasClients = (cluster: ClusterShape, { drained }: ClusterNode): boolean => topologyOf(cluster).hasEndpoint && drained !== true;

const pauseWithout = (cluster: ClusterShape, node: ClusterNode): string | undefined => outageWithout(cluster, node, successorOf(cluster, node));

const prepare = (given: Given, waits: boolean): void => {
  const { cluster, node, step } = given;
  const others = cluster.nodes.filter(({ id }) => id !== node.id);
  if (node.role === 'member') {
    step('preflight', { title: `Check that the others have a majority without ${node.name}.`, nodes: others, deadline: '60s', do: ({ group }) => group.preflightLeave(others.map(({ id }) => id)), noUndo: ONLY_READS });
  }
  moveEndpointAway(given, node);
  if (!hasClients(cluster, node)) return;
  const keepsEndpoint = isHolder(cluster, node) && !hasEndpointRole(cluster, node);
  const waiting = keepsEndpoint ? 'Hold new connections. They fail while the machine is down, since it holds the endpoint.' : 'Hold new connections.';
  step('leave-endpoint', {
    title: waits && node.role === 'primary' ? waiting : `Stop routing clients to ${node.name}.`,
    nodes: [node],
    deadline: '1m',
    do: ({ endpoint }) => endpoint.routeEndpoint(leaving(cluster, node)),
    undo: { title: `Route clients to ${node.name} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
};

/** Point of no return: a server that is stopped is only brought back by starting it. Returns why the operation is to end as failed, if so. */
const restart = (given: Given, waits: boolean, moved: Switchover | undefined, isLast: boolean): (() => StepProblem | undefined) => {
  const { cluster, node, forwardStep } = given;
  const isMember = node.role === 'member';
  const writes = waits ? ({ writes: 'paused' } as const) : {};
  // Another replica gets this one's commits first, so that a failover need not wait for the boot.
  const handsOver = ({ patched }: StepTools): boolean =>
    topologyOf(cluster).hasOnePrimary && confirmsCommits(cluster) && !waits && patched('reboot-hands-over');
  const stopped = forwardStep('stop-server', {
    title: isMember ? `Take ${node.name} out of its group, and stop it.` : `Stop the server of ${node.name}.`,
    nodes: [node],
    deadline: '5m',
    ...writes,
    do: async (tools): Promise<{ isLeftRunning?: true; notice?: string } | undefined> => {
      if (moved?.isUnverified?.(tools) === true) {
        const again = `When the cluster is healthy, run ./holdfast nodes reboot ${node.name}`;
        return { isLeftRunning: true, notice: `${node.name} is not rebooted, since the check after the switchover was skipped. ${again}` };
      }
      if (isMember) await tools.group.leaveGroup(node.id);
      else if (handsOver(tools)) await tools.engine.takeOutNode(node.id, 'even-if-unhealthy');
      else await (waits ? tools.engine.stopNode(node.id, 'writes-wait') : tools.engine.stopNode(node.id));
      return undefined;
    },
    // The reboot terminates a server that hangs. The watcher must not decide that: a failover may need what the server is still writing.
    skippable: true,
  });
  const isLeftRunning = (): boolean => stopped.result?.isLeftRunning === true;
  // A step that yields to a failover ends with a notice.
  const isCutShort = (): boolean => stopped.result?.notice !== undefined;
  const restarted = forwardStep('restart-machine', {
    title: `Restart the machine of ${node.name}.`,
    nodes: [node],
    deadline: '20m',
    ...writes,
    do: async ({ machines }): Promise<{ notice?: string } | undefined> => (isCutShort() ? undefined : machines.rebootNode(node.id)),
    skippable: true,
  });
  const started = forwardStep('start-server', {
    title: isMember ? `Rejoin ${node.name} to the group.` : `Start the server of ${node.name}.`,
    nodes: [node],
    deadline: '1h',
    ...writes,
    do: async (tools): Promise<Started> => {
      const { engine, group } = tools;
      if (isLeftRunning()) return undefined;
      if (restarted.result?.notice !== undefined) return { runs: false };
      if (isMember) {
        const leftOut = await group.joinGroup(node.id, cluster.nodes.map(({ id }) => id), 'unless-group-is-down');
        if (leftOut?.notice === undefined) return { runs: true };
        const problem = { code: 'quorum-lost', message: leftOut.notice };
        return isLast ? { runs: false, failsWith: problem } : { runs: false, problem };
      }
      await (handsOver(tools) ? engine.bringBackNode(node.id) : engine.startNode(node.id, 'unless-fenced'));
      return { runs: true };
    },
    skippable: true,
  });
  const message = `${node.name} was not rebooted, since the primary was lost. When the cluster is healthy, run ./holdfast nodes reboot ${node.name}`;
  const failure = (): StepProblem | undefined => (isCutShort() && !isLeftRunning() ? { code: PRIMARY_LOST, message } : started.result?.problem);
  if (isMember) return failure;
  const leader = leaderAfter(given);
  const replicaIds = leader === node ? [] : [node.id];
  forwardStep('check-server', {
    title: leader === node ? `Check that ${node.name} accepts writes.` : `Check that ${node.name} replicates from ${leader.name}.`,
    nodes: [node],
    deadline: '10m',
    do: async (tools) => {
      const { engine, shards, record } = tools;
      if (isLeftRunning()) return;
      const { hasShards } = topologyOf(cluster);
      // No result: a person has skipped the start.
      if (started.result?.runs === true) {
        return hasShards ? shards.verifyShards([{ primaryId: leader.id, replicaIds }]) : engine.verifyReplication(leader.id, replicaIds);
      }
      if (hasShards || leader === node) return;
      if (handsOver(tools)) return engine.recoverNode(node.id);
      // A repair makes it a replica again. Commits must not wait for it until then, but it may come back by itself and confirm some.
      await record({ type: cluster.replication === 'sync' ? 'NodeReturning' : 'NodeFenced', nodeId: node.id });
      if (cluster.replication === 'sync') await engine.confirmByFollowers(leader.id);
    },
    skippable: true,
  });
  return failure;
};

/** The primary of the cluster, or of the node's shard, once the node is back. */
const leaderAfter = (given: Given): ClusterNode => {
  const { cluster, node } = given;
  const primary = cluster.nodes.find(({ role, shard }) => (role === 'primary' || role === 'shard-primary') && shard === node.shard);
  return primary === node ? (plannedSuccessor(given, successorOf(cluster, node)) ?? node) : (primary ?? node);
};
