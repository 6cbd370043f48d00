import type { ClusterShape } from '../cluster/cluster.shape.js';
import type { ClusterReadings } from '../health/node-health.js';
import type { AlertDescription } from './alerts.state.js';

interface Subject {
  readonly cluster: Pick<ClusterShape, 'name'>;
  readonly readings: ClusterReadings;
}

/** A cause of its own: whoever has read that a replica took over must learn that clients still cannot connect. */
export const addressFailuresOf = ({ cluster, readings }: Subject): (AlertDescription & { readonly cause: string })[] =>
  readings.nodes
    .flatMap(({ addressProblem }) => addressProblem ?? [])
    .map((evidence) => ({
      cause: 'floating-address',
      rule: 'node-down',
      title: 'its floating address does not answer',
      evidence,
      advice:
        "Holdfast keeps trying to move it. Check the cloud's status and the account's credentials. Meanwhile clients can connect to the primary directly.",
      command: `./holdfast clusters show ${cluster.name}`,
    }));
