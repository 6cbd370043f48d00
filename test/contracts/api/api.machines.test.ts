import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { machineStream, type UnknownMachine } from '@holdfast/domain';
import { ApiHarness, expectProblem } from './api.harness.js';

describe('machines that no fact names, over the API', () => {
  let api: ApiHarness;
  beforeAll(async () => {
    api = await ApiHarness.open();
  }, 120_000);
  afterAll(() => api?.close());

  const found = async (machineId: string): Promise<UnknownMachine> => {
    const data = { machineId, provider: 'local', clusterId: 'cl-1', name: 'pg-1', address: '127.1.0.1', createdAt: '2030-01-10T00:00:00.000Z' };
    await api.store.append(machineStream(machineId), 'no-stream', [{ id: randomUUID(), type: 'UnknownMachineFound', schemaVersion: 1, data, meta: { actor: 'system:reaper', correlationId: machineId } }]);
    return data;
  };
  const statuses = async (query = ''): Promise<unknown> => ((await api.get(`/machines${query}`)).body as unknown as { items: { id: string; status: string }[] }).items.map(({ id, status }) => `${id} ${status}`);

  it('are listed until a person keeps or releases them, and the facts say who and why', async () => {
    const { machineId, ...rest } = await found('cl-1-n2');
    await found('cl-1-n1');
    expect((await api.get('/machines')).body).toMatchObject({ items: [{ id: 'cl-1-n1' }, { id: machineId, status: 'unknown', ...rest }] });
    expectProblem(await api.post(`/machines/${machineId}/release`, { confirm: 'another' }), 422, 'not-confirmed');
    expect(await api.post(`/machines/${machineId}/release`, { confirm: machineId, reason: 'it was a trial' })).toMatchObject({ status: 200, body: { id: machineId, status: 'released' } });
    expect(await api.post('/machines/cl-1-n1/keep', {})).toMatchObject({ status: 200, body: { status: 'kept' } });
    expect(await statuses()).toEqual([]);
    expect(await statuses('?all=true')).toEqual(['cl-1-n1 kept', 'cl-1-n2 released']);
    const [, answer] = await api.store.readStream(machineStream(machineId));
    expect(answer).toMatchObject({ type: 'MachineReleased', meta: { reason: 'it was a trial' } });
  });
  it('must have been found', async () => {
    expectProblem(await api.post('/machines/cl-1-n9/keep', {}), 404, 'unknown-machine');
  });
});
