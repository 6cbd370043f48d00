// A pooled address with a certificate from Pebble, on three servers over SSH. Each test goes on with the cluster of the one before.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { holderOf, type ClusterNode } from '@holdfast/domain';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { Client } from 'pg';
import { prepareAcmeServer, type AcmeServer } from '../support/acme-server.js';
import { eventually, type Json } from '../support/api-client.js';
import { ZONE } from '../support/dns-server.js';
import { holdsSoon } from '../support/holds-soon.js';
import { startSshHosts, type SshHosts } from '../support/ssh-cluster.js';
import { readCluster } from '../support/truth.js';

const LIMIT_MS = 120_000;
jest.setTimeout(600_000);

let acme: AcmeServer;
let hosts: SshHosts;
let root: string;

beforeAll(async () => {
  acme = await prepareAcmeServer();
  hosts = await startSshHosts({ hosts: 3, env: acme.env });
  await hosts.deploy({ dnsName: `shop.${ZONE}`, noBackups: true });
  await succeeds('enable-pool');
}, 900_000);

afterAll(() => Promise.all([hosts?.stop(), acme?.stop()]));

const run = async (verb: string, input: object = {}): Promise<Json> => {
  const id = await eventually(`${verb} is accepted`, LIMIT_MS, () => hosts.stack.api.accepted('POST', `/clusters/shop/${verb}`, input));
  return eventually(`${verb} ends`, LIMIT_MS, async () => {
    const { body } = await hosts.stack.api.get(`/operations/${id}`);
    return body['endedAt'] === undefined ? undefined : body;
  });
};
const succeeds = async (verb: string, input?: object): Promise<void> => {
  const { state, problem } = await run(verb, input);
  expect({ state, problem }).toEqual({ state: 'succeeded' });
};
const credentials = async (): Promise<Json> => (await hosts.stack.api.get('/clusters/shop/credentials')).body;

/** Looks the name up, and verifies it with this CA alone. */
const connect = async (ca: string, to = 'pooled'): Promise<Client> => {
  const { user, password, database, [to]: address } = await credentials();
  const [host] = await acme.dns.addressesOf(address.host);
  if (host === undefined) throw new Error(`${address.host} does not resolve.`);
  const ssl = { ca, servername: address.host };
  const client = new Client({ host, port: address.port, user, password, database, ssl, connectionTimeoutMillis: 3_000, query_timeout: 10_000 });
  await client.on('error', () => undefined).connect();
  return client;
};

/** Writes, and returns the serial number of the certificate that it was shown. */
const write = async (ca: string, to?: string): Promise<string> => {
  const client = await connect(ca, to);
  const { serialNumber } = (client.connection.stream as TLSSocket).getPeerCertificate();
  await client.query('create table if not exists written (id int); insert into written values (1)').finally(() => client.end());
  return serialNumber;
};

it('changes nothing while the CA is away', async () => {
  expect(await run('enable-acme')).toMatchObject({ state: 'failed', problem: { code: 'acme-unreachable' } });
  await write((await credentials()).authority);
});

it('is shown only at the pooled address, renewed in time without a closed connection, and raises an alert when that fails', async () => {
  root = await acme.start({ validitySeconds: 45 });
  const { authority } = await credentials();
  const client = await connect(authority);
  await client.query('begin');
  await succeeds('enable-acme');
  const first = await write(root);
  await expect(write(authority)).rejects.toThrow('certificate');
  await expect(write(root, 'readWrite')).rejects.toThrow('certificate');
  await write(authority, 'readWrite');
  expect((await hosts.stack.cli('clusters', 'connect', 'shop', '--pooled')).stdout).toContain(`@shop.${ZONE}:6432/app?sslmode=verify-full&sslrootcert=system`);

  // A write that fails, as on an expired certificate, ends the test.
  while ((await write(root)) === first) await client.query('select pg_sleep(1)');
  await acme.halt();
  await client.query('commit').finally(() => client.end());

  const alert = expect.objectContaining({ rule: 'certificate', title: expect.stringContaining('public certificate') });
  await holdsSoon(async () => expect((await hosts.stack.api.get('/alerts')).body['items']).toContainEqual(alert), LIMIT_MS);
});

it('is ordered again only when it is due or a new key is asked for, and stays through a new CA of the cluster', async () => {
  root = await acme.start();
  await succeeds('enable-acme');
  const first = await write(root);
  await succeeds('enable-acme');
  await succeeds('rotate-ca');
  await succeeds('retire-ca', { confirm: 'shop' });
  expect(await write(root)).toBe(first);
  await succeeds('enable-acme', { newKey: true });
  expect(await write(root)).not.toBe(first);
});

it('follows a new name, which stays as it was while the CA is away', async () => {
  await succeeds('move-endpoint', { confirm: 'shop', dnsName: `store.${ZONE}` });
  expect((await credentials()).pooled).toMatchObject({ host: `store.${ZONE}`, hasPublicCertificate: true });
  await holdsSoon(async () => void (await write(root)));
  await acme.halt();
  expect(await run('move-endpoint', { confirm: 'shop', dnsName: `third.${ZONE}` })).toMatchObject({ state: 'failed', failedStep: 'order-certificate' });
  await write(root);
});

it('moves with the endpoint when its node is lost, without the CA', async () => {
  const before = await write(root);
  const lost = holderOf(await readCluster(hosts.stack, 'shop')) as Required<ClusterNode>;
  await hosts.containers.kill(lost.address);
  await holdsSoon(async () => expect(await write(root)).toBe(before), LIMIT_MS);
});

it('is in the cluster’s file, which can turn it off, and its keys are in no event', async () => {
  const file = join(acme.folder, 'shop.yaml');
  expect((await hosts.stack.cli('clusters', 'export', 'shop')).stdout).toContain('acme: true');
  await writeFile(file, 'clusters:\n  - name: shop\n    acme: false\n');
  expect(await hosts.stack.cli('apply', '-f', file, '--yes')).toMatchObject({ exitCode: 0 });
  await write((await credentials()).authority);
  const { rows } = await hosts.stack.store.pool.query<{ data: object }>('select data from event_store.events');
  const [events, { stdout: secrets }] = [JSON.stringify(rows), await hosts.stack.cli('secrets', 'list')];
  expect(events).toContain('publicCertificate');
  expect(events).not.toContain('PRIVATE KEY');
  expect([secrets.includes('acme-account'), secrets.includes('public-certificate')]).toEqual([true, false]);
});
