// Stories of work that an operation has left half done, or could not do at its first attempt.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { clusterStream, MachineUnreachable, primaryOf, REPAIR } from '@holdfast/domain';
import { workflowIdOf } from '@holdfast/workflows/contracts';
import { EXTENSIONS_FILE } from './engines/extensions.js';
import { BACKED_UP, CLUSTERS, newestBackup } from './engines/scenes/building.js';
import { SOURCE_LOGIN } from './engines/transfer/source.js';
import type { Fields } from './scenes/scene.js';
import { SHOP, type Simulation } from './simulation.js';
import type { Server } from './world/server.js';

type Story = (simulation: Simulation, primary: Server, second: Server, third: Server) => Promise<unknown>;

const SETTING = ['configure-cluster', { set: { work_mem: '16MB' } }, ({ parameters }: Server) => parameters['work_mem'] === '16MB'] as const;
const EXTENSION = ['add-extensions', { extensions: ['pg_cron'] }, ({ host }: Server) => host.files.get(EXTENSIONS_FILE) === 'pg_cron'] as const;

/** The primary is cut off as soon as it has the change, until the operation has made way for a failover or until that is done. */
const lostInUndo =
  ([kind, fields, isChanged]: typeof SETTING | typeof EXTENSION, returnsAs: 'primary' | 'replica'): Story =>
  async (simulation, primary) => {
    const id = await simulation.api.request(kind, fields, SHOP);
    simulation.ports.interceptors.add(async ({ name, step }, proceed) => {
      if (step.operationId !== id || !isChanged(primary)) return proceed();
      primary.host.isCutOff = true;
      if (name === 'server.configure' && !simulation.journalOf(id).undoing) throw new MachineUnreachable('The connection broke.');
      return proceed();
    });
    const isPrimary = (): boolean => primaryOf(simulation.cluster())?.name === primary.name;
    simulation.store.listeners.add(() => {
      if (!simulation.open.has(id) && (returnsAs === 'primary' || !isPrimary())) primary.host.isCutOff = false;
    });
    await simulation.pass(200_000);
    assert.equal(simulation.outcomeOf(id), 'cancelled');
    assert.equal(primary.role, returnsAs);
    assert.ok(!simulation.cluster().nodes.some((node) => isChanged(simulation.server(node))), 'A server has kept the change.');
  };

const readmitsSlowly: Story = async (simulation, primary) => {
  for (const prepare of BACKED_UP) await prepare(simulation);
  const id = await simulation.api.request('restore-in-place', newestBackup(simulation), SHOP);
  let failsUntil = 0;
  simulation.ports.interceptors.add(async ({ name }, proceed) => {
    if (name !== 'backups.admitClients') return proceed();
    if (Date.now() < failsUntil) throw new MachineUnreachable('The connection broke.');
    await proceed();
    if (primary.admitsClients) return undefined;
    failsUntil = Date.now() + 30_000;
    return simulation.api.answer(id, 'cancel');
  });
  await simulation.until(() => !simulation.open.has(id));
  assert.equal(simulation.outcomeOf(id), 'cancelled');
  await simulation.until(() => simulation.client.write(simulation.cluster()), 90_000);
};

/** The append of the fence has passed all checks when its workflow is terminated, and arrives just after the next run has undone that step. */
const recordsAfterUndo: Story = async (simulation, primary, second) => {
  const id = await simulation.api.request('promote-node', { node: second.name }, SHOP);
  const [undone, arrived] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let isHeld = false;
  const { store } = simulation;
  const append = store.append.bind(store);
  store.append = async (...call) => {
    const facts = call[2];
    if (facts.some(({ type, meta }) => type === 'StepUndone' && meta.step === 'fence-primary')) {
      undone.resolve();
      await arrived.promise;
    }
    if (isHeld || facts[0].type !== 'NodeFenced') return append(...call);
    isHeld = true;
    simulation.temporal.runs.get(workflowIdOf(id))!.close('TERMINATED');
    await undone.promise;
    return append(...call).finally(arrived.resolve);
  };
  await simulation.until(() => !simulation.open.has(id));
  assert.equal(simulation.outcomeOf(id), 'undone');
  assert.ok(!store.all.some(({ type }) => type === 'NodeFenced'), `${primary.name} was recorded as fenced after the undo.`);
};

const repairsOf = (simulation: Simulation): string[] =>
  Object.values(simulation.cluster().operations).flatMap(({ kind, outcome }) => (kind === REPAIR ? outcome : []));

