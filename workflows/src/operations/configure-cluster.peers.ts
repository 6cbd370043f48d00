import type { ClusterNode, Configured, ServerParameters } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { RunbookGiven, StepTools } from '../lib/operation.js';
import { outageOfPeer } from './peers-rules.js';
import { rollNodes, type Rolled } from './rolling-change.js';

type Given = RunbookGiven<{ readonly restart?: true }>;

/** Without `--restart`, peers are restarted only for a parameter of this request, and only if clients are served meanwhile. */
export const restartsPeers = ({ cluster, input }: Given, names: readonly string[]): boolean =>
  input.restart === true || (outageOfPeer(cluster) === undefined && names.some((name) => traitsOf(cluster.engine).parameters.mayNeedRestart(name)));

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

export const pendingOnPeers = (given: Given, names: readonly string[], found: readonly Configured[]): string[] => {
  const pending = restartsPeers(given, names) ? [] : [...new Set(found.flatMap(({ restartNeeded }) => restartNeeded))];
  return pending.length === 0 ? [] : [`Not yet in effect: ${pending.join(', ')}. Run ./holdfast clusters configure ${given.cluster.name} --restart.`];
};
