// What the drills of a switchover and of a failover share.
import {
  inSeconds,
  refuseTopology,
  refuseUnhealthy,
  servingPrimaryOf,
  type ClusterNode,
  type ClusterShape,
  type DrillResult,
  type ExistingCluster,
  type NodeReading,
  type Refusal,
  type StepProblem,
} from '@holdfast/domain';
import type { Resolved, RunbookGiven, StepResult } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { successorOf } from '../nodes/drain-node.js';
import { refuseInspected } from '../nodes/promote-node.js';
import { ONLY_READS } from './common-steps.js';

type Probed = 'switchover' | 'failover';
type Steps = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;
type Probe = StepResult<{ readonly probeId: string }>;

/** For `withReadings`, which gets the cluster's whole state. */
export const onlyIfHealthy = <I>(input: I, cluster: ClusterShape, readings: readonly NodeReading[]): Resolved<I> => ({
  input,
  refusal: refuseUnhealthy(cluster as ExistingCluster, readings),
});

/** The replica that a switchover would promote. Throws if there is none, which `refuseProbed` rules out. */
export const candidateOf = (cluster: ClusterShape): ClusterNode => {
  const candidate = successorOf(cluster, servingPrimaryOf(cluster));
  if (candidate === undefined) throw new Error(`Cluster ${cluster.name} has no replica that may be promoted.`);
  return candidate;
};

export const refuseProbed = (cluster: ClusterShape, drill: Probed): Refusal | undefined => {
  const unfit = refuseTopology(cluster, drill);
  if (unfit !== undefined) return unfit;
  const candidate = successorOf(cluster, servingPrimaryOf(cluster));
  const advice = 'Add a node, undrain one, or change its priority.';
  return candidate === undefined
    ? conflict('no-replica', `A ${drill} drill needs a replica that may be promoted, and ${cluster.name} has none. ${advice}`)
    : refuseInspected(candidate);
};

/** The first steps. They change nothing. */
export const beginDrill = ({ cluster, step }: Steps): Probe => {
  step('check-health', {
    title: 'Check that every node is healthy and replicating.',
    nodes: cluster.nodes,
    deadline: '3m',
    do: ({ engine }) => engine.expectHealthy(),
    noUndo: ONLY_READS,
  });
  return step('start-probe', {
    title: 'Wait until a probe writes through the read-write address.',
    deadline: '2m',
    do: ({ drill }) => drill.awaitProbe(),
    noUndo: 'The probe changes no data, and ends with the operation.',
  });
};

/** The last steps. */
export const endDrill = ({ forwardStep }: Steps, kind: Probed, probe: Probe): void => {
  const measured = forwardStep<(DrillResult & { readonly failsWith?: StepProblem }) | undefined>('measure', {
    title: 'Wait until the probe writes again, and read for how long it could not.',
    deadline: '2m',
    do: ({ drill }) => drill.measureDrill(probe.result.probeId),
    skippable: 'by-watcher',
  });
  forwardStep('record-drill', {
    title: 'Record the measurement, which plans use from now on.',
    deadline: '1m',
    do: async ({ record }) => {
      const { failsWith: _, ...result } = measured.result ?? { whyUnmeasured: 'its measurement was skipped' };
      await record({ type: 'DrillCompleted', drill: kind, ...result });
      const { durationMs, whyUnmeasured, isDirect }: DrillResult = result;
      const path = isDirect ? ' The allowlist does not admit the worker, so the probe bypassed the endpoint.' : '';
      return {
        notice:
          durationMs === undefined
            ? `The ${kind} is done, but was not measured: ${whyUnmeasured}. Plans keep their figure until you repeat the drill.`
            : `Writes were unavailable for ${inSeconds(durationMs)}.${path}`,
      };
    },
  });
};
