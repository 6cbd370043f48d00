// The rolling change of peers. Their leader is known only while the operation runs, so the steps are numbered by turn, and each turn chooses its node.
import { allTold, type ClusterNode, type Told } from '@holdfast/domain';
import type { RunbookGiven, StepResult, StepTools } from '../../../lib/operation.js';
import { outageOfPeer, peersWarnings } from '../peers-rules.js';
import { noticesOf, type NodeWork, type RollingChange } from './rolling-work.js';
import { RESTART_MS, type Rolled } from './rolling-summary.js';

type Given = Pick<RunbookGiven<{ readonly allowDowntime?: true }>, 'cluster' | 'input' | 'step' | 'forwardStep'>;
type Chosen = StepResult<{ readonly nodeId: string; readonly isSpared: boolean }>;

interface Turn {
  readonly number: number;
  /** Any of these may get the turn. */
  readonly nodes: readonly ClusterNode[];
  readonly label: string;
  /** A reboot of one node may be the cure of an unhealthy cluster. */
  readonly isCure: boolean;
}

export const rollPeers = (given: Given, change: RollingChange, how?: 'even-if-unhealthy'): Rolled => {
  const { cluster, forwardStep } = given;
  const nodes = change.nodes ?? cluster.nodes;
  const earlier: Chosen[] = [];
  for (const [at, { name }] of nodes.entries()) {
    const turn = { number: at + 1, nodes, label: nodes.length === 1 ? name : `the node of turn ${at + 1}`, isCure: how !== undefined };
    const chosen = choose(given, change, turn, [...earlier]);
    earlier.push(chosen);
    restart(given, change, turn, chosen);
  }
  forwardStep('finish-rolling', {
    title: 'Check that every node is healthy.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ engine }) => engine.expectHealthy(),
    skippable: 'by-watcher',
    givesUp: true,
  });
  const outage = outageOfPeer(cluster);
  return {
    nodesTouched: nodes,
    whenLate: 'undo',
    writePauseMs: outage === undefined ? 0 : nodes.length * RESTART_MS.machine,
    dataAtRisk: 'Nothing: servers are shut down cleanly.',
    warnings: [
      `While a node restarts, ${outage ?? 'its clients must use another one, and data that has only one copy may be unavailable'}.`,
      ...peersWarnings(cluster, 'restart'),
    ],
    primary: undefined,
  };
};

const choose = ({ cluster, input, step }: Given, change: RollingChange, { number, nodes, label, isCure }: Turn, earlier: readonly Chosen[]): Chosen =>
  step(`check-turn-${number}`, {
    title: nodes.length === 1 ? `Check that ${label} can be stopped.` : `Choose ${label}, the leader last, and check that it can be stopped.`,
    nodes: cluster.nodes,
    deadline: '1h',
    do: async (tools) => {
      const { engine, peers } = tools;
      const waiting = nodes.filter(({ id }) => earlier.every(({ result }) => result.nodeId !== id));
      const unconcerned = waiting.find((node) => change.concerns?.(node) === false);
      if (unconcerned !== undefined) return { nodeId: unconcerned.id, isSpared: true };
      if (!isCure) await engine.expectHealthy();
      const nodeId = waiting.length === 1 ? (waiting[0] as ClusterNode).id : await peers.chooseNextPeer(waiting.map(({ id }) => id));
      const node = waiting.find(({ id }) => id === nodeId) as ClusterNode;
      if ((await change.isNeeded?.(tools, node)) === false) return { nodeId, isSpared: true, notice: `${node.name} needs no restart.` };
      // An outage that the plan names was agreed to.
      const told = outageOfPeer(cluster) === undefined ? await peers.expectSafeToStop(nodeId, input.allowDowntime === true) : undefined;
      return { nodeId, isSpared: false, ...noticesOf(nodes.length === 1 ? undefined : { notice: `Turn ${number}: ${node.name}.` }, told) };
    },
    noUndo: 'The server keeps running.',
  });

const restart = ({ cluster, step }: Given, change: RollingChange, { number, nodes, label, isCure }: Turn, chosen: Chosen): void => {
  const { verb, whileStopped, afterStart, undo, deadline = '2h' } = change;
  const common = { nodes, ...(outageOfPeer(cluster) !== undefined && ({ writes: 'paused' } as const)) };
  const onChosen =
    (work: NodeWork) =>
    async (tools: StepTools): Promise<Told> =>
      chosen.result.isSpared ? undefined : noticesOf(await work(tools, nodes.find(({ id }) => id === chosen.result.nodeId) as ClusterNode));
  const revert: NodeWork<Told> = async (tools, node) => {
    if (undo === undefined || started.hasEnded) return undefined;
    if ((await tools.engine.stopForRevert(node.id)) || undo.powersOn === true) return noticesOf(await undo.do(tools, node));
    return { notice: `${node.name} was not changed back, since its machine is unreachable or the others cannot spare it.` };
  };
  step(`stop-turn-${number}`, {
    ...common,
    title: `Prepare the cluster for a short absence of ${label}, and stop its server.`,
    deadline: '70m',
    do: onChosen(({ engine }, { id }) => engine.takeOutNode(id)),
    undo: {
      title: 'Start the server if it is not back yet, and undo the preparation.',
      do: onChosen(async (tools, node) =>
        started.hasEnded ? undefined : allTold(whileStopped === undefined ? await revert(tools, node) : undefined, await tools.engine.recoverNode(node.id)),
      ),
      skippable: true,
    },
    // The reboot ends a server that hangs.
    ...(isCure && { deadline: '5m', skippable: true }),
  });
  if (whileStopped !== undefined) {
    step(`${verb}-turn-${number}`, {
      ...common,
      title: `${verb.charAt(0).toUpperCase()}${verb.slice(1)} ${label}.`,
      deadline,
      do: onChosen(whileStopped),
      ...(undo === undefined ? { noUndo: 'The node stays as it is.' } : { undo: { title: undo.title, do: onChosen(revert), skippable: true } }),
    });
  }
  const started: StepResult<Told> = step(`start-turn-${number}`, {
    ...common,
    title: `Start ${label}, and wait until no data lacks a copy.`,
    // The engine may copy all of the node's data again.
    deadline: '24h',
    do: onChosen(async (tools, node) => {
      await tools.engine.bringBackNode(node.id);
      return afterStart?.(tools, node);
    }),
    noUndo: 'A node that is back stays changed.',
  });
};
