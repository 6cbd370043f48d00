// A cluster with a DNS name on three servers over SSH, with the manual's hook and a real DNS server.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { holderOf, type ClusterNode } from '@holdfast/domain';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { Client } from 'pg';
import { eventually } from '../support/api-client.js';
import { startDnsServer, ZONE, type DnsServer } from '../support/dns-server.js';
import { holdsSoon } from '../support/holds-soon.js';
import { startSshHosts, type SshHosts } from '../support/ssh-cluster.js';
import { readCluster } from '../support/truth.js';

const NAME = `shop.${ZONE}`;
const LIMIT_MS = 120_000;
jest.setTimeout(600_000);

let folder: string;
let dns: DnsServer;
let hosts: SshHosts;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'dns-'));
  dns = await startDnsServer(folder);
  hosts = await startSshHosts({ hosts: 3, env: dns.holdfastEnv });
}, 900_000);

afterAll(async () => {
  await Promise.all([hosts?.stop(), dns?.stop()]);
  await rm(folder, { recursive: true });
});

/** Writes as a client that looks the name up, and checks that the certificate bears it. */
const write = async (): Promise<void> => {
  const { body } = await hosts.stack.api.get('/clusters/shop/credentials');
  const { readWrite, user, password, database, authority } = body as Record<'user' | 'password' | 'database' | 'authority', string> & {
    readWrite: { host: string; port: number };
  };
  const [host] = await dns.addressesOf(readWrite.host);
  if (host === undefined) throw new Error(`${readWrite.host} does not resolve.`);
  const ssl = { ca: authority, servername: NAME };
  const client = new Client({ host, port: readWrite.port, user, password, database, ssl, connectionTimeoutMillis: 2_000, query_timeout: 5_000 });
  await client.connect();
  await client.query('create table if not exists written (id int); insert into written values (1)').finally(() => client.end());
};

it('refuses in the plan an address that a host has, that a stranger answers for, or that is outside the network', async () => {
  const [first = ''] = hosts.addresses;
  const cases = [
    [first, 'registered host'],
    [hosts.containers.clientAddress, 'answers for it'],
    [first.replace(/\d+$/, '255'), 'broadcast address'],
  ] as const;
  for (const [address, cause] of cases) {
    const shape = '--engine postgresql --version 15 --nodes 3 --provider ssh --plan-only'.split(' ');
    expect(await hosts.stack.cli('clusters', 'deploy', 'shop', ...shape, '--address', address)).toMatchObject({ stderr: expect.stringContaining(cause) });
  }
});

it('points the name at the holder, and at another node when that one is lost; the alert names it; deletion removes the name', async () => {
  const { stack, containers } = hosts;
  await hosts.deploy({ dnsName: NAME, noBackups: true });
  const lost = holderOf(await readCluster(stack, 'shop')) as Required<ClusterNode>;
  expect(await dns.addressesOf(NAME)).toEqual([lost.address]);
  await write();

  await containers.kill(lost.address);
  await holdsSoon(write, LIMIT_MS);
  const holder = holderOf(await readCluster(stack, 'shop'));
  expect(await dns.addressesOf(NAME)).toEqual([holder?.address]);
  const alert = {
    title: `${lost.name} is down`,
    evidence: expect.stringContaining(`${lost.name} held the cluster's address, which has moved to ${holder?.name}`),
  };
  await holdsSoon(async () => expect((await stack.api.get('/alerts')).body['items']).toMatchObject([alert]), LIMIT_MS);

  await containers.boot(lost.address);
  await holdsSoon(async () => expect((await stack.api.get('/clusters/shop')).body['endpoint']).not.toHaveProperty('formerHolders'), LIMIT_MS);
  const deletion = (): Promise<string> => stack.api.accepted('DELETE', '/clusters/shop', { confirm: 'shop', noBackup: true });
  await stack.succeeded(await eventually('the deletion is accepted', LIMIT_MS, deletion));
  await holdsSoon(async () => expect(await dns.addressesOf(NAME)).toEqual([]));
});
