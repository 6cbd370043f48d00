import { expect, it } from '@jest/globals';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { deployInput, existing, servingCluster } from '../cluster/cluster.test-support.js';
import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import { clusterRequested } from '../cluster/operation.decide.js';
import { deploymentFaults } from '../rules-with-specs.test-support.js';
import { chargesOfCluster, costOf, costOfCluster, inMicroUsd, withoutPriceDate } from './cost.js';
import { showPrice } from './money.js';
import { machineFor, offerWith, perMonth } from './offer.test-support.js';
import { floatingAddressIn } from './size-choice.js';

const machine = machineFor();
const [small] = machine.charges;
const cloudOrder = { accountId: 'a-1', machine, endpointMachine: machine, floatingAddress: floatingAddressIn(offerWith()), warnings: [] };
const ON_CLOUD = { provider: 'hetzner', region: 'any', plan: 'HOST', cloudOrder };
const local = existing(...servingCluster());
const nodes = local.nodes.map((node) => ({ ...node, cloud: machine }));
const requested = (changes: Partial<DeployClusterInput> = {}): ClusterShape =>
  existing(clusterRequested(deployInput({ ...ON_CLOUD, ...changes }), { clusterId: 'c', generation: 1 }));

it('a cluster on a cloud gets a floating address from it, and no other', () => {
  expect(requested()).toMatchObject({ cloudAccountId: 'a-1', endpointOnNodes: { isFromCloud: true } });
  const input = deployInput({ ...ON_CLOUD, address: '10.0.0.9' });
  expect(deploymentFaults(input, { engineVersions: [input.version] })).toMatchObject([{ code: 'address-from-cloud' }]);
});

it.each<[string, ClusterShape, number]>([
  ['no nodes', requested(), 0],
  ['a floating address', { ...requested(), nodes }, 18],
  ['an endpoint machine', { ...requested({ endpoint: 'machine' }), nodes }, 20],
  ['neither', { ...requested(), nodes, endpointOnNodes: {} }, 15],
  ['nodes aside', { ...requested(), nodes, aside: { nodes, mode: 'primary-replica' } }, 33],
])('sums up a cluster with %s', (_, cluster, units) => {
  expect(costOfCluster(cluster)?.total).toEqual(perMonth(units));
});

it('other providers have no cost', () => {
  expect([costOfCluster(local), chargesOfCluster(local), withoutPriceDate({})]).toEqual([undefined, [], {}]);
});

it('equal charges cancel out, and the oldest date is shown but not hashed', () => {
  const older = machineFor({ size: 'large' }, offerWith({ fetchedAt: '2026' }));
  const cost = costOf(small, machine.charges, older.charges);
  expect(cost).toMatchObject({ pricedAt: '2026', items: [{ count: 1 }, { count: -1, price: perMonth(-19) }] });
  expect(showPrice(cost.total, cost.currency)).toBe('-0.0300 EUR per hour, -15.00 EUR per month');
  expect(withoutPriceDate({ cost })).toEqual(withoutPriceDate({ cost: { ...cost, pricedAt: '2028' } }));
});

it.each([{ price: undefined }, { currency: 'USD' }])('has no total if a charge has %p', (change) => {
  expect(showPrice(costOf(small, [small, { ...small, ...change }]).total, 'EUR')).toBe('unknown');
});

it('gives only dollars as dollars', () => {
  const cost = costOf(small, [small]);
  expect([cost, { ...cost, currency: 'USD' }].map((each) => inMicroUsd(each).perMonthMicroUsd)).toEqual([0, 4e6]);
});
