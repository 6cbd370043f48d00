import { describe, expect, it } from '@jest/globals';
import type { RecordedFact } from '../kernel/fact.js';
import { clientHostsOf } from './client-hosts.js';
import type { ClusterEvent } from './cluster.events.js';
import type { ClusterEndpoint } from './cluster.shape.js';
import { ABSENT_CLUSTER } from './cluster.state.js';
import { CLUSTER_ID, existing, node, servingCluster } from './cluster.test-support.js';
import { DNS_FOLD, dnsEventOf, dnsFailureText, dnsStream, dueDnsWork } from './dns-name.js';

const [clusterId, name] = [CLUSTER_ID, 'shop.db.test'];
const place = { machineId: node(2).nodeId, address: '10.0.0.2', readWritePort: 1, readOnlyPort: 2 };
const chosen: ClusterEvent = { type: 'EndpointChosen', data: { clusterId, onNodes: { dnsName: name } } };
const named = [...servingCluster(), chosen, { type: 'EndpointProvisioned', data: { clusterId, ...place } } as const];
const point = { action: 'point', name, address: '10.0.0.2', clusterId } as const;
const remove = { ...point, action: 'remove' } as const;

describe('the DNS name of a cluster', () => {
  it('is pointed at the endpoint once there is one, also while the cluster is stopped', () => {
    expect(dueDnsWork(name, undefined, [existing(...servingCluster(), chosen)])).toBeUndefined();
    expect(dueDnsWork(name, undefined, [ABSENT_CLUSTER, existing(...named, { type: 'ClusterStopped', data: { clusterId } })])).toEqual(point);
  });

  it('is removed when no cluster has it, if the hook was ever called', () => {
    const deleted = existing(...named, { type: 'ClusterDeleted', data: { clusterId } });
    expect(dueDnsWork(name, undefined, [deleted])).toBeUndefined();
    expect(dueDnsWork(name, dnsEventOf(point, 'No.'), [deleted])).toEqual(remove);
    expect(dueDnsWork(name, dnsEventOf(point), [existing(...servingCluster())])).toEqual(remove);
  });

  it('has a stream whose state is its latest event', () => {
    const events = [dnsEventOf(point, 'No.'), dnsEventOf(point), dnsEventOf(remove)];
    expect(events.map(({ type }) => type)).toEqual(['DnsHookFailed', 'DnsNamePointed', 'DnsNameRemoved']);
    expect(events.reduce((state, event) => DNS_FOLD.evolve(state, event as unknown as RecordedFact), DNS_FOLD.initial)).toEqual({ latest: events[2] });
    expect(dnsStream(name)).toBe('dns-shop.db.test');
  });

  it('says which call has failed', () => {
    expect(dnsFailureText({ ...point, problem: 'No.' })).toBe('shop.db.test could not be pointed at 10.0.0.2: No.');
    expect(dnsFailureText({ ...remove, problem: 'No.' })).toBe('shop.db.test could not be removed from DNS: No.');
  });
});

describe('the hosts that clients are given', () => {
  const endpoint: ClusterEndpoint = { ...place, readOnlyNodeIds: [] };

  it('are the address that moves, or that of the own machine, before the name', () => {
    expect(clientHostsOf(existing(...named), { ...endpoint, isMoving: true })).toEqual({ host: '10.0.0.2' });
    expect(clientHostsOf(existing(...named), { ...endpoint, machineId: 'endpoint' })).toEqual({ host: '10.0.0.2' });
    expect(clientHostsOf(existing(...named), endpoint)).toEqual({ host: name });
  });

  it('are otherwise all nodes that have a machine, the holder first', () => {
    const machines = [1, 2].map((n): ClusterEvent => ({
      type: 'NodeProvisioned',
      data: { clusterId, nodeId: node(n).nodeId, address: `10.0.0.${n}`, port: 1 },
    }));
    expect(clientHostsOf(existing(...servingCluster(), ...machines), endpoint)).toEqual({ host: '10.0.0.2', all: ['10.0.0.2', '10.0.0.1'] });
  });
});
