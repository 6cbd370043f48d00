import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { clusterStream, foldMachine, MachineExists, machineStream, type ClusterEvent, type MachineEvent, type MachineRequest } from '@holdfast/domain';
import { createPool, PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { MachineReaper } from '../../../services/worker/src/main/operations/dispatching.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';
import { localHarness, type LocalHarness } from './machine.local-harness.js';
import { request, talker } from './machine.harness.js';

const HOUR_MS = 3_600_000;
const CLUSTER = 'c-shop-1';

/** Facts and machines are real; only the operations between them are left out. */
describe('the reaper, after the event store was restored from a backup', () => {
  let server: EventStoreServer;
  let harness: LocalHarness;
  beforeAll(async () => {
    [server, harness] = await Promise.all([startEventStoreServer(), localHarness()]);
  }, 120_000);
  afterAll(async () => {
    await harness?.destroy();
    await server?.stop();
  }, 120_000);

  const withStore = async <T>(database: string, work: (store: PostgresEventStore) => Promise<T>): Promise<T> => {
    const url = new URL(server.url);
    url.pathname = database;
    const store = PostgresEventStore.connect(url.href);
    try {
      await store.migrate();
      return await work(store);
    } finally {
      await store.close();
    }
  };
  const record = async (store: PostgresEventStore, stream: string, event: ClusterEvent | MachineEvent, operationId: string): Promise<void> => {
    await store.append(stream, 'any', [{ id: randomUUID(), ...event, schemaVersion: 1, meta: { actor: 'test', correlationId: operationId } }]);
  };
  const backUp = async (): Promise<void> => {
    const url = new URL(server.url);
    url.pathname = 'postgres';
    const pool = createPool(url.href);
    await pool.query('CREATE DATABASE backup TEMPLATE holdfast');
    await pool.end();
  };
  /** Reserves the node and makes its machine with a running server, as add-node does. */
  const addNode = async (store: PostgresEventStore, ordinal: number, operationId: string): Promise<MachineRequest> => {
    const nodeId = `${CLUSTER}-n${ordinal}`;
    await record(store, clusterStream(CLUSTER), { type: 'NodeReserved', data: { clusterId: CLUSTER, nodeId, name: nodeId, ordinal, role: 'replica', plan: 'SMALL-1C-1G' } }, operationId);
    const wish = { ...request([], nodeId), clusterId: CLUSTER, operationId };
    await (await harness.provider.create(wish)).ensureService(talker('server'));
    return wish;
  };
  const requested: ClusterEvent = {
    type: 'ClusterRequested',
    data: { clusterId: CLUSTER, name: 'shop', generation: 1, engine: 'postgresql', version: '18', mode: 'primary-replica', replication: 'async', provider: 'local', region: 'local', plan: 'SMALL-1C-1G', supportLevel: 1 },
  };

  it('never touches a live database that was made since, until a person releases it', async () => {
    await withStore('holdfast', async (store) => {
      await record(store, clusterStream(CLUSTER), requested, 'deploy');
      await addNode(store, 1, 'deploy');
    });
    await backUp();
    const { machineId } = await withStore('holdfast', (store) => addNode(store, 2, 'add'));

    await withStore('backup', async (restored) => {
      const look = (hoursLater: number): ReturnType<MachineReaper['reap']> =>
        new MachineReaper(restored, [], { now: () => new Date(Date.now() + hoursLater * HOUR_MS) }, { info: () => undefined, warn: () => undefined }).reap(harness.provider);
      const statusOf = async (id: string): Promise<string> => (await (await harness.provider.get(id)).serviceStatus('server')).state;
      for (const hours of [0, 1, 100, 1_000]) expect(await look(hours)).toMatchObject({ quarantined: [], removed: [], unknown: [{ machineId }], failed: [] });
      expect([await statusOf(`${CLUSTER}-n1`), await statusOf(machineId)]).toEqual(['running', 'running']);
      const found = (await restored.readStream(machineStream(machineId))) as unknown as MachineEvent[];
      expect(found).toHaveLength(1);
      expect(foldMachine(found)).toMatchObject({ status: 'unknown', clusterId: CLUSTER, provider: 'local' });

      // The next node gets the same id, and its operation fails instead of taking the machine over; its undo leaves it, too.
      await expect(addNode(restored, 2, 'add-again')).rejects.toBeInstanceOf(MachineExists);
      await harness.provider.destroy(machineId, { orderedBy: 'add-again' });
      await record(restored, clusterStream(CLUSTER), { type: 'NodeReleased', data: { clusterId: CLUSTER, nodeId: machineId } }, 'add-again');
      expect(await look(100)).toMatchObject({ quarantined: [], unknown: [{ machineId }] });
      expect(await statusOf(machineId)).toBe('running');

      await record(restored, machineStream(machineId), { type: 'MachineKept', data: { machineId } }, 'a person');
      expect(await look(1_000)).toMatchObject({ quarantined: [], removed: [], unknown: [] });
      expect(await statusOf(machineId)).toBe('running');

      await record(restored, machineStream(machineId), { type: 'MachineReleased', data: { machineId } }, 'a person');
      expect(await look(1)).toMatchObject({ quarantined: [{ machineId }], unknown: [] });
      expect(await look(100)).toMatchObject({ removed: [{ machineId }] });
      expect(await statusOf(`${CLUSTER}-n1`)).toBe('running');
    });
  }, 120_000);
});
