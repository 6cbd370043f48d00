import type { ClusterShape, ServerParameters } from '@holdfast/domain';
import type { StepTools } from '../../lib/operation.js';

/**
 * Gives every server its former values. A server that misses this gets the recorded values at a repair, so parameters that had none are then recorded
 * as reset. Only names that another server has accepted are recorded: an unknown one would make every later change fail.
 */
export const restoreEverywhere = async ({ engine, each, record }: StepTools, { nodes, parameters }: ClusterShape, former: ServerParameters): Promise<void> => {
  const accepted = new Set<string>();
  try {
    await each(nodes, ({ id }) => engine.restoreParameters(id, former).then((result) => result?.restored.forEach((name) => accepted.add(name))));
  } catch (error) {
    const reset = Object.entries(former).filter(([name]) => accepted.has(name) && parameters?.[name] === undefined);
    if (reset.length > 0) await record({ type: 'ParametersChanged', parameters: Object.fromEntries(reset) });
    throw error;
  }
};
