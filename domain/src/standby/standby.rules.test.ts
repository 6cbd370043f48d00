import { specOf } from '@holdfast/engines/specs';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { deployInput, existing, servingCluster } from '../cluster/cluster.test-support.js';
import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import { standbyFaults } from './standby.rules.js';

const plain = existing(...servingCluster());
const certified = { nodes: plain.nodes.map((node) => ({ ...node, certificate: {} })) } as unknown as ClusterShape;
const named = { endpointOnNodes: { dnsName: 'orders.test' } };

it.each<[string, string[], Partial<ClusterShape>, Partial<DeployClusterInput>]>([
  ['on loopback, like its source', [], {}, {}],
  ['on other servers', [], { ...certified, provider: 'ssh' }, { provider: 'ssh' }],
  ['that cannot reach a source on loopback', ['source-out-of-reach'], {}, { provider: 'ssh' }],
  ['on loopback, of a source elsewhere', ['source-out-of-reach'], { ...certified, provider: 'ssh' }, {}],
  ['of a source without certificates', ['source-not-encrypted'], { provider: 'ssh' }, { provider: 'ssh' }],
  ['that can take the DNS name', [], named, { endpoint: 'nodes' }],
  ['that cannot take the DNS name', ['endpoint-not-on-nodes'], named, { endpoint: 'machine' }],
])('a standby %s has the faults %j', (_, codes, source, input) => {
  const faults = standbyFaults(specOf('postgresql'), { ...plain, ...source }, deployInput({ name: 'west', ...input }));
  expect(faults.map(({ code }) => code)).toEqual(codes);
});
