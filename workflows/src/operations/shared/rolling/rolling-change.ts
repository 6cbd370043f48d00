import { hasPeers, allTold, topologyOf, type ClusterNode, type ClusterShape, type Refusal, type StepProblem, type Told } from '@holdfast/domain';
import { NOBODY } from '../../../contracts/activity-context.js';
import type { ForwardStep, InputOf, RunbookGiven, RunbookSummary, Step, StepResult, StepTools } from '../../../lib/operation.js';
import { conflict } from '../../../lib/plan-operation.js';
import { checkSwitchover } from './check-switchover.js';
import { ONLY_READS } from '../common-steps.js';
import { leaving } from '../endpoint-steps.js';
import { PROMOTION_INPUT, refuseInspected, switchOver } from '../../nodes/promote-node.js';
import { turnsOf, type RollingScope, type Turn } from './rolling-order.js';
import { rollPeers } from './rolling-peers.js';
import { summaryOf, type Rolled } from './rolling-summary.js';
import { noticesOf, type NodeWork, type RollingChange } from './rolling-work.js';

export type { NodeWork, Rolled, RollingChange };

export const ROLLING_INPUT = {
  allowDowntime: { type: 'flag', description: 'Continue even if clients have to wait because no other node can take over.' },
  ...PROMOTION_INPUT,
} as const;

export type RollingInput = InputOf<typeof ROLLING_INPUT>;

type Given = Pick<RunbookGiven<RollingInput>, 'cluster' | 'input' | 'plan' | 'step' | 'forwardStep'>;

/** For `whileStopped`. */
export const rebootMachine: NodeWork<void> = ({ engine }, { id }) => engine.restartMachine(id);

export const downtimeAdvice = (cluster: ClusterShape): string =>
  hasPeers(cluster) ? 'To accept the downtime, add --allow-downtime.' : 'Add a node first, or accept the downtime (--allow-downtime).';

export const refuseRolling = ({ cluster, input }: Pick<Given, 'cluster' | 'input'>, scope: RollingScope): Refusal | undefined => {
  const inactive = cluster.nodes.find(({ status }) => status !== 'active');
  if (inactive !== undefined) {
    const advice = `Run ./holdfast clusters repair ${cluster.name}, or remove the node.`;
    return conflict('node-not-active', `${inactive.name} is ${inactive.status}, and a node is restarted only while all others serve. ${advice}`);
  }
  const turns = turnsOf({ cluster }, scope);
  const down = input.allowDowntime === true ? undefined : turns.find(({ outage }) => outage !== undefined);
  if (down === undefined) return refuseInspected(turns.at(-1)?.successor);
  return conflict('no-other-node', `While ${down.node.name} restarts, ${down.outage}. ${downtimeAdvice(cluster)}`);
};

/** To be listed before the operation's first change, if its `rollNodes` may switch over. */
export const checkRolling = (given: Given, scope: RollingScope, isNeeded?: NodeWork<boolean>): void =>
  checkSwitchover(given, turnsOf(given, scope).find(({ node }) => node.role === 'primary')?.successor, isNeeded);

/**
 * Lists the steps that change one node after the other. Only forward steps may follow them, and those run only if every node came back.
 * See docs/explanation/rolling-changes.md.
 */
export const rollNodes = (given: Given, change: RollingChange): Rolled => {
  const { cluster, step, forwardStep } = given;
  const { prepare, deadline = '2h' } = change;
  const turns = turnsOf(given, change);
  const nodes = turns.map(({ node }) => node);
  if (prepare !== undefined) {
    step('check-nodes', {
      title: 'Check that every node is healthy.',
      nodes: cluster.nodes,
      deadline: '5m',
      do: ({ engine }) => engine.expectHealthy(),
      noUndo: ONLY_READS,
    });
    step('prepare-nodes', {
      title: prepare.title,
      nodes,
      deadline,
      do: async (tools) => noticesOf(...(await tools.each(nodes, (node) => prepare.do(tools, node)))),
      noUndo: 'The servers keep running as they were.',
    });
  }
  if (hasPeers(cluster)) return rollPeers(given, change);
  for (const turn of turns) {
    const isNeeded = checkTurn(given, change, turn);
    const { node, successor } = turn;
    if (successor !== undefined && node.role === 'primary')
      return summaryOf(cluster, change, turns, changePrimary(given, change, { ...turn, successor }, isNeeded));
    const listIfNeeded: List = (name, listed) => step(name, onlyIf(isNeeded, listed));
    if (successor !== undefined) handShardOver(listIfNeeded, change, { ...turn, successor });
    restart(listIfNeeded, cluster, change, turn);
  }
  forwardStep('finish-rolling', {
    title: 'Check that every node is healthy.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ engine }) => engine.expectHealthy(),
    ...YIELDING,
  });
  return summaryOf(cluster, change, turns, undefined);
};

