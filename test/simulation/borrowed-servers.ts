// Stories of restores and upgrades on borrowed servers.
import assert from 'node:assert/strict';
import { ADDITION } from '@holdfast/domain';
import { requireNoLostWrite } from './checks/at-rest.js';
import { BACKED_UP, CLUSTERS, FLOATING, newestBackup, nextVersion } from './engines/scenes/building.js';
import type { Fields } from './scenes/scene.js';
import type { Simulation } from './simulation.js';
import { destroyHost } from './world/provider.js';
import type { Server } from './world/server.js';

type Story = (simulation: Simulation, primary: Server) => Promise<unknown>;

const CLUSTER = { ...CLUSTERS.replicas, ...FLOATING };

const has = (simulation: Simulation, nodes: number): Promise<void> =>
  simulation.until(() => simulation.open.size === 0 && simulation.cluster().nodes.length === nodes, 50_000);

const lastCopyStays: Story = async (simulation, primary) => {
  for (const preparation of BACKED_UP) await preparation(simulation);
  simulation.store.listeners.add(({ type }) => type === 'NodesSwapped' && destroyHost(simulation.world, primary.host));
  await simulation.run('restore-in-place', { ...newestBackup(simulation), borrowServers: true });
  assert.ok(
    simulation.cluster().aside?.nodes.some(({ id }) => simulation.world.hosts.has(id)),
    'No copy of the replaced data is left.',
  );
  await simulation.run('accept-restore');
  await has(simulation, 3);
};

const rollsBackAtOnce: Story = async (simulation) => {
  await simulation.run('upgrade-cluster', { ...nextVersion(simulation), borrowServers: true });
  await simulation.until(() => simulation.cluster().busyWith?.kind === ADDITION);
  await simulation.api.answer(simulation.cluster().busyWith!.operationId, 'cancel');
  await has(simulation, 1);
  await simulation.pass(30_000);
  assert.equal(simulation.cluster().nodes.length, 1);
  await simulation.run('roll-back-upgrade');
  await has(simulation, 2);
  await simulation.run('upgrade-cluster', { ...nextVersion(simulation), borrowServers: true });
  await has(simulation, 2);
  await simulation.run('finish-upgrade');
  await has(simulation, 3);
  requireNoLostWrite(simulation);
};

export const BORROWED_SERVERS: Readonly<Record<string, readonly [Fields, Story]>> = {
  'borrowing-keeps-the-last-copy': [CLUSTER, lastCopyStays],
  'borrowing-rolls-back-at-once': [CLUSTER, rollsBackAtOnce],
};
