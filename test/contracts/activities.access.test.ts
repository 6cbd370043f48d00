import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { AnswerSigner } from '@holdfast/infra/temporal';
import { startEventStoreServer, type EventStoreServer } from '../support/event-store-server.js';
import { Scene, THIRD } from './activities.harness.js';
import { serving, withKeptData, type Call } from './activities.stages.js';

const { privateKey } = generateKeyPairSync('ed25519');
const keys = { signer: new AnswerSigner(privateKey), publicKey: createPublicKey(privateKey) };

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

describe('who may connect', () => {
  const listed = ['203.0.113.0/24'];
  /** Addresses of the cluster's machines, as the facts say, and from where they connect. */
  const own = [1, 2, 3, 9].map((at) => `127.1.0.${at}`).concat([1, 2, 3, 4].map((at) => `127.2.0.${at}`));
  const asked: Call = (a, c) => a.enforceAllowlist(c, listed);

  it('is known on every machine, beside the machines themselves, and at the endpoint alone without them', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    await scene.run(asked);
    expect(scene.world.clients).toEqual(listed);
    expect(scene.world.firewalls.get(`${scene.clusterId}-endpoint`)).toEqual(listed);
    for (const ordinal of [1, 2, 3]) expect([...(scene.world.firewalls.get(scene.id(ordinal)) ?? [])].sort()).toEqual([...listed, ...own].sort());
    // As recorded: everybody.
    await scene.run((a, c) => a.enforceAllowlist(c));
    expect([scene.world.clients, scene.world.firewalls.size]).toEqual([[], 0]);
  });
  it('holds for the port of an inspection, which does not start on a node that missed the rules', async () => {
    const scene = new Scene(store, keys);
    await withKeptData(scene);
    await scene.run(asked);
    expect([1, 2].map((at) => scene.world.guardedPorts.get(scene.id(at)))).toEqual([[5432], [5432, 5452]]);
    await scene.write([{ type: 'AllowlistEnforced', data: { clusterId: scene.clusterId, missing: [scene.id(2)] } }]);
    expect(await scene.failureOf((a, c, id) => a.startInspection(c, id(2)))).toMatchObject({ type: 'cannot-inspect', nonRetryable: true });
  });
  it('is told to a node that was away once it is back', async () => {
    const scene = new Scene(store, keys);
    await serving(scene);
    const machine = scene.world.machines.get(scene.id(3));
    scene.world.machines.delete(scene.id(3));
    expect(await scene.run(asked)).toEqual({ notice: expect.stringContaining(`${THIRD.name} did not answer`) });
    expect((await scene.facts()).at(-1)).toMatchObject({ type: 'AllowlistEnforced', data: { missing: [scene.id(3)] } });
    scene.world.machines.set(scene.id(3), machine as NonNullable<typeof machine>);
    expect(await scene.run(asked)).toEqual({});
    expect((await scene.facts()).at(-1)).toMatchObject({ type: 'AllowlistEnforced', data: { missing: [] } });
  });
  it('is not changed where the endpoint, or no node, answers', async () => {
    for (const gone of [(id: string) => id.endsWith('endpoint'), (id: string) => !id.endsWith('endpoint')]) {
      const scene = new Scene(store, keys);
      await serving(scene);
      for (const id of [...scene.world.machines.keys()].filter(gone)) scene.world.machines.delete(id);
      expect(await scene.failureOf(asked)).toMatchObject({ type: 'machine-unreachable', nonRetryable: false });
      expect([scene.world.clients, scene.world.firewalls.size]).toEqual([[], 0]);
    }
  });
});
