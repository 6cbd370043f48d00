import { byTopology, topologyOf } from '@holdfast/domain';
import { operation, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { undrainPeer } from '../shared/peers-steps.js';

/** Returns a drained node to service. The endpoint checks the node every second, and routes clients to it only once it is healthy. */
export const undrainNode = operation({
  name: 'undrain-node',
  summary: 'Routes clients to a drained node again. A peer may hold data again.',
  route: 'POST /v1/clusters/{cluster}/nodes/{node}/undrain',
  permission: 'node.undrain',
  command: 'nodes undrain <node>',
  examples: ['shop-2 --wait'],
  confirm: false,
  input: {},
  refuse: ({ node }) => (node.drained === true ? undefined : conflict('not-drained', `${node.name} is not drained.`)),
  runbook: (given) => byTopology(given.cluster, { 'primary-replica': routeBack, group: routeBack, slots: routeBack, peers: undrainPeer })(given),
});

const routeBack = ({ cluster, node, forwardStep }: RunbookGiven): RunbookSummary => {
  const { hasEndpoint } = topologyOf(cluster);
  forwardStep('put-back', {
    title: `Record that ${node.name} is back in service${hasEndpoint ? ', and route clients to it' : ''}.`,
    nodes: [node],
    deadline: '2m',
    do: async ({ endpoint, record }) => {
      await record({ type: 'NodeUndrained', nodeId: node.id });
      if (hasEndpoint) await endpoint.routeEndpoint();
    },
  });
  return { nodesTouched: [node], dataAtRisk: 'Nothing: no server is changed.', undo: `Drain ${node.name} again.` };
};