/**
 * As `rollNodes`, for an operation that is past its point of no return. A switchover must be undoable, so a primary restarts in place.
 * @param round `again` gives the steps of an operation's second round other names
 */
export const rollNodesForward = (outer: Given, asked: Omit<RollingChange, 'primary' | 'prepare'>, round?: 'again'): Rolled => {
  const change: RollingChange = { ...asked, primary: 'in-place' };
  const forwardStep: Given['forwardStep'] = (name, listed) => outer.forwardStep(round === undefined ? name : name.replace('-', `-${round}-`), listed);
  const { cluster } = outer;
  const turns = turnsOf(outer, change);
  const problems: Stopped[] = [];
  const stopped: Stopped = () => problems.map((problem) => problem()).find((problem) => problem !== undefined);
  for (const turn of turns) {
    const [name, check] = [`check-node-${turn.number}`, checkOf(cluster, change, turn)];
    const checked = forwardStep<(Outcome & Partial<Checked>) | undefined>(name, {
      ...check,
      ...YIELDING,
      do: async (tools) => (stopped() === undefined ? { ...(await check.do(tools)), isDone: true } : {}),
    });
    problems.push(() => firstProblem(new Map([[name, checked]]), turn.node));
    problems.push(restartForward({ cluster, forwardStep }, change, turn, () => checked.hasEnded && checked.result?.isSpared === false));
  }
  forwardStep('finish-rolling', {
    title: 'End as failed unless every node that needed a restart is back.',
    deadline: '1m',
    do: async () => stopped() && { failsWith: stopped() },
  });
  return summaryOf(cluster, change, turns, undefined);
};

/** Returns why the change cannot go on, if so. */
type Stopped = () => StepProblem | undefined;
type Checked = { readonly isSpared: boolean; readonly notice?: string };
type List = (name: string, step: Step<unknown>) => StepResult<unknown>;
type Switched = Turn & { readonly successor: ClusterNode };

/** Past the point of no return, no step may keep the lock from a failover or a repair. */
const YIELDING = { skippable: 'by-watcher', givesUp: true } as const;

/** Makes a step and its undo do nothing unless the condition holds when they run. */
const onlyIf = <S extends ForwardStep<unknown> & Partial<Pick<Step<unknown>, 'undo'>>>(holds: () => boolean, listed: S): S => {
  const guarded =
    (work: S['do']): S['do'] =>
    async (tools) =>
      holds() ? work(tools) : undefined;
  return { ...listed, do: guarded(listed.do), ...(listed.undo && { undo: { ...listed.undo, do: guarded(listed.undo.do) } }) };
};

/** Returns whether the node is to be restarted, for later steps. */
const checkTurn = ({ cluster, step }: Given, change: RollingChange, turn: Turn): (() => boolean) => {
  const checked = step(`check-node-${turn.number}`, { ...checkOf(cluster, change, turn), noUndo: 'The server keeps running.' });
  return () => !checked.result.isSpared;
};

const checkOf = (cluster: ClusterShape, change: RollingChange, { node, successor }: Turn): ForwardStep<Checked> => {
  const purpose = (change.isNeeded ?? change.concerns) === undefined ? ` before ${node.name} is stopped` : `, and whether ${node.name} needs a restart`;
  return {
    title: `Check that every node is healthy${purpose}.`,
    nodes: cluster.nodes,
    deadline: '1h',
    do: async (tools) => {
      if (change.concerns?.(node) === false) return { isSpared: true };
      await tools.engine.expectHealthy();
      if ((await change.isNeeded?.(tools, node)) === false) return { isSpared: true, notice: `${node.name} needs no restart.` };
      // That may have taken long.
      if (change.isNeeded !== undefined) await tools.engine.expectHealthy();
      if (node.role === 'member') await tools.engine.expectHealthy(node.id);
      if (node.role === 'primary' && successor === undefined) await tools.engine.prepareRestart(node.id);
      return { isSpared: false };
    },
  };
};

