// What the API and the command line say about an endpoint that is a role of nodes, and which addresses and names a plan refuses.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createApi } from '@holdfast/api';
import type { AddressProblem } from '@holdfast/domain';
import { readConfiguration } from '@holdfast/infra/configuration';
import { NodeReadings } from '@holdfast/infra/read-models';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { ApiHarness, type Reply } from '../api/api.harness.js';
import { StubApi, type Ended } from '../clients/cli.stub-api.js';
import { ClusterOnNodes } from './endpoint-on-nodes.scene.js';

const VERSIONS: Readonly<Record<string, string[]>> = { postgresql: ['18'], mariadb: ['10.11'], valkey: ['9'] };
const OUTSIDE: AddressProblem = { code: 'address-outside-network', detail: 'Host a cannot take the address 192.0.2.1.' };

let api: ApiHarness;
/** Only runs the commands; they are sent to the real API. */
const cli = new StubApi();
const folder = mkdtempSync(join(tmpdir(), 'endpoint-'));

beforeAll(async () => {
  const versions = async (software: string): Promise<string[]> => VERSIONS[software] ?? [];
  const check = async (address: string): Promise<AddressProblem | undefined> => {
    if (address === '192.0.2.2') throw new Error('No answer.');
    return address === '192.0.2.1' ? OUTSIDE : undefined;
  };
  const hostAddresses = { isOfHost: async (address: string) => address === '10.0.0.1', check };
  api = await ApiHarness.open({ versionSources: { local: versions, docker: versions }, dnsSuffixes: ['db.test'], hostAddresses });
  await Promise.all([api.app.listen(0, '127.0.0.1'), cli.open()]);
  writeFileSync(join(folder, 'token'), api.token);
}, 60_000);

afterAll(async () => {
  await Promise.all([api.close(), cli.close()]);
  rmSync(folder, { recursive: true });
});

const holdfast = async (line: string, terminal = false): Promise<Ended> =>
  cli.holdfast(line.split(' '), { terminal, env: { HOLDFAST_API_URL: await api.app.getUrl(), HOLDFAST_TOKEN_FILE: join(folder, 'token') } });
const LOGIN = 'app:p%40ss%2Fword';
const allAt = (port: number): string => [2, 1, 3].map((ordinal) => `127.77.0.${ordinal}:${port}`).join();

