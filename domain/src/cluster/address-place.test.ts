import { needsEndpointTidied } from '../health/endpoint-health.js';
import { addressPlaceOf, isAddressAstray, withAddressOn } from './address-place.js';
import type { ClusterEvent } from './cluster.events.js';
import { CLUSTER_ID as clusterId, deployInput, existing, servingCluster } from './cluster.test-support.js';
import { canonicalEndpointChoice, endpointFaults, endpointOnNodesFor } from './endpoint.rules.js';
import { idOf, MOVING as address, onNodes } from './endpoint.test-support.js';

const following = (addressOn: 'primary' | 'primary-by-default', holder: number, ...later: ClusterEvent[]) =>
  existing(...servingCluster(), ...onNodes(holder, 2), { type: 'EndpointChosen', data: { clusterId, onNodes: { address, addressOn } } }, ...later);
const GROUP = { engine: 'mariadb', mode: 'multi-primary' } as const;

it.each([
  [{ address }, 'primary-by-default'],
  [{ address, addressOn: 'replica' }, undefined],
  [{ address, nodes: 2 }, undefined],
  [{ address, ...GROUP }, undefined],
  [{ endpoint: 'nodes' }, undefined],
  [{ dnsName: 'db.example.com' }, undefined],
  [{ provider: 'hetzner' }, undefined],
  [canonicalEndpointChoice({ addressOn: 'primary' }), 'primary'],
] as const)('a deployment with %j has its address on: %s', (asked, expected) => {
  expect(endpointOnNodesFor(deployInput({ provider: 'ssh', nodes: 3, ...asked }))!.addressOn).toBe(expected);
});

it.each([
  [GROUP, 'no-primary'],
  [{ endpoint: 'machine' }, 'endpoint-not-on-nodes'],
  [{ provider: 'local' }, 'endpoint-not-on-nodes'],
] as const)('the choice is refused with %j', (asked, code) => {
  expect(endpointFaults(deployInput({ provider: 'ssh', addressOn: 'primary', ...asked }))).toMatchObject([{ field: 'addressOn', code }]);
});

it('a transaction pool ends the default for good, but not a choice', () => {
  const opened = (more = {}): ClusterEvent => ({ type: 'PoolOpened', data: { clusterId, port: 6432, ...more } });
  expect(addressPlaceOf(following('primary-by-default', 1, opened(), { type: 'PoolClosed', data: { clusterId } }))).toBe('replica');
  expect(addressPlaceOf(following('primary-by-default', 1, opened({ mode: 'session' })))).toBe('primary');
  expect(addressPlaceOf(following('primary', 1, opened()))).toBe('primary');
  expect(withAddressOn({ addressOn: 'primary-by-default' }, 'primary')).toEqual({ addressOn: 'primary' });
});

it('the watcher returns the address to a healthy primary, except during a live upgrade', () => {
  const readings = [{ nodeId: idOf(1), condition: 'healthy', evidence: '', since: '' } as const];
  expect([1, 2].map((holder) => needsEndpointTidied(following('primary', holder), readings))).toEqual([false, true]);
  expect(needsEndpointTidied(following('primary', 2), [])).toBe(false);
  expect(isAddressAstray({ ...following('primary', 2), upgrade: {} as never })).toBe(false);
});
