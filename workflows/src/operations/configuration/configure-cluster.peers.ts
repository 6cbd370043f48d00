import type { ClusterNode, ClusterShape, Configured, ServerParameters } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookGiven, StepTools } from '../../lib/operation.js';
import { outageOfPeer } from '../shared/peers-rules.js';
import { rollNodes, type Rolled } from '../shared/rolling/rolling-change.js';

type Given = RunbookGiven<{ readonly restart?: true }>;

/** Without `--restart`, peers are restarted only for a parameter of this request, and only if clients are served meanwhile. */
const restartsAll = ({ cluster, input }: Given, names: readonly string[]): boolean =>
  input.restart === true || (outageOfPeer(cluster) === undefined && names.some((name) => traitsOf(cluster.engine).parameters.mayNeedRestart(name)));

/** Where a restart is an outage, values are recorded untried. One of them may be what keeps a server down. */
const revive = ({ cluster, step }: Given, change: ServerParameters): void => {
  const mayBeCause = (name: string): boolean => cluster.parameters?.[name] !== undefined && traitsOf(cluster.engine).parameters.mayNeedRestart(name);
  if (outageOfPeer(cluster) === undefined || !Object.keys(change).some(mayBeCause)) return;
  step('start-nodes', {
    title: 'If a server is down, start it with the new values.',
    nodes: cluster.nodes,
    deadline: '1h',
    do: ({ peers }) => peers.settlePeers({ startingWith: change, limitMs: 30 * 60_000 }),
    noUndo: 'A server that has started keeps running.',
  });
};

/** A server starts with the recorded values, so one that rejects the new values gets the previous ones back before it is started again. */
export const publishAndRestartPeers = (
  { cluster, step, forwardStep }: Given,
  { change, former }: Record<'change' | 'former', ServerParameters>,
  concerns: (node: ClusterNode) => boolean,
): Rolled => {
  const undo = { title: 'Record the previous values.', do: ({ record }: StepTools) => record({ type: 'ParametersChanged', parameters: former }) };
  step('publish', { title: 'Record the parameters.', deadline: '1m', do: ({ record }) => record({ type: 'ParametersChanged', parameters: change }), undo });
  return rollNodes({ cluster, input: {}, step, forwardStep }, { verb: 'configure', stops: 'server', concerns, undo });
};

const pendingOn = (given: Given, names: readonly string[], found: readonly Configured[]): string[] => {
  const pending = restartsAll(given, names) ? [] : [...new Set(found.flatMap(({ restartNeeded }) => restartNeeded))];
  return pending.length === 0 ? [] : [`Not yet in effect: ${pending.join(', ')}. Run ./holdfast clusters configure ${given.cluster.name} --restart.`];
};

const whyNoRestart = ({ name }: ClusterShape, flag: 'restart' | 'switchover'): string | undefined =>
  flag === 'restart' ? undefined : `Cluster ${name} has no primary to switch over. Use --restart.`;

export const ON_PEERS = { whyNoRestart, revive, restartsAll, pending: pendingOn, nothingAtRisk: 'Nothing: no server is restarted.' };