describe('a cluster whose endpoint is on nodes', () => {
  it('shows the holder of an address that moves, the grantor, and a former holder until it is closed', async () => {
    const cluster = await ClusterOnNodes.deploy(api, 'moving', { address: '10.0.0.100' });
    const [, former, holder] = cluster.nodes;
    await cluster.moveTo(3);
    const roles = { place: 'nodes', host: '10.0.0.100', moving: true, holder: holder?.name, grantor: holder?.name, formerHolders: [former?.name] };
    expect((await api.get('/clusters/moving')).body.endpoint).toMatchObject(roles);
    expect((await holdfast('clusters show moving')).out).toContain(
      `Endpoint      ${holder?.name} holds the floating address 10.0.0.100\n` +
        `Leases        granted by ${holder?.name}\nNot closed    the former endpoint on ${former?.name};`,
    );
    await cluster.append({ type: 'EndpointReleased', data: { clusterId: cluster.id, machineId: String(former?.id) } });
    expect((await api.get('/clusters/moving')).body.endpoint.formerHolders).toBeUndefined();
    expect(await holdfast('clusters connect moving')).toEqual({ code: 0, out: `postgresql://${LOGIN}@10.0.0.100:5432/app\n`, err: '' });
    expect((await holdfast('clusters connect moving --driver jdbc')).out).toBe('jdbc:postgresql://10.0.0.100:5432/app?connectTimeout=2\n');
  });

  it('offers the DNS name beside a floating address, and each node', async () => {
    const { nodes } = await ClusterOnNodes.deploy(api, 'both', { address: '10.0.0.101', dnsName: 'both.db.test' });
    const urlAt = async (address: string): Promise<string> => (await holdfast(`clusters connect both --no-password --database sales --address ${address}`)).out;
    expect(await urlAt('dns-read-only')).toBe('postgresql://app@both.db.test:5433/sales\n');
    expect(await urlAt(String(nodes[0]?.name))).toMatch(/^postgresql:\/\/app@127.77.0.1:\d+\/sales\n/);
    expect((await holdfast('clusters connect both --address pooled')).err).toContain('Choose one of read-write, read-only, dns-read-write, dns-read-only, ');
  });

  it('gives clients and capture tools its DNS name', async () => {
    const cluster = await ClusterOnNodes.deploy(api, 'named', { dnsName: 'named.db.test' });
    await cluster.append({ type: 'ChangeCaptureEnabled', data: { clusterId: cluster.id, reference: 'capture', publications: [], slots: [] } });
    const { readWrite } = (await api.get('/clusters/named/credentials')).body;
    expect(readWrite).toEqual({ host: 'named.db.test', port: 15432, url: `postgresql://${LOGIN}@named.db.test:15432/app` });
    expect((await api.get('/clusters/named/cdc')).body.address).toEqual({ host: 'named.db.test', port: 15432 });
    expect((await holdfast('clusters show named')).out).toMatch(/Read-write +named.db.test:15432 [^]*DNS name +named.db.test → 127.77.0.2\n/);
  });

  it('otherwise gives them all nodes, while the URL names the holder', async () => {
    const cluster = await ClusterOnNodes.deploy(api, 'listed', {});
    await cluster.append({ type: 'PoolOpened', data: { clusterId: cluster.id, port: 6432 } });
    const { readWrite } = (await api.get('/clusters/listed/credentials')).body;
    expect(readWrite).toMatchObject({ host: '127.77.0.2', url: `postgresql://${LOGIN}@127.77.0.2:15432/app`, hosts: allAt(15432).split(',') });
    expect(await holdfast('clusters connect listed')).toEqual({ code: 0, out: `${readWrite.url}\n`, err: expect.stringContaining('--driver libpq|jdbc') });
    expect((await holdfast('clusters connect listed --driver libpq --read-only')).out).toBe(`postgresql://${LOGIN}@${allAt(15433)}/app?connect_timeout=2\n`);
    expect((await holdfast('credentials show listed --driver jdbc --pooled')).out).toBe(`jdbc:postgresql://${allAt(6432)}/app?connectTimeout=2\n`);
    expect((await holdfast('clusters connect listed --driver odbc')).err).toContain('Choose one of libpq, jdbc, url, shell, env, django, not "odbc".');
    expect((await holdfast('clusters connect listed', true)).out).toMatch(/all nodes +127.77.0.2:15432, 127.77.0.1:15432, 127.77.0.3:15432/);
  });

  it('has lists for the connectors of MariaDB, and says that clients of Valkey take none', async () => {
    await Promise.all([ClusterOnNodes.deploy(api, 'maria', {}, 'mariadb'), ClusterOnNodes.deploy(api, 'keys', {}, 'valkey')]);
    expect((await holdfast('clusters connect maria --driver mariadb-j')).out).toBe(`jdbc:mariadb:sequential://${allAt(15432)}/app?connectTimeout=2000\n`);
    expect((await holdfast('clusters connect maria --driver connector-j')).out).toContain('failOverReadOnly=false');
    expect((await holdfast('clusters connect maria --driver mariadb-c')).out).toBe(`${allAt(15432)}\n`);
    expect((await holdfast('clusters connect keys')).err).toContain('Most clients of valkey take only one address');
  });

  it('tells a silent machine from a server that is down, by the readings that a watcher has stored', async () => {
    const { id, nodes } = await ClusterOnNodes.deploy(api, 'silent', {});
    const readings = new NodeReadings(api.store.pool);
    const seen = { condition: 'unreachable', announced: 'unreachable', evidence: 'No answer.', since: '2027-01-01T00:00:00.000Z' } as const;
    const kept = nodes.map((node, at) => ({ ...seen, nodeId: node.id, ...(at > 0 && { isSilent: at === 1 }) }));
    await api.store.pool.query(`insert into node_health.leases values ($1, 'test', 'infinity')`, [id]);
    await readings.save('test', id, kept);
    expect((await readings.of([id])).get(id)?.nodes).toEqual(expect.arrayContaining(kept));
  });
});

