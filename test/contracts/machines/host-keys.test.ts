import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { run } from '@holdfast/cli';
import { hostStream, type RegisteredHost } from '@holdfast/domain';
import { EventStoreHostRegistry, HostLedger } from '@holdfast/infra/hosts';
import { HostKeyRotation, SshHosts } from '@holdfast/infra/providers/ssh';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { askHost } from '../../../infra/src/providers/ssh/hosts.js';
import { publicKeyOf } from '../../../infra/src/providers/ssh/key-pairs.js';
import { KeyedServer, whileLocked } from '../../../infra/src/providers/ssh/key-replacement.js';
import { freePorts } from '../../support/free-ports.js';
import { startSshd, type Sshd, type SshdOptions } from '../../support/sshd.js';
import { ApiHarness, expectProblem, SECRETS_KEY } from '../api/api.harness.js';

jest.setTimeout(240_000);
const META = { actor: 'test', correlationId: 'test' };

let api: ApiHarness, secrets: PostgresSecrets, registry: EventStoreHostRegistry, worker: SshHosts, home: string;
const servers: Sshd[] = [];

beforeAll(async () => {
  const late = {
    get: (reference: string) => secrets.get(reference),
    put: (reference: string, value: string) => secrets.put(reference, value),
    ensure: (reference: string) => secrets.ensure(reference),
    destroy: (prefix: string) => secrets.destroy(prefix),
  };
  api = await ApiHarness.open({ secrets: late, hosts: { secrets: late, check: (host, _, agreed) => worker.check(host, undefined, agreed) } });
  secrets = new PostgresSecrets(api.store.pool, SECRETS_KEY);
  registry = new EventStoreHostRegistry(api.store, secrets, META);
  worker = new SshHosts(registry);
  await api.app.listen(0, '127.0.0.1');
  home = mkdtempSync(join(tmpdir(), 'holdfast-keys-'));
  writeFileSync(join(home, 'admin-token'), `${api.token}\n`);
});
afterEach(async () => {
  await worker.close();
  await Promise.all(servers.splice(0).map((sshd) => sshd.stop()));
  for (const { id } of await registry.list()) await api.request('DELETE', `/hosts/${id}`);
  expect((await api.store.pool.query("select reference from secrets.secrets where reference like 'host/%'")).rows).toEqual([]);
});
afterAll(async () => {
  await api.close();
  rmSync(home, { recursive: true });
});

const lineOf = (privateKey: string) => `ssh-ed25519 ${publicKeyOf(privateKey).blob} person`;
/** A person has a key there too, on a last line without a newline. */
const server = async (options: SshdOptions = {}): Promise<Sshd> => {
  const sshd = await startSshd({ isRestartable: true, ...options });
  servers.push(sshd);
  appendFileSync(sshd.authorizedKeys, lineOf(sshd.otherPrivateKey));
  return sshd;
};
const add = async ({ address, port, privateKey }: Sshd, more: object = {}): Promise<RegisteredHost> => {
  const { id } = (await api.post('/hosts', { address, port, privateKey, ...more })).body;
  await api.post(`/hosts/${id}/check`, {});
  return (await registry.find(id))!;
};
const direct = (sshd: Sshd) => new KeyedServer('it', { hostId: 'it', address: sshd.address, port: sshd.port, user: 'root' }, [sshd.fingerprint()]);
const rotate = ({ id }: RegisteredHost, body: object = { suppliedKey: 'remove' }) => api.post(`/hosts/${id}/rotate-keys`, body);
const keysOn = (sshd: Sshd) => readFileSync(sshd.authorizedKeys, 'utf8').trim().split('\n');
const factsOf = ({ id }: RegisteredHost) => api.store.readStream(hostStream(id));
/** By a worker that knows the host from before, over a new connection. */
const expectReached = async (host: RegisteredHost) => {
  await worker.to(host).close();
  expect((await askHost(worker.to(host), { script: 'echo here', timeoutMs: 30_000 })).stdout).toBe('here\n');
};

