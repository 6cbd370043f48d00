import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { run } from '@holdfast/cli';
import { CLUSTER_FOLD, clusterStream, recordBackups, type OperationPlan, type RegisteredHost } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { specOf } from '@holdfast/engines/specs';
import { EventStoreHostRegistry } from '@holdfast/infra/hosts';
import { SshHosts, SshProvider, type NameResolver } from '@holdfast/infra/providers/ssh';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { startSshd, type Sshd, type SshdOptions } from '../../support/sshd.js';
import { ApiHarness } from '../api/api.harness.js';
import { request } from './machine.harness.js';

jest.setTimeout(180_000);

const META = { actor: 'test', correlationId: 'test' };
const records = new Map<string, readonly string[]>();
const resolveName: NameResolver = async (name) => records.get(name) ?? Promise.reject(Object.assign(new Error('not found'), { code: 'ENOTFOUND' }));

let api: ApiHarness;
let secrets: PostgresSecrets;
let registry: EventStoreHostRegistry;
let provider: SshProvider;
let home: string;
let url: string;
const servers: Sshd[] = [];

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'holdfast-placement-'));
  api = await ApiHarness.open({
    hosts: {
      secrets: { put: (reference, value) => secrets.put(reference, value), destroy: (prefix) => secrets.destroy(prefix) },
      check: (host, _, agreedKey) => new SshHosts(registry, undefined, resolveName).check(host, undefined, agreedKey),
    },
    versionSources: { ssh: async () => ['18'], local: async () => ['18'] },
    // Without ports: other suites have databases on this computer.
    supplies: { ssh: (_, scope) => provider.supply([], scope) },
  });
  secrets = new PostgresSecrets(api.store.pool, randomBytes(32));
  registry = new EventStoreHostRegistry(api.store, secrets, META);
  provider = new SshProvider({ recipes: PACKAGE_RECIPES, registry, resolveName });
  await api.app.listen(0, '127.0.0.1');
  url = await api.app.getUrl();
  writeFileSync(join(home, 'admin-token'), `${api.token}\n`);
});
afterAll(async () => {
  await provider.close();
  await api.close();
  await Promise.all(servers.map((sshd) => sshd.stop()));
  rmSync(home, { recursive: true });
});

const holdfast = async (...argv: readonly string[]): Promise<{ code: number; said: string }> => {
  let said = '';
  const out = { isTTY: false, write: (text: string) => void (said += text) };
  const env = { PATH: process.env['PATH'], HOLDFAST_HOME: home, HOLDFAST_API_URL: url, NO_COLOR: '1' };
  return { code: await run(argv, { out, err: out, in: new PassThrough().end(), env }), said };
};
const server = async (options?: SshdOptions): Promise<Sshd> => {
  const sshd = await startSshd(options);
  servers.push(sshd);
  writeFileSync(keyOf(sshd), sshd.privateKey, { mode: 0o600 });
  return sshd;
};
const keyOf = ({ port }: Sshd): string => join(home, `key-${port}`);
const idOf = ({ address, port }: Sshd, name = address): string => `${name}-${port}`;
const add = (sshd: Sshd, name: string, ...more: string[]) => holdfast('hosts', 'add', `${name}:${sshd.port}`, '--key', keyOf(sshd), ...more);
const deploy = (name: string, ...more: string[]) =>
  holdfast('clusters', 'deploy', name, '--engine', 'postgresql', '--version', '18', '--provider', 'ssh', ...more);
const refusal = (text: string) => ({ code: 2, said: expect.stringContaining(text) });
const inside = async (hostId: string, script: string): Promise<void> => {
  const hosts = new SshHosts(registry);
  const command = { argv: ['sh', '-c', script] as const, stdin: new PassThrough().end(), onOutput: () => undefined, signal: new AbortController().signal };
  expect(await hosts.to((await registry.find(hostId)) as RegisteredHost).exec(command)).toBe(0);
  await hosts.close();
};

