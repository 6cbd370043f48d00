import { once } from 'node:events';
import { createServer, Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { endpointMachineId, POOL_PORT, poolPasswordReference, replicasOf, secretReference, type Machine } from '@holdfast/domain';
import { LocalProvider } from '@holdfast/infra/providers/local';
import type pg from 'pg';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { connectTo, queryOnce, underPooledClients } from '../support/pooled-clients.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const NAME = 'pooled';
const PATIENCE_MS = 240_000;
const UNHARMED = { errors: [], missingCount: 0 };

let stack: TestStack;
let url: string;

const cluster = () => readCluster(stack, NAME);
const operate = async (path: string, body: object = {}, method = 'POST'): Promise<string> => {
  // The watcher may be renewing certificates or repairing.
  const id = await eventually(`${path} is accepted`, 60_000, () => stack.api.accepted(method, `/clusters/${NAME}${path}`, body));
  await stack.succeeded(id);
  return id;
};
const promote = async (): Promise<string> => {
  const name = replicasOf(await cluster())[0]?.name;
  return operate(`/nodes/${name}/promote`, { confirm: name });
};
const pooledUrl = async (query = ''): Promise<string> => clientUrl((await stack.api.get(`/clusters/${NAME}/credentials${query}`)).body, 'pooled');
const provider = (): LocalProvider => new LocalProvider({ rootDirectory: stack.configuration.machinesDirectory, toolsDirectory: stack.configuration.tools });
const endpoint = async (): Promise<Machine> => provider().get(endpointMachineId((await cluster()).id));
const write = (config?: pg.ClientConfig): Promise<unknown> => queryOnce(url, 'select pg_current_xact_id()', config);
const loginAs = (username: string, password: string, database = 'app'): Promise<unknown> => queryOnce(Object.assign(new URL(url), { username, password, pathname: database }).href, 'select current_user');

/** A client with this address of its own. */
const from = (localAddress: string): pg.ClientConfig => {
  const socket = new Socket();
  const connect = socket.connect.bind(socket);
  return { stream: () => Object.assign(socket, { connect: (port: number, host: string) => connect({ port, host, localAddress }) }) };
};

/** Begins a switchover, and answers when the pool waits for the transaction of `running`. */
const pausedSwitchover = async (): Promise<{ id: string; running: pg.Client }> => {
  const [machine, running, name] = [await endpoint(), await connectTo(url), replicasOf(await cluster())[0]?.name];
  const pauses = async (): Promise<number> => (await machine.serviceLog('pgbouncer', 10_000)).filter((line) => line.includes('PAUSE command')).length;
  const before = await pauses();
  await running.query('begin');
  const id = await stack.api.accepted('POST', `/clusters/${NAME}/nodes/${name}/promote`, { confirm: name });
  await eventually('the pool is paused', 120_000, async () => (await pauses()) > before || undefined);
  return { id, running };
};

const fingerprint = async (): Promise<string> => {
  const client = await connectTo(url);
  const { fingerprint256 } = (client.connection.stream as TLSSocket).getPeerCertificate();
  await client.end();
  return fingerprint256;
};

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy(NAME, { replication: 'sync' });
}, PATIENCE_MS);
afterAll(() => stack.stop(), PATIENCE_MS);

