// The steps of each node's turn in a rolling change: check, stop, change, start.
import { allTold, topologyOf, type ClusterNode, type ClusterShape, type StepProblem, type Told } from '@holdfast/domain';
import { NOBODY } from '../../../contracts/activity-context.js';
import type { Duration, ForwardStep, Step, StepResult, StepTools } from '../../../lib/operation.js';
import { leaving } from '../endpoint-steps.js';
import { staysPrimary, type Turn } from './rolling-order.js';
import { idsOf, rulesOf } from './rolling-topologies.js';
import { noticesOf, vacatesLate, type Roll, type Steps } from './rolling-work.js';

/** `nodeId`: if the turn has chosen its node. */
type Checked = { readonly isSpared: boolean; readonly nodeId?: string; readonly notice?: string };
type List = (name: string, step: Step<unknown>) => StepResult<unknown>;

/** What differs between a turn whose node is planned and one that chooses it. */
interface TurnParts {
  /** Ends the names of its steps. */
  readonly suffix: string;
  /** Any of these may get the turn. */
  readonly nodes: readonly ClusterNode[];
  readonly label: string;
  readonly titles: Readonly<Record<'check' | 'stop' | 'recover' | 'start', string>>;
  readonly startDeadline?: Duration;
  readonly whyNotReverted: string;
  /** What the undo says of a node that is back. */
  readonly kept?: Told;
  readonly check: (tools: StepTools) => Promise<Checked>;
}

/** The functions read the result of the check, so only steps may call them. */
type CheckedTurn = Turn & TurnParts & { readonly isNeeded: () => boolean; readonly chosen: () => ClusterNode };

export const turnSteps: Steps = (roll) => {
  const { cluster, change, step, forwardStep } = roll;
  const [forward, isForward] = [new ForwardSteps(roll), change.manner === 'forward'];
  const earlier: CheckedTurn[] = [];
  for (const planned of roll.turns) {
    const { node, successor } = planned;
    const parts = { planned: plannedTurn, chosen: chosenTurn }[rulesOf(cluster).order](roll, planned, [...earlier]);
    const [name, check] = [`check-${parts.suffix}`, { title: parts.titles.check, nodes: cluster.nodes, deadline: '1h', do: parts.check } as const];
    const checked = isForward ? forward.list(name, check, node) : step(name, { ...check, noUndo: 'The server keeps running.' });
    const isNeeded = (): boolean => checked.result?.isSpared === false;
    const turn = { ...planned, ...parts, isNeeded, chosen: () => parts.nodes.find(({ id }) => id === checked.result?.nodeId) ?? node };
    earlier.push(turn);
    if (successor !== undefined && node.role === 'primary') return { last: turn, isNeeded, finish: () => forward.changeFormerPrimary(turn, successor) };
    const listIfNeeded: List = (stepName, listed) => step(stepName, onlyIf(isNeeded, listed));
    if (successor !== undefined) handShardOver(listIfNeeded, roll, turn, successor);
    if (isForward) forward.restart(turn);
    else restart(listIfNeeded, roll, turn);
  }
  if (isForward) return { finish: () => forward.finish('every node that needed a restart is back') };
  return { finish: () => forwardStep('finish-rolling', { ...checkHealth(cluster), ...YIELDING }) };
};

export const checkHealth = ({ nodes }: ClusterShape): ForwardStep<void> => ({
  title: 'Check that every node is healthy.',
  nodes,
  deadline: '5m',
  do: ({ engine }) => engine.expectHealthy(),
});

export const holdWrites = ({ endpoint }: StepTools, { pool }: ClusterShape): Promise<Told> =>
  pool === undefined ? endpoint.routeEndpoint({ writesTo: NOBODY }) : endpoint.holdPooledWrites();

