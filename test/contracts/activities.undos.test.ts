import { generateKeyPairSync } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { primaryOf } from '@holdfast/domain';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { AnswerSigner } from '@holdfast/infra/temporal';
import { startEventStoreServer, type EventStoreServer } from '../support/event-store-server.js';
import { FIRST, Scene, SECOND, THIRD } from './activities.harness.js';
import { clusterOf, run } from './activities.stages.js';

const { privateKey, publicKey } = generateKeyPairSync('ed25519');
const TEST_MS = 90_000;

let server: EventStoreServer;
let store: PostgresEventStore;
beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await store.migrate();
}, 120_000);
afterAll(async () => {
  await store.close();
  await server.stop();
});

/** A synchronous cluster of three whose lock is held by an operation of this kind. */
const during = async (kind: string): Promise<Scene> => {
  const scene = new Scene(store, { signer: new AnswerSigner(privateKey), publicKey });
  await scene.serving('sync');
  await scene.run((all, context, id) => all.applySyncPolicy(context, [id(1), id(2), id(3)]));
  await scene.nextOperation(kind);
  return scene;
};

/** Makes the next call that begins with `prefix` fail, after `meanwhile`. */
const failOnce = ({ world }: Scene, prefix: string, meanwhile?: () => void): void => {
  world.gate = async (call) => {
    if (!call.startsWith(prefix)) return;
    world.gate = undefined;
    meanwhile?.();
    throw new Error(`${call} fails.`);
  };
};

describe('an undone add-node', () => {
  it('keeps a new replica that fell silent with its primary, and a failover waits for it', async () => {
    const scene = await during('add-node');
    const { world } = scene;
    failOnce(scene, 'catch up', () => {
      world.machines.delete(scene.id(1));
      world.lost.set(scene.id(4), 'machine');
    });
    expect(await run(scene, 'add-node', {})).toBe('undone');
    await scene.nextOperation('fail-over-cluster');
    expect(await run(scene, 'fail-over-cluster', {})).toBe('undone');
    expect(await scene.facts()).toContainEqual(expect.objectContaining({ type: 'FailoverRefused', data: expect.objectContaining({ code: 'data-at-risk' }) }));
    world.lost.clear();
    world.server(String((await clusterOf(scene)).nodes[3]?.name)).isAhead = true;
    await scene.nextOperation('fail-over-cluster');
    await run(scene, 'fail-over-cluster', {});
    expect(primaryOf(await clusterOf(scene))?.id).toBe(scene.id(4));
  }, TEST_MS);

  it('destroys a silent new replica once another one has its commits', async () => {
    const scene = await during('add-node');
    failOnce(scene, 'catch up', () => scene.world.lost.set(scene.id(4), 'server'));
    expect(await run(scene, 'add-node', {})).toBe('undone');
    expect(scene.world.calls.slice(-3)).toEqual([`catch up ${SECOND.name}`, expect.stringMatching(/^release /), `destroy ${scene.id(4)}`]);
    expect((await clusterOf(scene)).nodes).toHaveLength(3);
  }, TEST_MS);

  it.each(['are dead', 'never catch up'])('ends, and lets the new replica confirm commits, when the others %s', async (how) => {
    const scene = await during('add-node');
    const { world } = scene;
    failOnce(scene, `sync ${FIRST.name}`, () => {
      if (how === 'are dead') for (const { name } of [SECOND, THIRD]) world.server(name).state = 'stopped';
      else world.gate = async (call, signal) => (call.startsWith('catch up') ? delay(TEST_MS, undefined, { signal }) : undefined);
    });
    expect(await run(scene, 'add-node', {})).toBe('undone');
    const { nodes } = await clusterOf(scene);
    expect(nodes[3]).toMatchObject({ status: 'fenced', returning: true });
    expect(world.server(FIRST.name).sync).toBe(`1 of ${nodes.map(({ name }) => name).sort().join()}`);
    expect(world.calls.findLast((call) => call.startsWith('confirming'))).toBe(`confirming ${nodes[3]?.name} true`);
  }, TEST_MS);
});

describe('an undone remove-node', () => {
  it('does not start a fenced node, which may be a former primary', async () => {
    const scene = await during('remove-node');
    await scene.write([{ type: 'NodeFenced', data: { clusterId: scene.clusterId, nodeId: scene.id(3) } }]);
    failOnce(scene, `stop ${THIRD.name}`);
    expect(await run(scene, 'remove-node', { nodeId: scene.id(3) })).toBe('undone');
    expect(scene.world.gate).toBeUndefined();
    expect(scene.world.calls).not.toContain(`start ${THIRD.name}`);
  }, TEST_MS);

  it('that could not reach its replica leaves it to a repair, which lets it confirm again', async () => {
    const scene = await during('remove-node');
    await scene.run((all, context, id) => all.handOverCommits(context, id(3), id(1)));
    await scene.nextOperation('repair-cluster');
    await run(scene, 'repair-cluster', {});
    expect(scene.world.calls.filter((call) => call.startsWith(`confirming ${THIRD.name}`))).toEqual([false, true].map((confirms) => `confirming ${THIRD.name} ${confirms}`));
  }, TEST_MS);
});