/** Stopping, changing and starting are steps of their own, since a step is repeated from its beginning and the machine may be off by then. */
const restart = (list: List, cluster: ClusterShape, change: RollingChange, turn: Turn): void => {
  const { verb, whileStopped, afterStart, undo, deadline = '2h' } = change;
  const { node, number, refuge, movesEndpoint, outage } = turn;
  const common = { nodes: [node], ...(outage !== undefined && ({ writes: 'paused' } as const)) };
  const moved = movesEndpoint ? ' The endpoint was moved away from it.' : '';
  list(`stop-node-${number}`, {
    ...common,
    title: `${movesEndpoint ? `Move the endpoint to ${refuge?.name}. ` : ''}Take ${node.name} out of service, and stop its server.`,
    deadline: '70m',
    do: async (tools) => {
      const told = await routeAway(tools, cluster, change, turn);
      await tools.engine.takeOutNode(node.id);
      return told;
    },
    undo: {
      title: `Start ${node.name} if it is not back yet, or else leave it to a repair.`,
      do: async (tools) => {
        if (started.hasEnded) return { notice: `${node.name} was restarted to ${verb} it, which is not undone.${moved}` };
        return allTold(undo !== undefined && whileStopped === undefined ? await revert(tools, change, node) : undefined, await recover(tools, cluster, turn));
      },
      skippable: true,
    },
  });
  if (whileStopped !== undefined) {
    list(`${verb}-node-${number}`, {
      ...common,
      title: `${verb.charAt(0).toUpperCase()}${verb.slice(1)} ${node.name}.`,
      deadline,
      do: async (tools) => noticesOf(await whileStopped(tools, node)),
      ...(undo === undefined
        ? { noUndo: 'The node stays as it is.' }
        : { undo: { title: undo.title, do: async (tools: StepTools) => (started.hasEnded ? undefined : revert(tools, change, node)), skippable: true } }),
    });
  }
  const started = list(`start-node-${number}`, {
    ...common,
    title: `Start ${node.name}, and return it to service when it is ready.`,
    deadline,
    do: async (tools) => {
      await tools.engine.bringBackNode(node.id);
      return noticesOf(await afterStart?.(tools, node), topologyOf(cluster).hasEndpoint ? await tools.endpoint.routeEndpoint() : undefined);
    },
    noUndo: 'A node that is back stays changed.',
  });
};

const routeAway = async (
  { engine, endpoint }: StepTools,
  cluster: ClusterShape,
  { stops, primary }: RollingChange,
  { node, refuge, successor }: Turn,
): Promise<Told> => {
  if (!topologyOf(cluster).hasEndpoint) return undefined;
  const moved = refuge && (await engine.vacateNode(node.id, refuge.id));
  if (node.role === 'primary' && successor === undefined && cluster.pool !== undefined) return allTold(moved, await endpoint.holdPooledWrites());
  if (node.role === 'primary' && primary === 'in-place' && stops === 'server') return endpoint.routeEndpoint({ writesTo: NOBODY });
  return allTold(moved, await endpoint.routeEndpoint(stops === 'machine' ? leaving(cluster, node) : { without: [node.id] }));
};

const revert = async (tools: StepTools, { undo }: RollingChange, node: ClusterNode): Promise<Told> =>
  (await tools.engine.stopForRevert(node.id)) || undo?.powersOn === true
    ? noticesOf(await undo?.do(tools, node))
    : { notice: `${node.name} was not changed back, since its machine or the primary is unreachable.` };

const recover = async ({ engine, endpoint }: StepTools, cluster: ClusterShape, { node, refuge }: Turn): Promise<Told> => {
  const told = await engine.recoverNode(node.id);
  if (!topologyOf(cluster).hasEndpoint) return told;
  // Opening also finishes a move of the endpoint.
  return allTold(told, await (refuge === undefined ? endpoint.routeEndpoint() : endpoint.openEndpoint()));
};

const handShardOver = (list: List, { primary }: RollingChange, { node, number, successor }: Switched): void => {
  list(`take-over-${number}`, {
    title: `Switch shard ${node.shard} over to ${successor.name}: ${node.name} pauses its clients until ${successor.name} has caught up.`,
    nodes: [node, successor],
    deadline: '5m',
    writes: 'paused',
    do: async ({ shards, engine, record }) => {
      await shards.takeShardOver(successor.id, node.id);
      await record({ type: 'NodePromoted', nodeId: successor.id, demotedId: node.id });
      await (primary === 'change-before-rejoin' ? engine.expectHealthy(node.id) : engine.expectHealthy());
    },
    noUndo: 'Either node can serve the shard, and the watcher records which one does.',
  });
};

