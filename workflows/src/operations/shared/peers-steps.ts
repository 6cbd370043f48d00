// The runbooks that make a cluster of peers and change its members. See docs/explanation/peers.md.
import { modeWithNodes, previewWarnings, type ClusterNode, type DeployClusterInput, type StepProblem } from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import type { RunbookGiven, RunbookSummary, StepTools } from '../../lib/operation.js';
import { billedInQuarantine } from './cloud-steps.js';
import { destroyNodes, GOES_WITH_THE_MACHINE, makeNodes, NEW_CLUSTER, newNodes, ONLY_READS, publishCluster } from './common-steps.js';
import { othersThan, peersWarnings, restoreWarnings, rulesOf } from './peers-rules.js';

type Lists = Pick<RunbookGiven, 'cluster' | 'input' | 'step' | 'forwardStep'>;

/** A terabyte at 6 MB/s. */
const MOVE_DEADLINE = '48h';
const SETTLE = 'Wait until every member serves and no data lacks a copy.';

export const deployPeers = (given: RunbookGiven<DeployClusterInput>): RunbookSummary => {
  const { cluster, input, step } = given;
  const nodes = newNodes(
    cluster,
    Array.from({ length: input.nodes }, () => ({ role: 'member' as const })),
    cluster.plan,
  );
  const parameters = input.source?.parameters;
  const claimed = makeNodes(given, nodes, { endpoint: false, source: input.source });
  step('start-nodes', {
    title: 'Start every server.',
    nodes,
    deadline: '15m',
    do: async ({ peers, record }) => {
      // Before the first start, so that none needs a restart.
      if (parameters !== undefined) await record({ type: 'ParametersChanged', parameters });
      return peers.bootstrapPeers();
    },
    undo: { title: 'Destroy the generated passwords; the servers are destroyed with their machines.', do: ({ destroySecrets }) => destroySecrets() },
  });
  // Each check has every member query all others, so one that would be made twice is left to `verify`.
  const checksOnce = ({ patched }: StepTools): boolean => claimed === undefined && rulesOf(cluster)?.settlingVerifies === true && patched('peers-checked-once');
  step('form-cluster', {
    title: 'Wait until the servers have formed the cluster, and create its users.',
    nodes,
    deadline: '30m',
    do: async (tools) => {
      await tools.peers.formPeers();
      if (!checksOnce(tools)) await tools.peers.settlePeers();
      for (const { id } of parameters === undefined ? [] : nodes) await tools.engine.configureNode(id, {});
    },
    noUndo: GOES_WITH_THE_MACHINE,
  });
  if (claimed !== undefined) {
    step('restore-data', {
      title: `Restore ${claimed.what}.`,
      nodes,
      deadline: MOVE_DEADLINE,
      do: ({ backups }) => backups.restoreNode((nodes[0] as ClusterNode).id, claimed.point()),
      noUndo: GOES_WITH_THE_MACHINE,
    });
    step('settle', { title: SETTLE, nodes, deadline: MOVE_DEADLINE, do: ({ peers }) => peers.settlePeers(), noUndo: ONLY_READS });
  }
  step('verify', {
    title: 'Check that every member serves and sees the others.',
    nodes,
    deadline: '5m',
    do: (tools) => (checksOnce(tools) ? tools.peers.settlePeers() : tools.peers.verifyPeers()),
    noUndo: ONLY_READS,
  });
  publishCluster(given, nodes);
  const safeWrites = rulesOf(cluster)?.keepsCopies === true ? [traitsOf(cluster.engine).peers?.safeWrites ?? []].flat() : [];
  const warnings = [...peersWarnings(cluster, 'deploy', nodes.length), ...safeWrites, ...(claimed ? restoreWarnings(cluster) : [])];
  return { ...NEW_CLUSTER, nodesTouched: nodes, makes: nodes, warnings, isChained: claimed === undefined };
};