describe('a host that is registered by name', () => {
  it('is refused in the check and in the plan while the name has no address, or several', async () => {
    const sshd = await server();
    const id = idOf(sshd, 'db1.test');
    expect(await add(sshd, 'db1.test')).toEqual({
      code: 1,
      said: expect.stringContaining('host-name-unresolved: The name db1.test does not resolve to an address (ENOTFOUND)'),
    });
    expect(await deploy('named', '--host', id, '--plan-only')).toEqual(refusal('does not resolve to an address'));
    records.set('db1.test', ['127.0.0.1', '127.0.0.2']);
    expect(await deploy('named', '--plan-only')).toEqual(refusal('resolves to several addresses (127.0.0.1, 127.0.0.2)'));
    records.set('db1.test', ['::1', '127.0.0.1']);
    expect(await holdfast('hosts', 'check', id)).toEqual({ code: 0, said: expect.stringMatching(`${id} .*at 127\\.0\\.0\\.1`) });

    await add(sshd, sshd.address);
    expect((await provider.supply([])).unusable).toEqual([{ id, reason: expect.stringContaining(`same server as ${idOf(sshd)}`) }]);
    await holdfast('hosts', 'remove', idOf(sshd));

    records.set('db1.test', ['127.0.0.2']);
    expect(await deploy('named', '--host', id, '--plan-only')).toEqual(refusal('now resolves to 127.0.0.2'));
    await registry.assign(id, { ...request(), machineId: 'n1', assignedAt: new Date().toISOString() });
    expect(await holdfast('hosts', 'check', id)).toEqual({ code: 1, said: expect.stringContaining('keeps the former address') });
    expect(await provider.list()).toMatchObject([{ machineId: 'n1', address: '127.0.0.1' }]);
    await registry.free(id, 'n1');
    expect((await holdfast('hosts', 'remove', id)).code).toBe(0);
  });
});

describe('a host behind a jump host', () => {
  it('is reached through it, with both host keys pinned', async () => {
    const [sshd, jump] = [await server(), await server()];
    const id = idOf(sshd);
    const through = ['--jump', `127.0.0.1:${jump.port}`];
    expect((await add(sshd, sshd.address, ...through)).said).toMatch(/host-login-refused: The jump host failed: .* rejected this key for user root/);
    await holdfast('hosts', 'remove', id);
    const added = await add(sshd, sshd.address, ...through, '--jump-key', keyOf(jump));
    expect(added).toEqual({
      code: 0,
      said: `Its jump host presents the host key ${jump.fingerprint()}.\n${id} presents the host key ${sshd.fingerprint()}.\n${id} can be used.\n`,
    });

    await jump.replaceHostKey();
    expect((await holdfast('hosts', 'check', id)).said).toContain(`host-key-changed: The jump host of ${id} shows the key ${jump.fingerprint()}`);
    expect((await holdfast('hosts', 'check', id, '--accept-key', jump.fingerprint())).code).toBe(0);
    await sshd.replaceHostKey();
    expect((await holdfast('hosts', 'check', id)).said).toContain(`host-key-changed: Host ${id}`);
    expect((await holdfast('hosts', 'check', id, '--accept-key', sshd.fingerprint())).code).toBe(0);

    const reference = (await registry.find(id))?.jump?.keyReference ?? '';
    expect(await secrets.get(reference)).toContain('PRIVATE KEY');
    await holdfast('hosts', 'remove', id);
    await expect(secrets.get(reference)).rejects.toMatchObject({ name: 'SecretNotFound' });
  });

  it('is refused if that does not forward', async () => {
    const [sshd, jump] = [await server(), await server({ configuration: ['AllowTcpForwarding no'] })];
    const added = await add(sshd, sshd.address, '--jump', `root@127.0.0.1:${jump.port}`, '--jump-key', keyOf(jump));
    expect(added).toEqual({ code: 1, said: expect.stringContaining('The jump host does not forward to 127.0.0.1') });
    await holdfast('hosts', 'remove', idOf(sshd));
  });
});

