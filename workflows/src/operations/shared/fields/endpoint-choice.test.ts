import { CLUSTER_ID, clusterFor, existing } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { endpointWarnings } from './endpoint-choice.js';

it.each([
  ['postgresql', 'must try all nodes'],
  ['valkey', 'most valkey clients accept only one'],
])('an endpoint on nodes without an address is planned with what that means for clients of %s', (engine, warning) => {
  const cluster = existing(...clusterFor('add-node', { provider: 'ssh', engine }), { type: 'EndpointChosen', data: { clusterId: CLUSTER_ID, onNodes: {} } });
  expect(endpointWarnings(cluster).join()).toContain(warning);
});

it('a dedicated endpoint on a cloud is planned with its need for the API', () => {
  const cluster = existing(...clusterFor('add-node', { provider: 'hetzner' }));
  expect(endpointWarnings({ ...cluster, cloud: {} as never }).join()).toContain('needs the cloud’s API');
});
