import { millisecondsOf } from '../client/arguments.js';
import { HoldfastApi, type ClusterView } from '../client/holdfast-api.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { malformed } from '../problem.js';

export const maxLag: Leaf<{ reason?: string }> = {
  usage: 'max-lag <cluster> <duration>',
  summary: 'Set the lag at which a replica stops serving reads and raises an alert',
  examples: ['./holdfast clusters max-lag shop 10s', './holdfast clusters max-lag shop 2h --reason "nightly reports"'],
  options: [reasonOption()],
  run: async (context, [cluster = '', duration = ''], { reason }) => {
    const api = new HoldfastApi(context);
    const body = { maxLagMs: limitOf(duration), ...(reason === undefined ? {} : { reason }) };
    context.document(await api.PUT('/v1/clusters/{cluster}/settings', { params: { path: { cluster } }, body }));
    context.print(`Replicas of ${cluster} may be up to ${body.maxLagMs / 1000} s behind.\n`);
  },
};

const limitOf = (duration: string): number => {
  try {
    return millisecondsOf(duration);
  } catch (error) {
    throw malformed(`${JSON.stringify(duration)} is not a lag limit. ${(error as Error).message}`);
  }
};

/** Such as `pg-b2 (withheld: pg-c3)`. Readers go to the read-write node while no other serves them. */
export const readersOf = ({ readOnlyNodes, withheldNodes = [], readWriteNode }: NonNullable<ClusterView['endpoint']>): string => {
  const serving = readOnlyNodes.filter((name) => !withheldNodes.includes(name)).join(', ') || (readWriteNode ?? 'nobody');
  return withheldNodes.length === 0 ? serving : `${serving} (withheld: ${withheldNodes.join(', ')})`;
};
