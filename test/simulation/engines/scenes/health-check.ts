import assert from 'node:assert/strict';
import type { Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { CLUSTERS, FLOATING } from './building.js';

const VARIANTS = { replicas: CLUSTERS.replicas, 'replicas-floating': { ...CLUSTERS.replicas, ...FLOATING }, group: CLUSTERS.group };

const provesPassword = (simulation: Simulation): boolean =>
  'provesPassword' in { ...simulation.world.hosts.get(simulation.cluster().endpoint!.machineId)?.routing?.check };

/** Each cluster is deployed as by a release, without the fact. */
export const HEALTH_CHECK_SCENES: readonly Scene[] = Object.entries(VARIANTS).map(([variant, fields]) => ({
  operation: 'repair-cluster',
  variant: `${variant}-health-check`,
  async prepare(simulation) {
    const { store } = simulation;
    const append = store.append.bind(store);
    store.append = async (stream, expected, facts) =>
      append(stream, expected, facts.some(({ type }) => type === 'EndpointCheckSecured') ? store.factsOf(stream).slice(-1) : facts);
    await simulation.deploy(fields);
    store.append = append;
    await simulation.pass(1_500);
    assert.ok(!provesPassword(simulation));
    return { healthCheck: true };
  },
  check: (simulation, outcome) => assert.ok(outcome !== 'succeeded' || provesPassword(simulation), 'It succeeded without effect.'),
}));