it('replaces both keys under a running command, keeps options and other keys, and says so in the audit', async () => {
  const sshd = await server();
  const options = 'from="127.0.0.1",environment="A=b c"';
  writeFileSync(sshd.authorizedKeys, `${options} ${readFileSync(sshd.authorizedKeys, 'utf8')}`);
  const host = await add(sshd);
  const running = askHost(worker.to(host), { script: `until [ -e ${home}/done ]; do sleep 0.1; done; echo whole`, timeoutMs: 200_000 });
  let said = '';
  const to = { isTTY: false, write: (text: string) => void (said += text) };
  const env = { HOLDFAST_HOME: home, HOLDFAST_API_URL: await api.app.getUrl() };
  const argv = ['hosts', 'rotate-keys', host.id, '--supplied-key', 'remove', '--host-key', '--reason', 'leak'];
  expect([await run(argv, { out: to, err: to, in: new PassThrough(), env }), said]).toEqual([0, expect.stringContaining(sshd.fingerprint())]);
  writeFileSync(join(home, 'done'), '');
  expect((await running).stdout).toBe('whole\n');

  const stored = await secrets.get(host.keyReference);
  expect(keysOn(sshd)).toEqual([`${options} ${publicKeyOf(stored).line}`, lineOf(sshd.otherPrivateKey)]);
  expect([await direct(sshd).accepts(sshd.privateKey), sshd.fingerprint() === host.fingerprint]).toEqual([false, false]);
  await expectReached(host);
  await expect(registry.pinKey(host.id, host.fingerprint!)).rejects.toMatchObject({ code: 'host-key-changed' });
  const facts = (await factsOf(host)).filter(({ meta }) => meta.reason === 'leak');
  expect(facts.map(({ type }) => type)).toEqual(['HostKeyRotationBegun', 'HostLoginKeyReplaced', 'HostKeyAnnounced', 'HostKeyPinned']);

  // Its own key needs no choice, and the host key stays unless it is asked for.
  const { fingerprint } = (await registry.find(host.id))!;
  expect((await rotate(host, {})).body).toMatchObject({ fingerprint });
  expect([await direct(sshd).accepts(stored), keysOn(sshd).length]).toEqual([false, 2]);
});

it('reaches the host after a kill before or after any write, and the next rotation leaves one key', async () => {
  const sshd = await server();
  const host = await add(sshd);
  for (let killAt = 0, isKilled = true; isKilled; killAt += 1) {
    let moments = 0;
    const pass = () => {
      if (moments++ === killAt) throw new Error('killed');
    };
    const mortal = <T extends object>(target: T, writes: string[]): T =>
      new Proxy(target, {
        get: (_, name: string) => {
          const call = (...args: unknown[]) => (target[name as keyof T] as (...given: unknown[]) => unknown).apply(target, args);
          return writes.includes(name)
            ? (...args: unknown[]) =>
                Promise.resolve(pass())
                  .then(() => call(...args))
                  .then(pass)
            : call;
        },
      });
    const rotation = new HostKeyRotation(new HostLedger(mortal(api.store, ['append'])), mortal(secrets, ['put', 'destroy']), META);
    const outcome = await rotation.rotate(host.id, { suppliedKey: 'remove', hostKey: true }).then(() => 'done', String);
    isKilled = moments > killAt;
    expect([killAt, outcome]).toEqual([killAt, isKilled ? 'Error: killed' : 'done']);
    expect(isKilled || killAt >= 14).toBe(true);
    await expectReached(host);
  }
  expect(keysOn(sshd)).toEqual([publicKeyOf(await secrets.get(host.keyReference)).line, lineOf(sshd.otherPrivateKey)]);
  expect(await registry.find(host.id)).toEqual({ ...host, fingerprint: sshd.fingerprint() });
});

it('accepts both host keys while sshd cannot be restarted, and finishes when it is repeated', async () => {
  const sshd = await server({ programs: { systemctl: '#!/bin/sh\n' } });
  const host = await add(sshd);
  expectProblem(await rotate(host, { suppliedKey: 'keep', hostKey: true }), 409, 'keys-not-replaced');
  await expectReached(host);
  execFileSync('sh', ['-c', 'kill -HUP "$(cat "${0%/*}/pid")"; sleep 1', sshd.authorizedKeys]);
  await expectReached(host);
  expect((await rotate(host, {})).body).toMatchObject({ fingerprint: sshd.fingerprint() });
  expect(await direct(sshd).accepts(sshd.privateKey)).toBe(true);
});