describe('the pooled address', () => {
  it('is not opened while another program has its port, and says so', async () => {
    const machine = await endpoint();
    const other = createServer().listen(POOL_PORT, machine.address);
    await once(other, 'listening');
    try {
      expect(await stack.cli('clusters', 'enable-pool', NAME, '--wait')).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('Address already in use') });
    } finally {
      other.close();
    }
    expect(await machine.fileExists('pool-users.txt')).toBe(false);
    expect((await stack.cli('clusters', 'connect', NAME, '--pooled')).stderr).toContain(`enable-pool ${NAME}`);
  }, PATIENCE_MS);

  it('is opened on a cluster that serves, for clients that encrypt', async () => {
    await operate('/enable-pool');
    url = (await stack.cli('clusters', 'connect', NAME, '--pooled')).stdout.trim();
    expect(url).toContain(':6432/app?sslmode=verify-full');
    expect(await queryOnce(url, 'select ssl from pg_stat_ssl where pid = pg_backend_pid()')).toEqual([{ ssl: true }]);
    await expect(queryOnce(url.replace(/\?.*/, ''), 'select 1')).rejects.toThrow('SSL required');
  }, PATIENCE_MS);

  it('knows new roles, databases and passwords at once, and none of Holdfast’s own roles', async () => {
    const administrator = await pooledUrl('?login=administrator');
    for (const sql of [`create role ann login password 'first'`, 'create database anns owner ann']) await queryOnce(administrator, sql);
    expect(await loginAs('ann', 'first', 'anns')).toEqual([{ current_user: 'ann' }]);
    await queryOnce(administrator, `alter role ann password 'second'`);
    await expect(loginAs('ann', 'first', 'anns')).rejects.toThrow('authentication failed');
    await loginAs('ann', 'second', 'anns');
    await queryOnce(administrator, `alter role ann valid until '2000-01-01'`);
    await expect(loginAs('ann', 'second', 'anns')).rejects.toThrow(/authentication failed|no such user/);
    expect(await queryOnce(administrator, `select * from holdfast_pool_login('app')`)).toEqual([]);
    const { id } = await cluster();
    await expect(loginAs('holdfast', await stack.secrets.get(secretReference(id, 'superuser')))).rejects.toThrow('no such user');
    await expect(loginAs('holdfast_pool', await stack.secrets.get(poolPasswordReference(id)))).rejects.toThrow('login rejected');
    await expect(loginAs('pgbouncer', 'any', 'pgbouncer')).rejects.toThrow(/not allowed|login rejected/);
  }, PATIENCE_MS);

  it('gives 50 clients no error during a promotion and a renewal of certificates', async () => {
    const before = await fingerprint();
    const report = await underPooledClients(url, async () => {
      await promote();
      await operate('/renew-certificates');
    });
    expect(report).toMatchObject(UNHARMED);
    expect(await fingerprint()).not.toBe(before);
  }, PATIENCE_MS);

  it('gives up only the transaction that does not end, and tells of it', async () => {
    const slow = await connectTo(url);
    await slow.query('begin');
    let id = '';
    expect(await underPooledClients(url, async () => (id = await promote()))).toMatchObject(UNHARMED);
    await expect(slow.query('commit')).rejects.toThrow();
    expect(JSON.stringify((await stack.api.get(`/operations/${id}`)).body)).toContain('were still running after 5 s');
  }, PATIENCE_MS);

  it('resumes by itself when the worker dies during the pause, and no client gets an error', async () => {
    const report = await underPooledClients(url, async () => {
      const { id, running } = await pausedSwitchover();
      await stack.kill('worker');
      await running.query('commit');
      await running.end();
      await write();
      await stack.startPart('worker');
      // It goes on, or is undone because it is late.
      await stack.ended(id, PATIENCE_MS);
    });
    expect(report).toMatchObject(UNHARMED);
  }, PATIENCE_MS);

  it('gives no client an error when the switchover is cancelled', async () => {
    const report = await underPooledClients(url, async () => {
      const { id, running } = await pausedSwitchover();
      await stack.api.post(`/operations/${id}/cancel`);
      await running.end();
      expect(await stack.ended(id, PATIENCE_MS)).toBe('cancelled');
    });
    expect(report).toMatchObject(UNHARMED);
  }, PATIENCE_MS);

  it('enforces the allowlist, also on clients that are connected', async () => {
    const stranger = await connectTo(url, from('127.0.0.22'));
    await operate('/allowlist', { allow: ['127.0.0.21'], allowLockout: true }, 'PUT');
    await expect(stranger.query('select 1')).rejects.toThrow();
    await expect(write(from('127.0.0.22'))).rejects.toThrow('login rejected');
    await write(from('127.0.0.21'));
  }, PATIENCE_MS);

  it('stops and starts with the cluster, and keeps the allowlist', async () => {
    await operate('/stop', { confirm: NAME });
    await expect(write()).rejects.toThrow('ECONNREFUSED');
    await operate('/start');
    await write(from('127.0.0.21'));
    await expect(write()).rejects.toThrow('login rejected');
    await operate('/allowlist', { allow: [] }, 'PUT');
  }, PATIENCE_MS);

  it('admits both logins of a rotation, and after a leak no client that had an old one', async () => {
    const first = url;
    await operate('/rotate-credentials');
    const second = await pooledUrl();
    await write();
    const intruder = await connectTo(second);
    expect((await intruder.query('select session_user, current_user')).rows).toEqual([{ session_user: 'app_alt', current_user: 'app' }]);
    await operate('/rotate-credentials', { graceMs: 0 });
    url = await pooledUrl();
    // First, so that the pool has a connection that it could lend to the intruder.
    await write();
    await expect(intruder.query('select 1')).rejects.toThrow();
    for (const old of [first, second]) await expect(queryOnce(old, 'select 1')).rejects.toThrow(/authentication failed|no such user/);
  }, PATIENCE_MS);

  it('is closed on request, and can be opened again', async () => {
    await operate('/disable-pool', { confirm: NAME });
    await expect(write()).rejects.toThrow('ECONNREFUSED');
    await operate('/enable-pool');
    await write();
  }, PATIENCE_MS);

  it('comes back on a new machine of the endpoint', async () => {
    await provider().destroy((await endpoint()).id);
    await operate('/replace-endpoint');
    url = await pooledUrl();
    await write();
  }, PATIENCE_MS);

  it('changes to session mode, keeps it, and does not hold up a switchover', async () => {
    expect(await stack.cli('clusters', 'enable-pool', NAME, '--mode', 'statement')).toMatchObject({ stderr: expect.stringContaining('session') });
    const changed = await stack.cli('clusters', 'enable-pool', NAME, '--mode', 'session', '--wait');
    expect(changed.stdout + changed.stderr).toMatch(/restarted as PgBouncer \S+ in session mode/);
    const client = await connectTo(url);
    await client.query('create temporary table mine ()');
    for (const path of ['/renew-certificates', '/enable-pool']) await operate(path);
    await client.query('select from mine');
    expect((await cluster()).pool).toEqual({ port: POOL_PORT, mode: 'session', certificate: expect.anything() });
    expect(JSON.stringify((await stack.api.get(`/operations/${await promote()}`)).body)).not.toContain('were still running');
    await expect(client.query('select 1')).rejects.toThrow();
    await write();
  }, PATIENCE_MS);
});