describe('a plan', () => {
  const body = { name: 'next', engine: 'postgresql', nodes: 3, provider: 'docker' };
  const deploy = (choice: object): Promise<Reply> => api.post('/clusters', { ...body, ...choice });
  let taken: ClusterOnNodes;

  beforeAll(async () => {
    taken = await ClusterOnNodes.deploy(api, 'taken', { address: '10.0.0.200', dnsName: 'taken.db.test' });
    await taken.append({ type: 'ClusterStopped', data: { clusterId: taken.id } });
  });

  it.each([
    [{ dnsName: 'shop.other.test' }, 'dns-name-not-allowed', 'does not end in .db.test'],
    [{ dnsName: 'db.test' }, 'dns-name-not-allowed', 'does not end in .db.test'],
    [{ dnsName: 'shopdb.test' }, 'dns-name-not-allowed', 'does not end in .db.test'],
    [{ dnsName: 'Taken.DB.test.' }, 'dns-name-in-use', 'belongs to cluster taken'],
    [{ address: '10.0.0.200' }, 'address-in-use', 'belongs to cluster taken'],
    [{ address: '127.77.0.3' }, 'address-in-use', 'belongs to cluster'],
    [{ address: '10.0.0.1' }, 'address-in-use', 'a registered host'],
    [{ address: '192.0.2.1' }, OUTSIDE.code, OUTSIDE.detail],
  ])('refuses %j, and records nothing', async (choice, code, detail) => {
    const before = await api.factCount();
    const errors = [{ field: Object.keys(choice)[0], code }];
    expect(await deploy(choice)).toMatchObject({ status: 422, body: { code, detail: expect.stringContaining(detail), errors } });
    expect(await api.factCount()).toBe(before);
  });

  it('is accepted for only one of the clusters that ask for a name at once', async () => {
    // The hosts are asked after the name is checked, so all three find it free.
    const [all, check] = [Promise.withResolvers<undefined>(), jest.spyOn(api.dependencies.hostAddresses!, 'check')];
    check.mockImplementation(async () => (check.mock.calls.length < 3 ? all.promise : void all.resolve(undefined)));
    const replies = await Promise.all([1, 2, 3].map((n) => deploy({ name: `race-${n}`, address: `10.0.0.21${n}`, dnsName: 'race.db.test' })));
    check.mockRestore();
    expect(replies.map((reply) => reply.body.code ?? 'accepted').sort()).toEqual(['accepted', 'dns-name-in-use', 'dns-name-in-use']);
  });

  it('gets no name that an accepted move has yet to record, until that has ended without it', async () => {
    const { id } = (await deploy({ name: 'mover' })).body.operation.cluster;
    await api.facts.deployed(id);
    expect(await api.post('/clusters/mover/move-endpoint', { dnsName: 'moved.db.test', confirm: 'mover' })).toMatchObject({ status: 202 });
    expect((await deploy({ name: 'late', dnsName: 'moved.db.test' })).body.code).toBe('dns-name-in-use');
    await api.facts.succeeded(id);
    expect((await deploy({ name: 'late', dnsName: 'moved.db.test' })).status).toBe(202);
  });

  it('is not made while no host answers', async () => {
    expect(await deploy({ address: '192.0.2.2' })).toMatchObject({ status: 503, body: { code: 'provider-unavailable' } });
  });

  it('does not name a cluster of another project', async () => {
    await api.post('/projects', { name: 'other' });
    const { detail } = (await api.post('/clusters', { ...body, dnsName: 'taken.db.test' }, { 'holdfast-project': 'other' })).body;
    expect(detail).toContain('belongs to a cluster of another project');
  });

  it('refuses any name without a hook', async () => {
    const app = await createApi({ ...api.dependencies, dnsSuffixes: undefined });
    const headers = { authorization: `Bearer ${api.token}` };
    const answer = await app.inject({ method: 'POST', url: '/v1/clusters', headers, payload: { ...body, dnsName: 'shop.db.test' } });
    await app.close();
    expect(answer.json()).toMatchObject({ status: 422, code: 'no-dns-hook' });
  });

  it('takes an address only from the networks that the installation allows, and asks no host about others', async () => {
    const { addressNetworks } = readConfiguration({ HOLDFAST_HOME: folder, HOLDFAST_ADDRESS_NETWORKS: '10.0.0.96/28, 10.0.0.7' }, folder);
    const app = await createApi({ ...api.dependencies, addressNetworks });
    const plan = async (address: string): Promise<unknown> => {
      const payload = { operation: 'deploy-cluster', input: { ...body, address } };
      return (await app.inject({ method: 'POST', url: '/v1/plans', headers: { authorization: `Bearer ${api.token}` }, payload })).json().code;
    };
    const codes = await Promise.all(['10.0.0.111', '10.0.0.7', '10.0.0.112', '192.0.2.2'].map(plan)).finally(() => app.close());
    expect(codes).toEqual([undefined, undefined, 'address-not-allowed', 'address-not-allowed']);
  });

  it('takes the address and the name of a deleted cluster, and repeats its answer to the same request', async () => {
    await taken.append({ type: 'ClusterDeleted', data: { clusterId: taken.id } });
    const send = (): Promise<Reply> => api.post('/clusters', { ...body, address: '10.0.0.200', dnsName: 'taken.db.test' }, { 'idempotency-key': 'once' });
    expect([(await send()).status, (await send()).status]).toEqual([202, 202]);
  });
});

it('a DNS hook needs an absolute path, and the domains that it may change', () => {
  const read = (env: object): unknown => readConfiguration({ HOLDFAST_HOME: folder, ...env }, folder).dns;
  expect(read({})).toBeUndefined();
  expect(read({ HOLDFAST_DNS_HOOK: '/hook', HOLDFAST_DNS_SUFFIXES: '.DB.test., b.test' })).toEqual({ hook: '/hook', suffixes: ['db.test', 'b.test'] });
  expect(() => read({ HOLDFAST_DNS_HOOK: 'hook', HOLDFAST_DNS_SUFFIXES: 'db.test' })).toThrow('use the absolute path');
  for (const suffixes of ['', '.', '*.db.test'])
    expect(() => read({ HOLDFAST_DNS_HOOK: '/hook', HOLDFAST_DNS_SUFFIXES: suffixes })).toThrow('list the domains');
});
