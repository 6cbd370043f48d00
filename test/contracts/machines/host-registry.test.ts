import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { hostStream, MARKER_PATH } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { WRITE_MARKER } from '../../../infra/src/providers/ssh/host-marker.js';
import { startRegistry, type TestRegistry } from '../../support/host-registry.js';
import { startSshd, type Sshd } from '../../support/sshd.js';

const OTHER_HOSTS = 60;
const META = { actor: 'test', correlationId: 'test' };

describe('finding the host of a machine among many', () => {
  let registry: TestRegistry;
  let sshd: Sshd;
  let provider: SshProvider;
  let hostId: string;
  const assignment = (machineId: string) => ({ machineId, clusterId: 'c-1', name: machineId, ports: [], assignedAt: '2026-01-01T00:00:00Z' });
  const append = (id: string, events: readonly { type: string; data: object }[]): Promise<unknown> =>
    registry.store.append(
      hostStream(id),
      'any',
      events.map(({ type, data }) => ({ id: randomUUID(), type, schemaVersion: 1, data: { hostId: id, ...data }, meta: META })),
    );

  /** The queries of the event store during the work, and the rows that they returned. */
  const costOf = async (work: () => Promise<unknown>): Promise<{ queries: number; rows: number }> => {
    const spy = jest.spyOn(registry.store.pool, 'query');
    await work();
    const answers = (await Promise.all(spy.mock.results.map(({ value }) => value))) as { rows: unknown[] }[];
    spy.mockRestore();
    return { queries: answers.length, rows: answers.reduce((sum, { rows }) => sum + rows.length, 0) };
  };

  beforeAll(async () => {
    [registry, sshd] = await Promise.all([startRegistry(), startSshd()]);
    const host = await registry.add(sshd.address, sshd.port, 'root', sshd.privateKey);
    hostId = host.id;
    const hosts = new SshHosts(registry.registry);
    const check = await hosts.check(host);
    await append(hostId, Array<{ type: string; data: object }>(600).fill({ type: 'HostChecked', data: check }));
    await registry.registry.assign(hostId, assignment('n1'));
    const marker = JSON.stringify({ ...assignment('n1'), createdAt: '2026-01-01T00:00:00Z', owner: await registry.registry.owner() });
    const argv = ['sh', '-c', `mkdir -p /var/lib/holdfast && echo "$1" > ${MARKER_PATH}`, 'sh', marker] as const;
    await hosts.to(host).exec({ argv, stdin: (async function* () {})(), onOutput: () => undefined, signal: new AbortController().signal });
    await hosts.close();
    // They serve machines, so nothing connects to them.
    for (let at = 0; at < OTHER_HOSTS; at += 1) {
      await append(`other-${at}`, [
        { type: 'HostRegistered', data: { address: sshd.address, port: sshd.port, user: 'root', keyReference: host.keyReference } },
        { type: 'HostAssigned', data: assignment(`other-${at}`) },
      ]);
    }
    provider = new SshProvider({ recipes: PACKAGE_RECIPES, registry: registry.registry });
  }, 120_000);
  afterAll(async () => {
    await provider.close();
    await sshd.stop();
    await registry.stop();
  });

  it('shares one reading of all hosts among concurrent first calls', async () => {
    const { queries } = await costOf(() => Promise.all(Array.from({ length: 20 }, () => provider.get('n1'))));
    expect(queries).toBeLessThan(OTHER_HOSTS * 6);
  });

  it('then reads only the newest events of that host', async () => {
    const { queries, rows } = await costOf(() => provider.get('n1'));
    expect(queries).toBeLessThan(4);
    expect(rows).toBeLessThan(4);
  });

  it('asks only that host whether the machine exists', async () => {
    expect(await provider.list({ machineId: 'n1' })).toMatchObject([{ machineId: 'n1', state: 'present' }]);
  });

  it('keeps its marker when a new one does not arrive', async () => {
    const hosts = new SshHosts(registry.registry);
    const host = (await registry.registry.list()).find(({ id }) => id === hostId)!;
    const command = { stdin: (async function* () {})(), onOutput: () => undefined, signal: new AbortController().signal };
    const exitCode = await hosts.to(host).exec({ ...command, argv: ['sh', '-c', WRITE_MARKER, 'sh', 'replace'] });
    await hosts.close();
    expect(exitCode).toBe(1);
    expect(await provider.list({ machineId: 'n1' })).toMatchObject([{ machineId: 'n1', state: 'present' }]);
  });

  it('notices at once that another process has given the host to another machine', async () => {
    await registry.stranger.free(hostId, 'n1');
    await registry.stranger.assign(hostId, assignment('n2'));
    await expect(provider.get('n1')).rejects.toThrow('n1 does not exist');
  });
});
