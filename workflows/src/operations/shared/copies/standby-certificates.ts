import { exchangeNodes, type ClusterShape } from '@holdfast/domain';
import type { ForwardStep } from '../../../lib/operation.js';
import { certifiedFacts } from '../endpoint-steps.js';

/** Renews the certificates of the nodes aside, running or stopped. A machine that does not answer is passed over. */
export const certifyStandby = (cluster: ClusterShape): ForwardStep<void> => {
  const nodes = exchangeNodes(cluster).nodes.filter(({ certificate }) => certificate !== undefined);
  return {
    title: 'Renew the certificates of the standby nodes.',
    nodes,
    deadline: '2m',
    do: async ({ aside: { engine, record }, each }) =>
      record(...certifiedFacts(await each(nodes, async ({ id }) => ({ nodeId: id, certificate: await engine.certifyNode(id, false) })))),
  };
};