const repairsAgain: Story = async (simulation, _first, _second, { host }) => {
  host.isCutOff = true;
  await simulation.pass(10_000);
  const data = { clusterId: simulation.cluster().id, cause: 'a worker was late' };
  const fact = { id: randomUUID(), type: 'RepairRequested', schemaVersion: 1, data, meta: { actor: 'test', correlationId: 'test' } };
  await simulation.store.append(clusterStream(data.clusterId), 'any', [fact]);
  await simulation.pass(200_000);
  assert.deepEqual(repairsOf(simulation), ['succeeded']);
  host.isCutOff = false;
  await simulation.pass(200_000);
  assert.deepEqual(repairsOf(simulation), ['succeeded', 'succeeded']);
};

const readmitsMember: Story = async (simulation, _first, _second, member) => {
  for (const prepare of BACKED_UP) await prepare(simulation);
  const id = await simulation.api.request('restore-in-place', newestBackup(simulation), SHOP);
  simulation.ports.interceptors.add(async ({ name }, proceed) => {
    const result = await proceed();
    if (name !== 'backups.admitClients' || member.admitsClients || member.host.isCutOff || !simulation.open.has(id)) return result;
    member.host.isCutOff = true;
    return simulation.api.answer(id, 'cancel');
  });
  await simulation.until(() => repairsOf(simulation).includes('succeeded'));
  await simulation.pass(10_000);
  member.host.isCutOff = false;
  await simulation.until(() => member.admitsClients, 90_000);
};

const rebootIsCutShort =
  (at: 'stop-server' | 'restart-machine', state?: 'drained'): Story =>
  async (simulation, primary, second) => {
    if (state === 'drained') await simulation.run('drain-node', { node: second.name });
    const id = await simulation.api.request('reboot-node', { node: second.name }, SHOP);
    simulation.ports.interceptors.add(async ({ name, step }, proceed) => {
      if (step.operationId !== id || step.step !== at || !name.startsWith(at === 'stop-server' ? 'server.' : 'provider.reboot')) return proceed();
      primary.hasCrashed = true;
      throw new MachineUnreachable('The connection broke.');
    });
    await simulation.until(() => primaryOf(simulation.cluster())?.name !== primary.name, 60_000);
    assert.equal(simulation.outcomeOf(id), 'failed');
  };

const comparesAgain: Story = async (simulation) => {
  await simulation.engineChecks.application.moveToSource(simulation.cluster());
  await simulation.run('configure-migration', { ...SOURCE_LOGIN, method: 'live' });
  for (const kind of ['validate-migration', 'start-migration']) await simulation.run(kind);
  let calls = 0;
  simulation.ports.interceptors.add(async ({ name }, proceed) => {
    if (name === 'migrator.compare' && (calls += 1) === 1) throw new MachineUnreachable('The connection broke.');
    return proceed();
  });
  await simulation.run('cancel-migration');
  assert.equal(calls, 2);
};

export const UNFINISHED_WORK: Readonly<Record<string, readonly [cluster: Fields, story: Story]>> = {
  'undone-parameter-leaves-replica': [CLUSTERS.replicas, lostInUndo(SETTING, 'replica')],
  'undone-parameter-leaves-primary': [CLUSTERS.replicas, lostInUndo(SETTING, 'primary')],
  'undone-extension-leaves-replica': [CLUSTERS.replicas, lostInUndo(EXTENSION, 'replica')],
  'undone-extension-leaves-primary': [CLUSTERS.replicas, lostInUndo(EXTENSION, 'primary')],
  'undone-restore-admits-clients': [CLUSTERS.replicas, readmitsSlowly],
  'missed-replica-is-repaired': [CLUSTERS.replicas, repairsAgain],
  'missed-peer-is-repaired': [CLUSTERS.peers, repairsAgain],
  'missed-member-admits-clients': [CLUSTERS.group, readmitsMember],
  'omitted-reboot-fails': [{ version: '17' }, rebootIsCutShort('stop-server')],
  'omitted-reboot-fails-if-drained': [{ version: '17' }, rebootIsCutShort('stop-server', 'drained')],
  'unfinished-reboot-fails': [{ version: '17' }, rebootIsCutShort('restart-machine')],
  'unfinished-reboot-fails-if-drained': [{ version: '17', replication: 'sync' }, rebootIsCutShort('restart-machine', 'drained')],
  'cancelled-migration-is-compared': [CLUSTERS.replicas, comparesAgain],
  'terminated-run-records-late': [CLUSTERS.replicas, recordsAfterUndo],
};