describe('a data directory that the user names', () => {
  it('is where free space is measured, and must stay on its disk', async () => {
    const sshd = await server({ disk: '1g' });
    const id = idOf(sshd);
    expect((await add(sshd, sshd.address, '--data-directory', '/var/lib/disk')).said).toMatch(/host-disk-missing: .*\/var\/lib\/disk.*not exist/);
    await inside(id, 'mkdir /var/lib/disk && mount -t tmpfs -o size=30g tmpfs /var/lib/disk');
    expect(JSON.parse((await holdfast('hosts', 'check', id, '--json')).said)).toMatchObject({ status: 'free', measured: { diskFreeBytes: 30 * 1024 ** 3 } });
    await inside(id, 'umount /var/lib/disk');
    expect(await deploy('disk', '--host', id, '--plan-only')).toEqual(refusal('No disk is mounted on /var/lib/disk'));
    await holdfast('hosts', 'remove', id);
  });
});

describe('the hosts of a plan', () => {
  /** By their cores. */
  const ids: Record<number, string> = {};
  const planOf = async (...more: string[]): Promise<OperationPlan> => JSON.parse((await deploy('shop', ...more, '--plan-only', '--json')).said).plan;
  const hostsOf = ({ hosts = [] }: OperationPlan): string[] => hosts.map(({ hostId }) => hostId);

  beforeAll(async () => {
    for (const [cores, zone] of [
      [1, 'a'],
      [8, 'a'],
      [4, 'a'],
      [2, 'b'],
    ] as const) {
      const sshd = await server({ programs: { nproc: `#!/bin/sh\necho ${cores}\n` } });
      ids[cores] = idOf(sshd);
      expect((await add(sshd, sshd.address, '--zone', zone, '--label', 'env=prod')).code).toBe(0);
    }
  });

  it('are spread over zones, the largest for nodes, and shown', async () => {
    const plan = await planOf('--nodes', '2');
    expect(hostsOf(plan)).toEqual([ids[8], ids[2], ids[1]]);
    expect((await deploy('shop', '--nodes', '2', '--plan-only')).said).toContain(`Use the hosts ${ids[8]} in zone a for ${plan.nodesTouched[0]}, `);
    expect(await deploy('shop', '--nodes', '3', '--zones', '3', '--plan-only')).toEqual(refusal('code: not-enough-zones'));
    expect(await holdfast('clusters', 'deploy', 'shop', '--engine', 'postgresql', '--version', '18', '--zones', '1')).toEqual(
      refusal('provider-without-hosts'),
    );
  });

  it('follow the labels and zones that are set later', async () => {
    const id = ids[4] ?? '';
    expect(await holdfast('hosts', 'set', id, '--zone', 'c', '--label', 'disk=nvme')).toEqual({ code: 0, said: `${id}: zone c, labels disk=nvme,env=prod.\n` });
    expect(hostsOf(await planOf('--nodes', '3', '--zones', '3'))).toEqual([ids[8], ids[4], ids[2], ids[1]]);
    expect(await deploy('shop', '--nodes', '2', '--label', 'disk=nvme', '--plan-only')).toEqual(refusal('disk=nvme are missing on 3 free'));
    expect(await holdfast('hosts', 'set', id, '--label', 'a b=c')).toEqual(refusal('is not a label'));
    expect((await holdfast('hosts', 'set', id, '--unset-zone', '--unset-label', 'disk')).said).toBe(`${id}: zone none, labels env=prod.\n`);
  });

  it('are the only ones that a machine is created on', async () => {
    const hostId = ids[1] ?? '';
    await registry.assign(hostId, { ...request(), machineId: 'other', assignedAt: new Date().toISOString() });
    await expect(provider.create({ ...request(), host: { hostId } })).rejects.toThrow(new RegExp(`plan names host ${hostId} .*in use`));
    await expect(provider.create({ ...request(), host: { labels: { env: 'test' } } })).rejects.toThrow('No host with the labels env=test is free');
  });

  it('are compared with the data of the nodes, without its log', async () => {
    const hostId = ids[1] ?? '';
    await inside(hostId, 'mkdir -p /var/lib/holdfast/data/pgdata/pg_wal && cd /var/lib/holdfast/data/pgdata && head -c 3M /dev/zero | tee table > pg_wal/log');
    const files = specOf('postgresql').traits.dataFiles;
    const { hosts } = await provider.supply([], files && { copies: { machineIds: ['other'], files } });
    expect(hosts?.data).toEqual({ bytes: 3 * 1024 ** 2, isInMemory: false });
    await registry.free(hostId, 'other');
  });

  it('differ for deployments that are accepted at once, and are free again when those end', async () => {
    const body = { engine: 'postgresql', version: '18', provider: 'ssh', hostLabels: { env: 'prod' }, zones: 1 };
    const answers = await Promise.all(['one', 'two'].map((name) => api.post('/clusters', { ...body, name })));
    expect(answers.map(({ status }) => status)).toEqual([202, 202]);
    const operation = answers[0]?.body.operation;
    const plans = await Promise.all(
      answers.map(async (answer) => (await api.store.readOperationBounds(answer.body.operation.id))[0]?.data as { plan: OperationPlan }),
    );
    expect(plans.flatMap(({ plan }) => hostsOf(plan)).sort()).toEqual(Object.values(ids).sort());
    expect(await deploy('three', '--plan-only')).toEqual(refusal('reserved for another'));

    const stream = clusterStream(operation.cluster.id);
    expect((await api.store.readState(stream, CLUSTER_FOLD))?.state).toMatchObject({ hostLabels: { env: 'prod' } });
    const data = { clusterId: operation.cluster.id, operationId: operation.id, kind: operation.kind };
    await api.store.append(stream, 'any', [{ id: randomUUID(), type: 'OperationCancelled', schemaVersion: 1, data, meta: META }]);
    expect((await deploy('three', '--plan-only')).code).toBe(0);
  });

  it('must hold the data of an added node, and of a restore', async () => {
    const clusterId = (await api.get('/clusters/two')).body.id;
    const [node] = (await api.facts.deployed(clusterId)).nodes;
    const large = await server({ programs: { du: `#!/bin/sh\necho ${100 * 1024 ** 3}\n` } });
    await add(large, large.address);
    await registry.assign(idOf(large), { ...request(), machineId: node?.id ?? '', assignedAt: new Date().toISOString() });
    const tooSmall = (gib: number) => ({
      code: 2,
      said: expect.stringMatching(`of free disk space, and the data needs ${gib}\\.0 GiB[^]*code: host-too-small`),
    });
    expect(await holdfast('nodes', 'add', 'two', '--plan-only')).toEqual(tooSmall(105));

    const at = new Date().toISOString();
    const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 200 * 1024 ** 3, details: {} }] as const;
    const shape = { version: '18', mode: 'single', nodes: 1, supportLevel: 1 } as const;
    await recordBackups(api.store, { clusterId, meta: META, newId: randomUUID }, () => [
      { type: 'RepositoryConfigured', data: { repository: { id: 'r-1', location: { kind: 'local', url: '/backups' } as never } } },
      { type: 'BackupTaken', data: { backup: { id: 'b-1', repositoryId: 'r-1', origin: 'last', startedAt: at, durationMs: 1, shape, parts } } },
    ]);
    expect(await holdfast('backups', 'restore', 'two', '--name', 'copy', '--backup', 'b-1', '--plan-only')).toEqual(tooSmall(210));
    expect(await holdfast('backups', 'in-place', 'two', '--backup', 'b-1', '--plan-only')).toEqual(tooSmall(210));
  });

  it('are shown with the cluster, beside what it asks of them', async () => {
    const [node] = (await api.get('/clusters/two/nodes')).body.items;
    const hostId = (await registry.list()).find(({ assignment }) => assignment?.machineId === node.id)?.id ?? '';
    await holdfast('hosts', 'set', hostId, '--zone', 'd');
    expect((await api.get('/clusters/two')).body).toMatchObject({ hostLabels: { env: 'prod' }, zones: 1, nodes: [{ host: hostId, zone: 'd' }] });
    expect((await api.get(`/nodes/${node.name}`)).body).toMatchObject({ host: hostId, zone: 'd' });
    const { said } = await holdfast('clusters', 'show', 'two');
    expect(said).toContain('Host labels   env=prod\nZones         at least 1\n');
    expect(said).toMatch(new RegExp(`${node.name}\\s.*\\s${hostId}\\s+d\\n`));
  });
});