/** The point of no return comes before the rebalancing: if another node is lost during those hours, no undo could move the data back. */
export const addPeer = (given: Lists, plan: string, lost?: ClusterNode): RunbookSummary => {
  const { cluster, step, forwardStep } = given;
  const [added] = newNodes(cluster, [{ role: 'member' }], plan) as [ClusterNode];
  const nodes = [...cluster.nodes.filter((node) => node !== lost), added];
  if (lost !== undefined) expectLost(given, 'preflight', lost);
  else {
    const title = 'Check that every member serves, and that a node can join.';
    step('preflight', { title, nodes: cluster.nodes, deadline: '5m', do: ({ peers }) => peers.expectSafeToAdd(), noUndo: ONLY_READS });
  }
  makeNodes(given, [added], { endpoint: false });
  if (lost !== undefined) expectLost(given, 'check-again', lost);
  step('join-cluster', {
    title: `Start ${added.name}, and wait until it has joined${lost ? ` in place of ${lost.name}` : ''}.`,
    nodes,
    deadline: MOVE_DEADLINE,
    do: ({ peers }) => (lost ? peers.joinPeer(added.id, lost.id) : peers.joinPeer(added.id)),
    undo: {
      title: `Move any data off ${added.name}, and take it out of the cluster. If this is skipped, the node is kept.`,
      do: ({ peers }) => peers.dismissPeer(added.id),
      skippable: true,
    },
  });
  forwardStep('publish', {
    title: `Record that ${added.name} is in service.`,
    nodes: [added],
    deadline: '1m',
    do: ({ record }) => record({ type: 'MemberJoined', nodeId: added.id }, { type: 'NodeAdded', nodeId: added.id }),
  });
  if (lost !== undefined) giveUp(given, lost);
  rebalance(given, nodes);
  const summary = { nodesTouched: [...cluster.nodes, added], makes: [added] };
  const warnings = peersWarnings(cluster, lost ? 'replace' : 'add', nodes.length);
  if (lost === undefined) {
    const untested = previewWarnings(specOf(cluster.engine), cluster.version, [modeWithNodes(cluster, nodes.length)]);
    return { ...summary, dataAtRisk: 'Nothing: data is copied before it is deleted.', warnings: [...untested, ...warnings], undo: `Remove ${added.name}.` };
  }
  return {
    ...summary,
    destroys: [lost],
    stillBilled: billedInQuarantine(lost),
    // Nobody may be watching, and a repair needs the lock.
    whenLate: 'undo',
    dataAtRisk: `Data that only ${lost.name} has. If its machine comes back, it is stopped and quarantined with its data.`,
    warnings: [...warnings, seedWarning(lost)],
    undo: `It cannot be undone: ${lost.name} cannot rejoin.`,
  };
};

export const removePeer = (given: RunbookGiven, isLost: boolean): RunbookSummary => {
  const { cluster, node, step, forwardStep } = given;
  const rest = othersThan(cluster, node);
  if (node.status === 'fenced') forget(given, node);
  else if (isLost) {
    expectLost(given, 'preflight', node);
    expectDispensable(given, 'check-copies');
    forget(given, node);
  } else {
    expectDispensable(given, 'preflight');
    // One that has joined only in part cannot be drained.
    if (node.status === 'active') {
      step('drain', {
        title: `Move the data of ${node.name} to the others, as far as the engine can while it is a member.`,
        nodes: cluster.nodes,
        deadline: MOVE_DEADLINE,
        do: ({ peers }) => peers.drainPeer(node.id),
        undo: { title: `Let ${node.name} take data again, unless it was drained before.`, do: ({ peers }) => peers.resumePeers(), skippable: true },
      });
      // Hours may have passed.
      expectDispensable(given, 'check-again');
    }
    leave(given, node, 'decommission', `Move what data is left, take ${node.name} out of the cluster, and stop it.`, ({ peers }) =>
      peers.decommissionPeer(node.id),
    );
  }
  const settled = forwardStep<{ readonly hasSettled: true } | undefined>('settle', {
    title: SETTLE,
    nodes: rest,
    deadline: MOVE_DEADLINE,
    do: ({ peers }) => peers.settlePeers().then(() => ({ hasSettled: true })),
    ...YIELDING,
  });
  const message = `The step settle was skipped, so ${node.name} is kept: it may have the only spare copy. To finish, run ./holdfast nodes remove ${node.name}`;
  destroyNodes(given, [node], 'destroy-machine', ({ patched }) =>
    settled.result?.hasSettled !== true && patched('unsettled-peers-kept') ? { code: 'step-skipped', message, node: node.name } : undefined,
  );
  const lostData = rulesOf(cluster)?.keepsCopies === true ? `Data that only ${node.name} has.` : `All data of ${node.name}: no other node has a copy.`;
  return {
    nodesTouched: [node, ...rest],
    destroys: [node],
    dataAtRisk: isLost || node.status === 'fenced' ? lostData : `Nothing: ${node.name} is destroyed only after the others have its data.`,
    warnings: [...peersWarnings(cluster, 'remove', rest.length), seedWarning(node)],
    undo: 'Add a node: it gets a new name.',
  };
};

export const drainPeer = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, step, forwardStep } = given;
  expectDispensable(given, 'preflight');
  step('drain', {
    title: `Record that ${node.name} is drained, and move its data to the others.`,
    nodes: cluster.nodes,
    deadline: MOVE_DEADLINE,
    do: async ({ peers, record }) => {
      await record({ type: 'NodeDrained', nodeId: node.id });
      await peers.drainPeer(node.id);
    },
    undo: { title: `Let ${node.name} take data again.`, do: (tools) => putBack(tools, node), skippable: true },
  });
  forwardStep('settle', { title: SETTLE, nodes: cluster.nodes, deadline: MOVE_DEADLINE, do: ({ peers }) => peers.settlePeers(), ...YIELDING });
  return {
    nodesTouched: cluster.nodes,
    dataAtRisk: 'Nothing: data is copied before it is deleted.',
    warnings: [`${node.name} stays a member, and answers clients that connect to it.`, ...peersWarnings(cluster, 'drain')],
    undo: `Return ${node.name} to service: ./holdfast nodes undrain ${node.name}.`,
  };
};

