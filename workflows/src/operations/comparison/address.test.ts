import { NO_BACKUPS, type ClusterEvent } from '@holdfast/domain';
import { CLUSTER_ID as clusterId, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { onNodes } from '../../../../domain/src/cluster/endpoint.test-support.js';
import { addressOn } from './address.js';
import type { Aspect, ClusterState, Step, Surroundings } from './findings.js';
import { pool } from './settings.js';

const stateOf = (...later: ClusterEvent[]): ClusterState => ({ cluster: existing(...servingCluster({ provider: 'ssh' }), ...later), backups: NO_BACKUPS });
const found = (aspect: Aspect, state: ClusterState) => aspect({ name: 'orders', addressOn: 'primary', pool: 'transaction' }, state, {} as Surroundings);
const stepOf = (aspect: Aspect, state: ClusterState): Step => (found(aspect, state)[0] as { step: Step }).step;

it('moves the address to the primary only with consent, and once', () => {
  const state = stateOf(...onNodes(2));
  const step = stepOf(addressOn, state);
  expect(step).toMatchObject({ call: { input: { addressOn: 'primary' } }, downtime: expect.any(String) });
  expect(found(addressOn, step.after(state, {}))).toEqual([]);
});

it('foresees that a new pool ends the default, and chooses it again without a move', () => {
  const state = stateOf(...onNodes(1, 2), { type: 'EndpointChosen', data: { clusterId, onNodes: { addressOn: 'primary-by-default' } } });
  expect(found(addressOn, state)).toEqual([]);
  expect(stepOf(addressOn, stepOf(pool, state).after(state, {}))).not.toHaveProperty('downtime');
});

it('does not convert a dedicated machine', () => {
  expect(found(addressOn, stateOf())).toMatchObject([{ refusal: { code: 'endpoint-not-on-nodes' } }]);
});
