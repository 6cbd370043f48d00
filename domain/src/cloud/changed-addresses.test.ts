import type { ClusterEvent } from '../cluster/cluster.events.js';
import { CLUSTER_ID, existing, node, servingCluster } from '../cluster/cluster.test-support.js';
import { heldBy } from '../cluster/endpoint.test-support.js';
import { certificateLacksAddress, changeableAddresses } from './changed-addresses.js';

const [clusterId, nodeId, address] = [CLUSTER_ID, node(1).nodeId, '192.0.2.7'];
const addresses = { bind: '10.0.0.1', peers: '10.0.0.1', clients: address };
const changed = (machineId: string): ClusterEvent => ({ type: 'MachineAddressChanged', data: { clusterId, machineId, address, addresses } });
const after = (...events: ClusterEvent[]) => ({ ...existing(...servingCluster(), ...events), provider: 'aws' });

describe('a changed address', () => {
  it('leaves the node in service, and the floating address that it holds alone', () => {
    const held = heldBy(1, 'EndpointProvisioned');
    const cluster = after(held, changed(nodeId));
    expect(cluster.nodes[0]).toMatchObject({ status: 'active', address, addresses });
    expect(cluster.endpoint).toEqual(after(held).endpoint);
    expect([...changeableAddresses(cluster)]).toEqual([[nodeId, address]]);
  });

  it('keeps the routing and the leases of the endpoint’s machine', () => {
    const cluster = after(
      { type: 'EndpointProvisioned', data: { clusterId, machineId: 'own', address: '192.0.2.1', readWritePort: 1, readOnlyPort: 2 } },
      { type: 'EndpointRouted', data: { clusterId, readWriteNodeId: nodeId, leasedNodeId: nodeId, readOnlyNodeIds: [] } },
      changed('own'),
    );
    expect(cluster.endpoint).toMatchObject({ address, readWriteNodeId: nodeId, leasedNodeId: nodeId });
    expect([...changeableAddresses(cluster)]).toEqual([['own', address]]);
  });

  it('is looked for only on AWS', () => {
    expect(['aws', 'hetzner', 'unknown'].map((provider) => changeableAddresses({ ...after(changed(nodeId)), provider }).size)).toEqual([1, 0, 0]);
  });

  it.each(['192.0.2.1', address])('is compared with a certificate for %s', (name) => {
    const certified: ClusterEvent = { type: 'NodeCertified', data: { clusterId, nodeId, names: [name], issuedAt: '', expiresAt: '', onlyEncrypted: true } };
    expect(after(certified, changed(nodeId)).nodes.map(certificateLacksAddress)).toEqual([name !== address, false, false]);
  });
});