/** The switchover is the point of no return. The last step reports a later one that failed or was skipped. */
const changePrimary = (given: Given, change: RollingChange, turn: Switched, isNeeded: () => boolean): RunbookSummary => {
  const { cluster, input, step, forwardStep } = given;
  const { node, successor } = turn;
  const { endpoint: _, ...withoutEndpoint } = cluster;
  const switched = switchOver(
    {
      // Where the endpoint moves, a warning about its present holder would be wrong.
      cluster: turn.refuge === undefined ? cluster : withoutEndpoint,
      input,
      node: successor,
      step: (name, listed) => step(name, onlyIf(isNeeded, listed)),
      forwardStep: (name, listed) => forwardStep(name, onlyIf(isNeeded, listed)),
    },
    'without-rejoin',
  );
  const rejoins = change.primary !== 'change-before-rejoin';
  const settling: ForwardStep<void> = {
    title: rejoins ? `Make ${node.name} a replica of ${successor.name}, and check that every node is healthy.` : 'Check that the other nodes are healthy.',
    nodes: cluster.nodes,
    deadline: '30m',
    do: async ({ engine }) => {
      if (!rejoins) return engine.expectHealthy(node.id);
      await engine.bringBackNode(node.id);
      return engine.expectHealthy();
    },
  };
  const stopped = restartForward(given, change, turn, isNeeded, [rejoins ? 'rejoin-old-primary' : 'verify', settling]);
  forwardStep('finish-rolling', {
    title: `End as failed unless ${node.name} was changed and is back.`,
    deadline: '1m',
    do: async () => {
      const problem = stopped();
      return problem && { failsWith: { ...problem, message: `${problem.message} The switchover to ${successor.name} is not undone.` } };
    },
  });
  return switched;
};

/** `restart` past the point of no return. The first step that fails or is skipped makes the others do nothing, and the node is recovered. */
const restartForward = (
  { cluster, forwardStep }: Pick<Given, 'cluster' | 'forwardStep'>,
  change: RollingChange,
  turn: Turn,
  isNeeded: () => boolean,
  first?: readonly [name: string, step: ForwardStep<unknown>],
): Stopped => {
  const { node, number } = turn;
  const outcomes = new Map<string, StepResult<Outcome>>();
  const stopped = (): StepProblem | undefined => (isNeeded() ? firstProblem(outcomes, node) : undefined);
  const listYielding = (name: string, listed: ForwardStep<unknown>): StepResult<unknown> => {
    const work = async (tools: StepTools): Promise<Outcome> =>
      isNeeded() && stopped() === undefined ? { ...noticesOf(await listed.do(tools)), isDone: true } : {};
    const outcome = forwardStep(name, { ...listed, ...YIELDING, do: work });
    outcomes.set(name, outcome);
    return outcome;
  };
  if (first !== undefined) listYielding(...first);
  restart(listYielding, cluster, change, turn);
  const mend = (name: string, title: string, work: (tools: StepTools) => Promise<Told>): void => {
    forwardStep(`${name}-node-${number}`, {
      title,
      nodes: [node],
      deadline: '2h',
      ...YIELDING,
      do: async (tools) => (stopped() === undefined ? undefined : work(tools)),
    });
  };
  const wasStopped = (): boolean => outcomes.get(`stop-node-${number}`)?.result?.isDone === true;
  if (change.undo !== undefined)
    mend('revert', `If ${node.name} is not back: ${change.undo.title}`, async (tools) => (wasStopped() ? revert(tools, change, node) : undefined));
  mend('recover', `Start ${node.name} if it is not back yet, or else leave it to a repair.`, (tools) => recover(tools, cluster, turn));
  // The watcher may skip the start of a slow primary, and then find no reason for a failover.
  if (node.role === 'primary' && change.primary === 'in-place')
    mend('reopen', `Route clients to ${node.name} if they are still held.`, ({ endpoint }) => endpoint.routeEndpoint());
  return stopped;
};

/** Undefined if the step was skipped. */
type Outcome = { readonly isDone?: true; readonly gaveUp?: StepProblem } | undefined;

const firstProblem = (outcomes: ReadonlyMap<string, StepResult<Outcome>>, { name }: ClusterNode): StepProblem | undefined => {
  const [step, outcome] = [...outcomes].find(([, each]) => each.hasEnded && each.result?.isDone !== true) ?? [];
  const message = `The change of ${name} is not finished, since ${step} was skipped. Run the operation again when every node is healthy.`;
  return outcome && (outcome.result?.gaveUp ?? { code: 'step-skipped', message, node: name });
};
