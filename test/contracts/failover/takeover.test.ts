// A failover that is due while another operation holds the cluster. Event store, Temporal, workflows, worker and watcher are real; servers are told what to say.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineRegistry, OwnHealth, ReplicatedEngine, ServerAddress } from '@holdfast/domain';
import { OperationStarter } from '@holdfast/worker';
import { eventually } from '../../support/api-client.js';
import { DispatcherScene } from '../worker/dispatcher.harness.js';
import { credentialsOf } from '../engines/engine.harness.js';
import { startWatcher } from './watcher.scene.js';

const TEST_MS = 300_000;

describe('a primary that is lost while an operation runs', () => {
  let scene: DispatcherScene;
  beforeAll(async () => {
    scene = await DispatcherScene.make();
    await scene.temporal.start();
    scene.startWorker();
    await scene.startDispatcher();
  }, TEST_MS);
  afterAll(() => scene.remove(), TEST_MS);

  /** Its replicas answer, and get no changes. */
  const enginesThatLost = (primary: string): EngineRegistry => {
    const look = async (name: string): Promise<OwnHealth> =>
      name === primary ? { reachable: false, because: 'down', problem: `${name}: no server listens.` } : { reachable: true, role: 'replica', streaming: false, position: '', replayLagBytes: 0, serverVersion: '1' };
    const server = { probe: ({ name }: ServerAddress) => ({ look: () => look(name), close: () => undefined }) } as unknown as ReplicatedEngine;
    return { postgresql: [{ topology: 'primary-replica', server }] };
  };

  it('the operation is cancelled and undone, and a replica takes over', async () => {
    const { clusterId } = await scene.deployed();
    const facts = () => scene.clusterFacts({ clusterId, operationId: '' });
    const primary = (await facts()).flatMap(({ type, data }) => (type === 'NodeReserved' && (data as { role: string }).role === 'primary' ? [(data as { name: string }).name] : []))[0] ?? '';
    const held = scene.hold('clone');
    const adding = await scene.accept({ kind: 'add-node', input: {} }, clusterId);
    await held.reached;
    const watcher = startWatcher(scene.store, enginesThatLost(primary), credentialsOf(), undefined, new OperationStarter(scene.client));
    await eventually('it is cancelled', 60_000, async () => ((await scene.journal(adding)).some(({ type, meta }) => type === 'OperatorAnswered' && meta.actor === 'system:watcher') ? true : undefined));
    held.release();
    await scene.ended(adding, 'OperationCancelled');
    const failover = await eventually('a failover begins', 60_000, async () => (await facts()).find(({ type, data }) => type === 'OperationAccepted' && (data as { kind: string }).kind === 'fail-over-cluster'));
    expect(failover.meta).toMatchObject({ actor: 'system:watcher', reason: expect.stringContaining(`${primary}: no server listens.`) });
    await watcher.stop();
  }, TEST_MS);
});
