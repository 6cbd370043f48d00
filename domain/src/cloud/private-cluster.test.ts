import { deploymentLike } from '../backup/backups.rules.js';
import { clientHostsOf } from '../cluster/client-hosts.js';
import type { ClusterEndpoint } from '../cluster/cluster.shape.js';
import { deployInput, existing, servingCluster } from '../cluster/cluster.test-support.js';
import { dueDnsWork } from '../cluster/dns-name.js';
import { endpointOnNodesFor } from '../cluster/endpoint.rules.js';
import { evolveHoldings, HOLDINGS_FOLD } from './holdings.js';
import { clientAddressOf, PRIVATE_RANGES, privacyFaults, privateAllowlist } from './private-cluster.js';

const input = deployInput({ provider: 'hetzner', private: true, allowlist: PRIVATE_RANGES });

it.each([
  [{}, undefined],
  [{ allowlist: ['10.210.0.0/24', '192.168.1.1'] }, undefined],
  [{ private: undefined, allowlist: undefined }, undefined],
  [{ provider: 'ssh' }, 'provider-not-a-cloud'],
  [{ engine: 'valkey', mode: 'sharded' as const }, 'no-endpoint'],
  ...[undefined, ['203.0.113.5'], ['10.0.0.0/7'], ['fd00::/8']].map((allowlist) => [{ allowlist }, 'cluster-is-private'] as const),
])('judges a private deployment with %j', (changes, code) => {
  expect(privacyFaults({ ...input, ...changes })[0]?.code).toBe(code);
});

it('has its endpoint on the nodes, without a floating address', () => expect(endpointOnNodesFor(input)).toEqual({}));

it('is like that in its backups', () => {
  const shape = { version: '18', mode: 'single', nodes: 1, supportLevel: 1 } as const;
  expect(deploymentLike(existing(...servingCluster({ private: true })), { shape, parts: [] })).toMatchObject({ private: true });
});

it('inherits only private entries, and otherwise admits all private ranges', () => {
  expect([['10.1.0.0/16', '203.0.113.5'], ['203.0.113.5'], undefined].map(privateAllowlist)).toEqual([['10.1.0.0/16'], PRIVATE_RANGES, PRIVATE_RANGES]);
});

it('gives clients and DNS the private addresses', () => {
  const at = (last: number) => ({ address: `203.0.113.${last}`, addresses: { bind: `10.0.0.${last}`, peers: `10.0.0.${last}`, clients: `203.0.113.${last}` } });
  const serving = existing(...servingCluster());
  const nodes = serving.nodes.map((node) => ({ ...node, ...at(node.ordinal) }));
  const endpoint: ClusterEndpoint = { machineId: String(nodes[1]?.id), ...at(2), readWritePort: 15432, readOnlyPort: 15433, readOnlyNodeIds: [] };
  const cluster = { ...serving, nodes, endpoint, endpointOnNodes: {}, private: true as const };
  expect(clientHostsOf(cluster, endpoint)).toEqual({ host: '10.0.0.2', all: ['10.0.0.2', '10.0.0.1', '10.0.0.3'] });
  expect(dueDnsWork('a.db.test', undefined, [{ ...cluster, endpointOnNodes: { dnsName: 'a.db.test' } }])).toMatchObject({ address: '10.0.0.2' });
  expect([clientAddressOf({}, endpoint), clientAddressOf({}, {})]).toEqual(['203.0.113.2', '']);
});

it('knows the rules of a firewall only from their confirmation to the next request', () => {
  const [clusterId, holdfastAddresses] = ['cl-1', ['198.51.100.7']];
  const request = { type: 'CloudFirewallRequested', data: { clusterId, holdfastAddresses } } as const;
  const set = evolveHoldings(evolveHoldings(HOLDINGS_FOLD.initial, request), { type: 'CloudFirewallSet', data: { clusterId, digest: 'ab' } });
  expect([set.firewall, evolveHoldings(set, request).firewall]).toEqual([{ holdfastAddresses, digest: 'ab' }, { holdfastAddresses }]);
  expect(evolveHoldings(set, { type: 'CloudFirewallSet', data: { clusterId } }).firewall).toBeUndefined();
});