/** Makes a step and its undo do nothing unless the condition holds when they run. */
export const onlyIf = <S extends ForwardStep<unknown> & Partial<Pick<Step<unknown>, 'undo'>>>(holds: () => boolean, listed: S): S => {
  const guarded =
    (work: S['do']): S['do'] =>
    async (tools) =>
      holds() ? work(tools) : undefined;
  return { ...listed, do: guarded(listed.do), ...(listed.undo && { undo: { ...listed.undo, do: guarded(listed.undo.do) } }) };
};

const plannedTurn = ({ change }: Roll, turn: Turn): TurnParts => {
  const { node, number, successor, refuge } = turn;
  const movesEndpoint = turn.movesEndpoint && !vacatesLate(change, turn);
  const purpose = (change.isNeeded ?? change.concerns) === undefined ? ` before ${node.name} is stopped` : `, and whether ${node.name} needs a restart`;
  return {
    suffix: `node-${number}`,
    nodes: [node],
    label: node.name,
    titles: {
      check: `Check that every node is healthy${purpose}.`,
      stop: `${movesEndpoint ? `Move the endpoint to ${refuge?.name}. ` : ''}Take ${node.name} out of service, and stop its server.`,
      recover: `Start ${node.name} if it is not back yet, or else leave it to a repair.`,
      start: `Start ${node.name}, and return it to service when it is ready.`,
    },
    whyNotReverted: 'its machine or the primary is unreachable',
    kept: { notice: `${node.name} was restarted to ${change.verb} it, which is not undone.${movesEndpoint ? ' The endpoint was moved away from it.' : ''}` },
    check: async (tools) => {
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

const chosenTurn = ({ cluster, input, change }: Roll, { node: { name }, outage }: Turn, earlier: readonly CheckedTurn[]): TurnParts => {
  const [nodes, number] = [change.nodes ?? cluster.nodes, earlier.length + 1];
  const label = nodes.length === 1 ? name : `the node of turn ${number}`;
  return {
    suffix: `turn-${number}`,
    nodes,
    label,
    titles: {
      check: nodes.length === 1 ? `Check that ${label} can be stopped.` : `Choose ${label}, the leader last, and check that it can be stopped.`,
      stop: `Prepare the cluster for a short absence of ${label}, and stop its server.`,
      recover: 'Start the server if it is not back yet, and undo the preparation.',
      start: `Start ${label}, and wait until no data lacks a copy.`,
    },
    // The engine may copy all of the node's data again.
    startDeadline: '24h',
    whyNotReverted: 'its machine is unreachable or the others cannot spare it',
    check: async (tools) => {
      const waiting = nodes.filter(({ id }) => earlier.every(({ chosen }) => chosen().id !== id));
      const unconcerned = waiting.find((node) => change.concerns?.(node) === false);
      if (unconcerned !== undefined) return { nodeId: unconcerned.id, isSpared: true };
      if (change.manner !== 'cure') await tools.engine.expectHealthy();
      const nodeId = waiting.length === 1 ? (waiting[0] as ClusterNode).id : await tools.peers.chooseNextPeer(idsOf(waiting));
      const node = waiting.find(({ id }) => id === nodeId) as ClusterNode;
      if ((await change.isNeeded?.(tools, node)) === false) return { nodeId, isSpared: true, notice: `${node.name} needs no restart.` };
      // An outage that the plan names was agreed to.
      const told = outage === undefined ? await tools.peers.expectSafeToStop(nodeId, input.allowDowntime === true) : undefined;
      return { nodeId, isSpared: false, ...allTold(nodes.length === 1 ? undefined : `Turn ${number}: ${node.name}.`, told) };
    },
  };
};

const handShardOver = (list: List, { change: { primary } }: Roll, { node, number }: Turn, successor: ClusterNode): void => {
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

/** Stopping, changing and starting are steps of their own, since a step is repeated from its beginning and the machine may be off by then. */
const restart = (list: List, roll: Roll, turn: CheckedTurn): void => {
  const { verb, whileStopped, afterStart, undo, manner, deadline = '2h' } = roll.change;
  const { suffix, nodes, titles, outage, chosen } = turn;
  const common = { nodes, ...(outage !== undefined && ({ writes: 'paused' } as const)) };
  list(`stop-${suffix}`, {
    ...common,
    title: titles.stop,
    // The reboot ends a server that hangs.
    ...(manner === 'cure' ? { deadline: '5m', skippable: true } : { deadline: '70m' }),
    do: async (tools) => {
      const told = await routeAway(tools, roll, turn);
      await tools.engine.takeOutNode(chosen().id);
      return told;
    },
    undo: {
      title: titles.recover,
      do: async (tools) =>
        started.hasEnded ? turn.kept : allTold(whileStopped === undefined ? await revert(tools, roll, turn) : undefined, await recover(tools, roll, turn)),
      skippable: true,
    },
  });
  if (whileStopped !== undefined) {
    list(`${verb}-${suffix}`, {
      ...common,
      title: `${verb.charAt(0).toUpperCase()}${verb.slice(1)} ${turn.label}.`,
      deadline,
      do: async (tools) => noticesOf(await whileStopped(tools, chosen(), () => vacate(tools, roll, turn, 'stopped'))),
      ...(undo === undefined
        ? { noUndo: 'The node stays as it is.' }
        : { undo: { title: undo.title, do: async (tools: StepTools) => (started.hasEnded ? undefined : revert(tools, roll, turn)), skippable: true } }),
    });
  }
  const started: StepResult<unknown> = list(`start-${suffix}`, {
    ...common,
    title: titles.start,
    deadline: turn.startDeadline ?? deadline,
    do: async (tools) => {
      await tools.engine.bringBackNode(chosen().id);
      return noticesOf(await afterStart?.(tools, chosen()), topologyOf(roll.cluster).hasEndpoint ? await tools.endpoint.routeEndpoint() : undefined);
    },
    noUndo: 'A node that is back stays changed.',
  });
};

/** Moves the endpoint off the node, if this is the moment at which the change wants that. */
const vacate = async ({ engine, patched }: StepTools, { change }: Roll, turn: CheckedTurn, server: 'running' | 'stopped'): Promise<Told> => {
  const { chosen, refuge } = turn;
  const isLate = vacatesLate(change, turn) && patched('vacate-on-demand');
  if (refuge === undefined || isLate !== (server === 'stopped')) return undefined;
  return isLate ? engine.vacateNode(chosen().id, refuge.id, 'stopped') : engine.vacateNode(chosen().id, refuge.id);
};

const routeAway = async (tools: StepTools, roll: Roll, turn: CheckedTurn): Promise<Told> => {
  const [{ cluster, change }, { chosen, refuge, successor }] = [roll, turn];
  if (!topologyOf(cluster).hasEndpoint) return undefined;
  const node = chosen();
  const moved = refuge && (await vacate(tools, roll, turn, 'running'));
  const canHold = cluster.pool !== undefined || (staysPrimary(change) && change.stops === 'server');
  if (node.role === 'primary' && successor === undefined && canHold) return allTold(moved, await holdWrites(tools, cluster));
  return allTold(moved, await tools.endpoint.routeEndpoint(change.stops === 'machine' ? leaving(cluster, node) : { without: [node.id] }));
};

const revert = async (tools: StepTools, { change: { undo } }: Roll, { chosen, whyNotReverted }: CheckedTurn): Promise<Told> => {
  if (undo === undefined) return undefined;
  if ((await tools.engine.stopForRevert(chosen().id)) || undo.powersOn === true) return noticesOf(await undo.do(tools, chosen()));
  return { notice: `${chosen().name} was not changed back, since ${whyNotReverted}.` };
};

const recover = async ({ engine, endpoint }: StepTools, { cluster }: Roll, { chosen, refuge }: CheckedTurn): Promise<Told> => {
  const told = await engine.recoverNode(chosen().id);
  if (!topologyOf(cluster).hasEndpoint) return told;
  // Opening also finishes a move of the endpoint.
  return allTold(told, await (refuge === undefined ? endpoint.routeEndpoint() : endpoint.openEndpoint()));
};

/** Past the point of no return, no step may keep the lock from a failover or a repair. */
const YIELDING = { skippable: 'by-watcher', givesUp: true } as const;

/** Undefined if the step was skipped. */
type Outcome = (Partial<Checked> & { readonly isDone?: true; readonly gaveUp?: StepProblem }) | undefined;

/** Turns past the point of no return. After a step that fails or is skipped, the others only recover its node, and the last one reports it. */
class ForwardSteps {
  private readonly listed: { name: string; node: ClusterNode; isNeeded: () => boolean; outcome: StepResult<Outcome> }[] = [];

  constructor(private readonly roll: Roll) {}

  list(name: string, step: ForwardStep<unknown>, node: ClusterNode, isNeeded = (): boolean => true): StepResult<Outcome> {
    const work = async (tools: StepTools): Promise<Outcome> =>
      isNeeded() && this.problem() === undefined ? { ...((await step.do(tools)) as Outcome), isDone: true } : {};
    const outcome = this.inRound(name, { ...step, ...YIELDING, do: work });
    this.listed.push({ name, node, isNeeded, outcome });
    return outcome;
  }

  restart(turn: CheckedTurn): void {
    const { roll } = this;
    const { node, nodes, suffix, isNeeded } = turn;
    restart((name, step) => this.list(name, step, node, isNeeded), roll, turn);
    const isBroken = (): boolean => isNeeded() && this.problem() !== undefined;
    const mend = (name: string, title: string, work: (tools: StepTools) => Promise<Told>): void =>
      void this.inRound(`${name}-${suffix}`, onlyIf(isBroken, { title, nodes, deadline: '2h', ...YIELDING, do: work }));
    const wasStopped = (): boolean => this.listed.some(({ name, outcome }) => name === `stop-${suffix}` && outcome.result?.isDone === true);
    if (roll.change.undo !== undefined)
      mend('revert', `If ${turn.label} is not back: ${roll.change.undo.title}`, async (tools) => (wasStopped() ? revert(tools, roll, turn) : undefined));
    mend('recover', turn.titles.recover, (tools) => recover(tools, roll, turn));
    // The watcher may skip the start of a slow primary, and then find no reason for a failover.
    if (node.role === 'primary' && staysPrimary(roll.change))
      mend('reopen', `Route clients to ${node.name} if they are still held.`, ({ endpoint }) => endpoint.routeEndpoint());
  }

  changeFormerPrimary(turn: CheckedTurn, successor: ClusterNode): void {
    const [{ cluster, change }, { node }] = [this.roll, turn];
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
    this.list(rejoins ? 'rejoin-old-primary' : 'verify', settling, node, turn.isNeeded);
    this.restart(turn);
    this.finish(`${node.name} was changed and is back`, ` The switchover to ${successor.name} is not undone.`);
  }

  finish(unless: string, remark = ''): void {
    const failure = (problem?: StepProblem): object | undefined => problem && { failsWith: { ...problem, message: `${problem.message}${remark}` } };
    this.inRound('finish-rolling', { title: `End as failed unless ${unless}.`, deadline: '1m', do: async () => failure(this.problem()) });
  }

  /** Returns why the change cannot go on, if so. */
  private problem(): StepProblem | undefined {
    const first = this.listed.find(({ isNeeded, outcome }) => outcome.hasEnded && isNeeded() && outcome.result?.isDone !== true);
    if (first === undefined) return undefined;
    const message = `The change of ${first.node.name} is not finished, since ${first.name} was skipped. Run the operation again when every node is healthy.`;
    return first.outcome.result?.gaveUp ?? { code: 'step-skipped', message, node: first.node.name };
  }

  private inRound<R>(name: string, step: ForwardStep<R>): StepResult<R> {
    const { forwardStep, change } = this.roll;
    return forwardStep(change.round === undefined ? name : name.replace('-', `-${change.round}-`), step);
  }
}
