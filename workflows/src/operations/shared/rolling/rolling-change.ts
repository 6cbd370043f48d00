import { servingPrimaryOf, topologyOf, type ClusterNode, type Refusal } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { conflict } from '../../../lib/plan-operation.js';
import { slotWarnings } from '../../../lib/slot-warnings.js';
import { refuseInspected, type Switchover } from '../../nodes/promote-node.js';
import { ONLY_READS } from '../common-steps.js';
import { cureSteps } from './cure-steps.js';
import { turnsOf, type Manner, type RollingScope } from './rolling-order.js';
import { summaryOf, type Rolled } from './rolling-summary.js';
import { rulesOf, type RollingRules } from './rolling-topologies.js';
import { noticesOf, type Given, type NodeWork, type Roll, type RollingChange, type Steps } from './rolling-work.js';
import { checkHealth, holdWrites, onlyIf, turnSteps } from './turn-steps.js';

export { ROLLING_INPUT, type RollingInput } from './rolling-work.js';
export type { NodeWork, Rolled, RollingChange };

export const REBOOT = { verb: 'reboot', stops: 'machine', whileStopped: ({ engine }, { id }) => engine.restartMachine(id) } satisfies RollingChange;

/**
 * Lists the steps that change one node after the other. Only forward steps may follow them, and those run only if every node came back.
 * See docs/explanation/rolling-changes.md.
 */
export const rollNodes = ({ cluster, input, plan, step, forwardStep }: Given, change: RollingChange): Rolled => {
  const roll = { cluster, input, plan, step, forwardStep, change, turns: turnsOf({ cluster, plan }, change) };
  prepareNodes(roll);
  const rest = STEPS[change.manner ?? 'node-by-node'][rulesOf(cluster).order](roll);
  const switched = switchOver(roll, rest);
  rest.finish(switched);
  return summaryOf(roll, switched);
};

export const refuseRolling = ({ cluster, input }: Pick<Given, 'cluster' | 'input'>, scope: RollingScope): Refusal | undefined => {
  const isCure = scope.manner === 'cure';
  const inactive = cluster.nodes.find(({ status }) => status !== 'active');
  if (inactive !== undefined && !isCure) {
    const advice = `Run ./holdfast clusters repair ${cluster.name}, or remove the node.`;
    return conflict('node-not-active', `${inactive.name} is ${inactive.status}, and a node is restarted only while all others serve. ${advice}`);
  }
  const turns = turnsOf({ cluster }, scope);
  const down = input.allowDowntime === true ? undefined : turns.find(({ outage }) => outage !== undefined);
  const downtime = down && conflict('no-other-node', `While ${down.node.name} restarts, ${down.outage}. ${rulesOf(cluster).downtimeAdvice}`);
  const inspected = refuseInspected(turns.at(-1)?.successor);
  return isCure ? (inspected ?? downtime) : (downtime ?? inspected);
};

export const checkNodes = ({ cluster, step }: Given, name = 'check-nodes'): void => {
  const { verify } = rulesOf(cluster);
  step(name, { title: 'Check that every node is up.', nodes: cluster.nodes, deadline: '1m', do: (tools) => verify(tools, cluster), noUndo: ONLY_READS });
};

/** To be listed before the operation's first change, if its `rollNodes` may switch over. */
export const checkRolling = (given: Given, scope: RollingScope, isNeeded?: NodeWork<boolean>): void =>
  checkSwitchover(given, turnsOf(given, scope).find(({ node }) => node.role === 'primary')?.successor, isNeeded);

/**
 * For an operation that changes other things before it switches over: refuses at the start what the switchover's own preflight would refuse late.
 * @param successor undefined if there is no switchover
 * @param isNeeded asked about the primary when the step runs
 */
