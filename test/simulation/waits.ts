// Stories of what a failover and other operations wait for.
import assert from 'node:assert/strict';
import { ALERTS_FOLD, alertsStream, CONTROL_PLANE, FAILOVER, primaryOf } from '@holdfast/domain';
import { StallWatch } from '../../services/worker/src/main/operations/stall-watch.js';
import { OperationStarter } from '../../services/worker/src/main/operations/workflow-run.js';
import { switchFailoverOff } from './outage.js';
import { REPLICATED_CLUSTERS } from './scenes/replicated.js';
import type { Fields } from './scenes/scene.js';
import { SHOP, type Simulation } from './simulation.js';
import type { Server } from './world/server.js';

type Story = (simulation: Simulation, primary: Server, second: Server) => Promise<unknown>;
type Trouble = 'isStalled' | 'isAway';

const slowDown = (simulation: Simulation, call: string, ms: number): void =>
  void simulation.ports.interceptors.add(({ name }, proceed) => (name === call ? simulation.pass(ms).then(proceed) : proceed()));

const alertsWhile =
  (trouble: Trouble): Story =>
  async (simulation, _, { name }) => {
    const { store, temporal } = simulation;
    const table = { waiting: async () => [], started: async () => [...simulation.open.values()] };
    void new StallWatch(store, table, new OperationStarter(temporal.client), { warn: () => assert.fail('A look failed.') }).run(new AbortController().signal);
    const alerts = (): number => store.stateOf(alertsStream(CONTROL_PLANE.id), ALERTS_FOLD)?.state.open.length ?? 0;
    slowDown(simulation, 'provider.reboot', 200_000);
    await simulation.run('reboot-node', { node: name });
    assert.deepEqual(store.factsOf(alertsStream(CONTROL_PLANE.id)), []);
    temporal[trouble] = true;
    await simulation.api.request('add-node', {}, SHOP);
    await simulation.until(() => alerts() === 1, 180_000);
    temporal[trouble] = false;
    await simulation.until(() => alerts() === 0, 60_000);
  };

const failsOverByHand =
  (trouble: Trouble, kind: string): Story =>
  async (simulation, primary, { name }) => {
    await switchFailoverOff(simulation, simulation.cluster().id);
    for (const call of ['provider.reboot', 'provider.create']) slowDown(simulation, call, 600_000);
    const id = await simulation.api.request(kind, kind === 'reboot-node' ? { node: name } : {}, SHOP);
    await simulation.pass(10_000);
    primary.hasCrashed = true;
    await simulation.pass(30_000);
    assert.ok(simulation.open.has(id), 'It was cut short although nobody has asked for a failover.');
    simulation.temporal[trouble] = true;
    await simulation.api.request(FAILOVER, {}, SHOP);
    await simulation.until(() => primaryOf(simulation.cluster())?.name !== primary.name, 20_000);
  };

const { sync } = REPLICATED_CLUSTERS;

export const WAITS: Readonly<Record<string, readonly [cluster: Fields, story: Story]>> = {
  'stalled-temporal-alerts': [sync, alertsWhile('isStalled')],
  'unreachable-temporal-alerts': [sync, alertsWhile('isAway')],
  'manual-failover-in-stall': [sync, failsOverByHand('isStalled', 'reboot-node')],
  'manual-failover-without-temporal': [sync, failsOverByHand('isAway', 'add-node')],
  'slow-endpoint-finishes': [
    sync,
    async (simulation, primary, { name }) => {
      slowDown(simulation, 'endpoint.route', 20_000);
      await simulation.api.request('drain-node', { node: name }, SHOP);
      await simulation.pass(3_000);
      primary.hasCrashed = true;
      await simulation.until(() => simulation.client.write(simulation.cluster()), 150_000);
    },
  ],
};