export const undrainPeer = (given: RunbookGiven): RunbookSummary => {
  const { cluster, node, forwardStep } = given;
  forwardStep('put-back', { title: `Let ${node.name} take data again.`, nodes: [node], deadline: '15m', do: (tools) => putBack(tools, node), skippable: true });
  rebalance(given, cluster.nodes);
  const warnings = peersWarnings(cluster, 'rebalance');
  return { nodesTouched: cluster.nodes, dataAtRisk: 'Nothing: data is copied before it is deleted.', warnings, undo: `Drain ${node.name} again.` };
};

const putBack = async ({ peers, record }: StepTools, { id }: ClusterNode): Promise<void> => {
  await record({ type: 'NodeUndrained', nodeId: id });
  await peers.resumePeers();
};

/** A long step past the point of no return must not keep the lock from a repair or a replacement. */
export const YIELDING = { skippable: 'by-watcher', givesUp: 'operation' } as const;

export const rebalance = ({ forwardStep }: Lists, nodes: readonly ClusterNode[]): void => {
  forwardStep('rebalance', {
    title: 'Spread the data over the members, if the engine can, and wait until none lacks a copy.',
    nodes,
    deadline: MOVE_DEADLINE,
    do: async ({ peers }) => {
      await peers.rebalancePeers();
      await peers.settlePeers();
    },
    ...YIELDING,
  });
};

/** For nodes that were kept when the undo of their join was skipped. */
export const finishJoins = ({ cluster, forwardStep }: Lists): void => {
  for (const node of cluster.nodes.filter(({ returning }) => returning)) {
    forwardStep(`finish-join-${node.ordinal}`, {
      title: `Wait until ${node.name} has joined, and record that it is in service.`,
      nodes: [node],
      deadline: MOVE_DEADLINE,
      do: async ({ peers, record }) => {
        await peers.joinPeer(node.id);
        await record({ type: 'MemberJoined', nodeId: node.id }, { type: 'NodeAdded', nodeId: node.id });
      },
      ...YIELDING,
    });
  }
};

const seedWarning = ({ name }: ClusterNode): string => `Remove the address of ${name} from your clients' host lists: see ./holdfast clusters connect.`;

const expectLost = ({ cluster, input, step }: Lists, name: string, lost: ClusterNode): void => {
  const title = `Check that neither Holdfast nor the other members reach ${lost.name}, and that they serve without it.`;
  step(name, {
    title,
    nodes: othersThan(cluster, lost),
    deadline: '5m',
    do: ({ peers }) => peers.expectPeerLost(lost.id, 'allowDataLoss' in input && input.allowDataLoss === true),
    noUndo: ONLY_READS,
  });
};

const expectDispensable = ({ cluster, node, step }: RunbookGiven, name: string): void => {
  const title = `Check that the others can keep the quorum and every copy without ${node.name}.`;
  step(name, { title, nodes: othersThan(cluster, node), deadline: '5m', do: ({ peers }) => peers.expectSafeToRemove(node.id), noUndo: ONLY_READS });
};

const forget = (given: Lists, lost: ClusterNode): void =>
  leave(given, lost, 'forget-member', `Shut ${lost.name} out of the cluster, and rebuild its copies from the others.`, ({ peers }) =>
    peers.forgetPeer(lost.id),
  );

/** The machine is left to the reaper, which stops and quarantines it if it comes back. */
const giveUp = (given: Lists, lost: ClusterNode): void => {
  forget(given, lost);
  given.forwardStep('give-up-node', {
    title: `Record that ${lost.name} is gone.`,
    nodes: [lost],
    deadline: '5m',
    do: async ({ record, machines }) => {
      await record({ type: 'NodeRemoved', nodeId: lost.id });
      return given.cluster.restricted === true ? machines.enforceAllowlist() : undefined;
    },
  });
};

/** If the work fails or is skipped, the operation ends before the node's machine is touched. */
const leave = ({ cluster, forwardStep }: Lists, { name }: ClusterNode, step: string, title: string, work: (tools: StepTools) => Promise<void>): void => {
  const left = forwardStep<{ readonly hasLeft?: true; readonly gaveUp?: StepProblem } | undefined>(step, {
    title,
    nodes: cluster.nodes,
    deadline: MOVE_DEADLINE,
    do: (tools) => work(tools).then(() => ({ hasLeft: true })),
    ...YIELDING,
    givesUp: true,
  });
  forwardStep('check-left', {
    title: `End as failed unless ${name} has left the cluster.`,
    deadline: '1m',
    do: async () => {
      if (left.result?.hasLeft === true) return undefined;
      const problem = left.result?.gaveUp ?? { code: 'step-skipped', message: `The step ${step} was skipped.`, node: name };
      return { failsWith: { ...problem, message: `${problem.message} ${name} is kept. To finish, run ./holdfast nodes remove ${name}` } };
    },
  });
};
