import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { grantorOf, holderOf, servingPrimaryOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { startWriter, type Writer } from '../../services/cli/src/demo/write-gap.js';
import { eventually } from '../support/api-client.js';
import { provenBackups } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { startS3 } from '../support/s3-server.js';
import { startSshHosts, type SshHosts } from '../support/ssh-cluster.js';
import { readCluster, stepStarted } from '../support/truth.js';

const LIMIT_MS = 300_000;
jest.setTimeout(LIMIT_MS);

let hosts: SshHosts;
let name = '';
let writers: Writer[] = [];

beforeAll(async () => {
  hosts = await startSshHosts({ hosts: 4 });
}, 900_000);
afterAll(async () => {
  await Promise.allSettled(writers.map((writer) => writer.stop()));
  await hosts?.stop();
});

const cluster = (): Promise<ExistingCluster> => readCluster(hosts.stack, name);
const holder = async (): Promise<ClusterNode> => holderOf(await cluster()) as ClusterNode;

/** The watcher may hold the lock for a moment, as when it renews certificates. */
const begin = (path: string, body: object = {}, method = 'POST'): Promise<string> =>
  eventually(`${path} is accepted`, 30_000, () => hosts.stack.api.accepted(method, `/clusters/${name}${path}`, body));
const run = async (...request: Parameters<typeof begin>): Promise<void> => hosts.stack.succeeded(await begin(...request), LIMIT_MS);

/** Starts clients that check the certificate, and keep the URL that they get now. */
const startWriters = async (...addresses: readonly ('readWrite' | 'pooled')[]): Promise<void> => {
  const { body } = await hosts.stack.api.get(`/clusters/${name}/credentials`);
  const table = (address: string): string => `written_${address.toLowerCase()}`;
  writers = await Promise.all(addresses.map((address) => startWriter({ url: clientUrl(body, address), table: table(address), intervalMs: 100 })));
};

const expectNothingLost = async (): Promise<void> => {
  for (const writer of writers.splice(0)) expect((await writer.stop()).missingIds).toEqual([]);
};

/** Clients write, and the nodes' machines agree with the facts: one of them has the address and runs the proxy. */
const expectSettled = async (): Promise<ExistingCluster> => {
  await Promise.all(writers.map((writer) => writer.nextAcknowledged(60_000)));
  const now = await cluster();
  const look = 'ip -o address show to "$0" | grep -q . && echo address; systemctl is-active --quiet holdfast-haproxy && echo proxy; true';
  for (const { id, address = '' } of [...now.nodes, ...(now.aside?.nodes ?? [])]) {
    const found = await hosts.containers.inside(address, 'sh', '-c', look, String(now.endpoint?.address));
    expect([id, found]).toEqual([id, id === holderOf(now)?.id ? 'address\nproxy' : '']);
  }
  expect(now.endpoint).not.toHaveProperty('formerHolderIds');
  expect(now.endpoint).not.toHaveProperty('isPending');
  expect(grantorOf(now)?.role).toBe(now.nodes.length > 1 ? 'replica' : undefined);
  return now;
};

describe('a cluster of three nodes whose endpoint has a machine', () => {
  let address = '';

  beforeAll(async () => {
    const network = `${hosts.addresses[0]?.replace(/\d+$/, '0')}/24`;
    name = await hosts.deploy({ replication: 'sync', endpoint: 'machine', allow: [network, '127.0.0.0/8'], noBackups: true });
    await run('/enable-pool');
    address = String((await cluster()).endpoint?.address);
    await startWriters('readWrite', 'pooled');
  }, 900_000);

  const awaitAddress = async (): Promise<string> => {
    const operation = await begin('/move-endpoint', { confirm: name, address });
    await stepStarted(hosts.stack, operation, 'await-address', LIMIT_MS);
    expect(grantorOf(await cluster())?.role).toBe('replica');
    await Promise.all(writers.map((writer) => writer.nextAcknowledged(60_000)));
    return operation;
  };

  it('is as before when its conversion is cancelled', async () => {
    const before = await cluster();
    const operation = await awaitAddress();
    await hosts.stack.api.post(`/operations/${operation}/cancel`);
    expect(await hosts.stack.ended(operation, LIMIT_MS)).toBe('cancelled');
    const after = await cluster();
    expect([after.endpoint, after.endpointOnNodes]).toEqual([before.endpoint, undefined]);
  });

  it('takes that address over once its host is off, although the worker is killed meanwhile', async () => {
    const operation = await awaitAddress();
    await hosts.stack.kill('worker');
    await hosts.stack.startPart('worker');
    await hosts.containers.kill(address);
    await hosts.stack.succeeded(operation, LIMIT_MS);
    expect((await expectSettled()).endpoint).toMatchObject({ address, isMoving: true });
    expect((await hosts.stack.api.request('DELETE', `/hosts/${address}-22`)).status).toBe(204);
  });

  it('moves it to the primary, and off it when that is rebooted', async () => {
    const primary = servingPrimaryOf(await cluster());
    await run('/move-endpoint', { confirm: name, to: primary.name });
    expect(holderOf(await expectSettled())?.id).toBe(primary.id);
    await run(`/nodes/${primary.name}/reboot`, { allowDowntime: true });
    const after = await expectSettled();
    expect([primary.id, servingPrimaryOf(after).id]).not.toContain(holderOf(after)?.id);
  });

  it('leaves it on a holder that is promoted', async () => {
    const { id, name: node } = await holder();
    await run(`/nodes/${node}/promote`, { confirm: node });
    expect(holderOf(await expectSettled())?.id).toBe(id);
    await run('/move-endpoint', { confirm: name });
    expect(holderOf(await expectSettled())?.role).toBe('replica');
  });

  it('moves it off a node that is drained or removed', async () => {
    const drained = await holder();
    await run(`/nodes/${drained.name}/drain`, { graceMs: 0 });
    const removed = holderOf(await expectSettled()) as ClusterNode;
    expect(removed.id).not.toBe(drained.id);
    await run(`/nodes/${drained.name}/undrain`);
    await run(`/nodes/${removed.name}`, { confirm: removed.name }, 'DELETE');
    expect(holderOf(await expectSettled())?.id).toBe(drained.id);
  });

  it('is stopped and started with it, and has lost no write', async () => {
    await run('/stop', { confirm: name });
    expect((await cluster()).endpoint).not.toHaveProperty('leasedNodeId');
    await run('/start');
    await expectSettled();
    await expectNothingLost();
  });

  it('gets another address although the worker is killed in the move, and is deleted with it', async () => {
    const other = hosts.containers.spareAddress();
    const operation = await begin('/move-endpoint', { confirm: name, address: other });
    await stepStarted(hosts.stack, operation, 'move-endpoint', LIMIT_MS);
    await eventually('the move is recorded', LIMIT_MS, async () => ((await cluster()).endpoint?.address === other ? true : undefined));
    await hosts.stack.kill('worker');
    await hosts.stack.startPart('worker');
    await hosts.stack.succeeded(operation, LIMIT_MS);
    await startWriters('readWrite', 'pooled');
    expect((await expectSettled()).endpoint?.address).toBe(other);
    await expectNothingLost();
    const host = String((await holder()).address);
    expect(await hosts.containers.inside(host, 'ip', '-o', 'address', 'show', 'to', address)).toBe('');
    await run('', { confirm: name, noBackup: true }, 'DELETE');
    expect(await hosts.containers.inside(host, 'ip', '-o', 'address', 'show', 'to', other)).toBe('');
  });
});

describe('a single node whose endpoint has a machine', () => {
  it('is converted, and frees that host', async () => {
    name = await hosts.deploy({ name: 'solo', mode: 'single', nodes: 1, endpoint: 'machine', noBackups: true });
    const host = String((await cluster()).endpoint?.address);
    await run('/move-endpoint', { confirm: name, address: hosts.containers.spareAddress() });
    await startWriters('readWrite');
    await expectSettled();
    await expectNothingLost();
    expect((await hosts.stack.api.get('/hosts')).body['items']).toContainEqual(expect.objectContaining({ address: host, status: 'free' }));
  });

  it('takes the address along in a restore in place, and back', async () => {
    const first = await holder();
    const s3 = await startS3(undefined, { address: String(first.address), pid: await hosts.containers.initOf(String(first.address)) });
    try {
      await hosts.stack.api.request('PUT', `/clusters/${name}/backup-repository`, { ...s3.location, login: s3.login });
      const { items } = await provenBackups(hosts.stack, name, 1);
      await startWriters('readWrite');
      await run('/restore-in-place', { confirm: name, backup: items[0]?.id });
      expect(holderOf(await expectSettled())?.id).not.toBe(first.id);
      await run('/restore-in-place/revert', { confirm: name });
      expect(holderOf(await expectSettled())?.id).toBe(first.id);
    } finally {
      await s3.stop();
    }
  });
});
