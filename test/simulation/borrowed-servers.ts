// Stories of restores and upgrades on borrowed servers.
import assert from 'node:assert/strict';
import { ADDITION, MachineUnreachable, servingPrimaryOf } from '@holdfast/domain';
import { requireNoLostWrite } from './checks/at-rest.js';
import { BACKED_UP, CLUSTERS, FLOATING, newestBackup, nextVersion } from './engines/scenes/building.js';
import type { Fields } from './scenes/scene.js';
import type { Simulation } from './simulation.js';
import { destroyHost } from './world/provider.js';
import type { Server } from './world/server.js';

type Story = (simulation: Simulation, primary: Server) => Promise<unknown>;

const CLUSTER = { ...CLUSTERS.replicas, ...FLOATING };
const BORROWING = { borrowServers: true, allowSingleCopy: true };

const has = (simulation: Simulation, nodes: number): Promise<void> =>
  simulation.until(() => simulation.open.size === 0 && simulation.cluster().nodes.length === nodes, 50_000);

const lastCopyStays: Story = async (simulation, primary) => {
  for (const preparation of BACKED_UP) await preparation(simulation);
  simulation.store.listeners.add(({ type }) => type === 'NodesSwapped' && destroyHost(simulation.world, primary.host));
  await simulation.run('restore-in-place', { ...newestBackup(simulation), ...BORROWING });
  assert.ok(
    simulation.cluster().aside?.nodes.some(({ id }) => simulation.world.hosts.has(id)),
    'No copy of the replaced data is left.',
  );
  await simulation.run('accept-restore');
  await has(simulation, 3);
};

const rollsBackAtOnce: Story = async (simulation) => {
  await simulation.run('upgrade-cluster', { ...nextVersion(simulation), ...BORROWING });
  await simulation.until(() => simulation.cluster().busyWith?.kind === ADDITION);
  await simulation.api.answer(simulation.cluster().busyWith!.operationId, 'cancel');
  await has(simulation, 1);
  await simulation.pass(30_000);
  assert.equal(simulation.cluster().nodes.length, 1);
  await simulation.run('roll-back-upgrade', { allowSingleCopy: true });
  await has(simulation, 2);
  await simulation.run('upgrade-cluster', { ...nextVersion(simulation), ...BORROWING });
  await has(simulation, 2);
  await simulation.run('finish-upgrade');
  await has(simulation, 3);
  requireNoLostWrite(simulation);
};

/** The copy's machine misses the first attempts to open it. */
const opensBeforeSwitch: Story = async (simulation) => {
  const isClosed = (id = ''): boolean => simulation.world.hosts.get(id)?.firewall !== undefined;
  let [misses, wasClosedAtSwitch] = [0, false];
  simulation.ports.interceptors.add(async ({ name, machineId }, proceed) => {
    if (name === 'firewall.sourcesTowards' && isClosed(machineId) && ++misses <= 3) throw new MachineUnreachable('The connection broke.');
    return proceed();
  });
  simulation.store.listeners.add(({ type }) => {
    if (type === 'UpgradeSwitched') wasClosedAtSwitch = isClosed(servingPrimaryOf(simulation.cluster()).id);
  });
  await simulation.run('upgrade-cluster', { ...nextVersion(simulation), ...BORROWING });
  assert.ok(!wasClosedAtSwitch, 'Writes were switched to a node that admits no clients.');
  assert.ok(misses > 3);
};

/** The firewall admits the computer that has closed the copy. Another one goes on with the operation. */
const admitsAnotherWorker: Story = async (simulation) => {
  let closedId: string | undefined;
  simulation.ports.interceptors.add(async ({ name, machineId }, proceed) => {
    if (name === 'firewall.restrict') closedId = machineId;
    if (name === 'firewall.admitHoldfast' && machineId === closedId) closedId = undefined;
    if (name.startsWith('server.') && closedId !== undefined && machineId === closedId) throw new Error('The connection was refused.');
    return proceed();
  });
  await simulation.run('upgrade-cluster', { ...nextVersion(simulation), ...BORROWING });
};

export const BORROWED_SERVERS: Readonly<Record<string, readonly [Fields, Story]>> = {
  'borrowing-keeps-the-last-copy': [CLUSTER, lastCopyStays],
  'borrowing-rolls-back-at-once': [CLUSTER, rollsBackAtOnce],
  'borrowing-opens-before-the-switch': [CLUSTER, opensBeforeSwitch],
  'borrowing-admits-another-worker': [CLUSTER, admitsAnotherWorker],
};