it('refuses with the cause, and changes nothing', async () => {
  const sshd = await server();
  const [host, gone] = [await add(sshd), await add(await server())];
  writeFileSync(sshd.authorizedKeys, `${lineOf(sshd.privateKey)}\n`);
  await servers.pop()!.stop();
  const state = async () => [keysOn(sshd), await factsOf(host), await factsOf(gone), (await api.store.pool.query('table secrets.secrets')).rows];
  const before = await state();
  expectProblem(await rotate(gone), 409, 'host-unreachable');
  expectProblem(await rotate({ ...host, id: 'nobody-22' }), 404, 'unknown-host');
  expect(expectProblem(await rotate(host, {}), 409, 'keys-not-replaceable').detail).toContain('--supplied-key');
  expect(expectProblem(await rotate(host), 409, 'keys-not-replaceable').detail).toContain('no other key');
  expectProblem(await rotate(host, { privateKey: 'no key' }), 422, 'invalid-host-key');
  expectProblem(await rotate(host, { suppliedKey: 'remove', privateKey: sshd.otherPrivateKey }), 409, 'host-login-refused');
  expectProblem(await rotate(host, { suppliedKey: 'keep', jumpPrivateKey: sshd.privateKey }), 409, 'keys-not-replaceable');
  await whileLocked([direct(sshd)], sshd.privateKey, async () => expectProblem(await rotate(host, { suppliedKey: 'keep' }), 409, 'rotation-running'));
  expect(await state()).toEqual(before);
});

it('takes a key of the user when the stored one no longer works, as after a recovery', async () => {
  const sshd = await server();
  const host = await add(sshd);
  writeFileSync(sshd.authorizedKeys, lineOf(sshd.otherPrivateKey));
  expect((await rotate(host, { suppliedKey: 'remove', privateKey: sshd.otherPrivateKey })).status).toBe(200);
  await expectReached(host);
});

it('fails if the server gets the former key from elsewhere, until that has ended', async () => {
  const elsewhere = join(home, 'elsewhere');
  const sshd = await server({ configuration: [`AuthorizedKeysCommand /usr/bin/cat ${elsewhere}`, 'AuthorizedKeysCommandUser root'] });
  writeFileSync(elsewhere, `${lineOf(sshd.privateKey)}\n`);
  const host = await add(sshd);
  for (const body of [undefined, {}]) expectProblem(await rotate(host, body), 409, 'former-key-accepted');
  writeFileSync(elsewhere, '');
  expect([(await rotate(host, {})).status, keysOn(sshd).length]).toEqual([200, 2]);
});

it('locks out no second registration of the server', async () => {
  const [port] = await freePorts(1);
  const sshd = await server({ configuration: [`ListenAddress 127.0.0.1:${port}`] });
  const [host, twin] = [await add(sshd), await add(sshd, { port })];
  expectProblem(await rotate(host, { suppliedKey: 'remove', hostKey: true }), 409, 'keys-not-replaceable');
  expect((await rotate(host)).body.notices).toContainEqual(expect.stringContaining(twin.id));
  await expectReached(twin);
  expect([(await rotate(twin)).status, await direct(sshd).accepts(sshd.privateKey)]).toEqual([200, false]);
  for (const each of [host, twin]) await expectReached(each);
});

it('keeps the key of a jump host that shared it, also where that is a host too, until it is given another', async () => {
  const [bastion, sshd] = [await server(), await server()];
  appendFileSync(sshd.authorizedKeys, `\n${lineOf(bastion.privateKey)}\n`);
  const [outer, inner] = [await add(bastion), await add(sshd, { privateKey: bastion.privateKey, jump: `127.0.0.1:${bastion.port}` })];
  await expectReached(inner);
  expect([(await rotate(inner)).status, await direct(sshd).accepts(bastion.privateKey)]).toEqual([200, false]);
  expectProblem(await rotate(outer, { suppliedKey: 'remove', hostKey: true }), 409, 'keys-not-replaceable');
  expect((await rotate(outer)).body.notices).toContainEqual(expect.stringContaining(inner.id));
  await expectReached(inner);
  expectProblem(await rotate(inner, { jumpPrivateKey: sshd.otherPrivateKey }), 409, 'host-login-refused');
  expect([(await rotate(inner, { jumpPrivateKey: bastion.otherPrivateKey })).status, (await rotate(outer, {})).status]).toEqual([200, 200]);
  expect(await direct(bastion).accepts(bastion.privateKey)).toBe(false);
  for (const each of [outer, inner]) await expectReached(each);
});