export const checkSwitchover = ({ cluster, input, step }: Given, successor: ClusterNode | 'new-node' | undefined, isNeeded?: NodeWork<boolean>): void => {
  if (successor === undefined || input.allowDataLoss === true || !topologyOf(cluster).hasOnePrimary) return;
  if (traitsOf(cluster.engine).localTables === undefined && slotWarnings(cluster, true).length === 0) return;
  const primary = servingPrimaryOf(cluster);
  step('check-switchover', {
    title: `Check that a switchover would lose nothing that only ${primary.name} has.`,
    nodes: cluster.nodes,
    deadline: isNeeded === undefined ? '5m' : '2h',
    do: async (tools) => {
      await tools.engine.expectHealthy();
      if ((await isNeeded?.(tools, primary)) === false) return;
      await tools.engine.preflightPromotion((successor === 'new-node' ? primary : successor).id, primary.id, { dataLoss: false, isEarly: true });
    },
    noUndo: ONLY_READS,
  });
};

const prepareNodes = ({ cluster, step, turns, change: { prepare, deadline = '2h' } }: Roll): void => {
  if (prepare === undefined) return;
  const nodes = turns.map(({ node }) => node);
  step('check-nodes', { ...checkHealth(cluster), noUndo: ONLY_READS });
  step('prepare-nodes', {
    title: prepare.title,
    nodes,
    deadline,
    do: async (tools) => noticesOf(...(await tools.each(nodes, (node) => prepare.do(tools, node)))),
    noUndo: 'The servers keep running as they were.',
  });
};

/** The switchover is the point of no return. */
const switchOver = (roll: Roll, { last, isNeeded }: ReturnType<Steps>): Switchover | undefined => {
  if (last?.successor === undefined) return undefined;
  const [rules, promotion] = [rulesOf(roll.cluster), { ...roll, node: last.successor }];
  if (isNeeded === undefined) return rules.switchOver?.(promotion);
  const { endpoint: _, ...withoutEndpoint } = roll.cluster;
  // Where the endpoint moves, a warning about its present holder would be wrong.
  const cluster = last.refuge === undefined ? roll.cluster : withoutEndpoint;
  const step: Given['step'] = (name, listed) => roll.step(name, onlyIf(isNeeded, listed));
  const forwardStep: Given['forwardStep'] = (name, listed) => roll.forwardStep(name, onlyIf(isNeeded, listed));
  return rules.switchOver?.({ ...promotion, cluster, step, forwardStep }, 'without-rejoin');
};

/** Publishes a change that only the primary lacks, if any node does. Without a switchover, the primary is then restarted in place. */
const primarySteps: Steps = ({ cluster, forwardStep, turns, change: { publish } }) => {
  const last = turns.find(({ node }) => node.role === 'primary');
  const finish = (switched?: Switchover): void => {
    if (publish !== undefined) forwardStep('publish', publish);
    if (last === undefined || switched !== undefined) return;
    const { id, name } = last.node;
    const list: Given['forwardStep'] = (step, listed) => forwardStep(step, { ...listed, nodes: [last.node], skippable: 'by-watcher' });
    list('prepare-restart', { title: `Prepare ${name}, to shorten the write pause.`, deadline: '15m', do: ({ engine }) => engine.prepareRestart(id) });
    list('restart-primary', {
      title: `Restart ${name}. New connections wait meanwhile.`,
      deadline: '10m',
      writes: 'paused',
      do: async (tools) => {
        await holdWrites(tools, cluster);
        await tools.engine.stopNode(id, 'writes-wait');
        await tools.engine.startNode(id);
      },
    });
    list('open-endpoint', { title: `Route clients to ${name} again.`, deadline: '2m', do: ({ endpoint }) => endpoint.routeEndpoint() });
  };
  return { last, finish };
};

const turnsThenPublish: Steps = (roll) => {
  if (roll.turns.length > 0) turnSteps(roll).finish();
  return primarySteps(roll);
};

const STEPS: Readonly<Record<Manner, Record<RollingRules['order'], Steps>>> = {
  'node-by-node': { planned: turnSteps, chosen: turnSteps },
  forward: { planned: turnSteps, chosen: turnSteps },
  'all-or-nothing': { planned: primarySteps, chosen: turnsThenPublish },
  cure: { planned: cureSteps, chosen: turnSteps },
};
