// docker-compose.yml, by the commands of docs/how-to/run-in-production.md. The tests build on each other. Needs root.
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { startWriter, type Writer } from '../../services/cli/src/demo/write-gap.js';
import { eventually, TestApi, type Json } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { installMissing } from '../support/debian-packages.js';
import { testDocker, type TestDocker } from '../support/docker-daemon.js';
import { freePorts } from '../support/free-ports.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { NEWER_BUILD, ProductionPage, publishNewerVersion, publishSources, runShell } from './production-page.js';
import { buildStandIns, dockerWithCompose } from './stand-ins.js';

const BUILD_MS = 1_500_000;
const TEST_MS = 900_000;
const WAIT_MS = 300_000;

const project = `holdfast-test-${randomBytes(4).toString('hex')}`;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-compose-'));
const [origin, clone] = [join(folder, 'origin'), join(folder, 'clone')];
const page = new ProductionPage('With Docker Compose');
let daemon: TestDocker;
let servers: SshContainers;
let env: NodeJS.ProcessEnv;
let api: TestApi;
let writer: Writer | undefined;
let installation: string | undefined;

/** Like `eventually`, with pauses: most attempts here start several programs. */
const until = <T>(what: string, attempt: () => Promise<T | undefined>): Promise<T> => eventually(what, WAIT_MS, () => delay(500).then(attempt));
const shell = (script: string): Promise<string> => runShell(script, { cwd: clone, env });
const follow = (heading: string): Promise<string> =>
  shell(page.take(heading)).catch(async (problem: unknown) => {
    throw new Error(`${String(problem)}\n${await shell('docker compose ps --all; docker compose logs --tail 8 | cut -c 1-400').catch(String)}`);
  });
const holdfast = (words: string): Promise<string> => shell(`docker compose exec admin holdfast ${words}`);
const containersOf = async (service: string): Promise<string[]> => (await shell(`docker compose ps --quiet ${service}`)).split('\n');
const signIn = async (): Promise<void> => {
  api = new TestApi(`http://127.0.0.1:${env['HOLDFAST_API_PORT']}`, await shell('docker compose exec admin cat /var/lib/holdfast-private/admin-token'));
};

/** Waits until no operation runs and the watcher finds every node healthy. */
const healthyShop = (): Promise<Json> =>
  until('shop is healthy', async () => {
    const { body } = await api.get('/clusters/shop');
    if (String(body['health']?.['state']) === 'healthy' && body['operation'] === undefined) return body;
    throw new Error(JSON.stringify(body));
  });
const nodeOf = (cluster: Json, role: string): Json => Array.from<Json>(cluster['nodes'] ?? []).find((node) => String(node['role']) === role) as Json;
const containerOf = (node: Json): string => `holdfast.${installation}.${String(node['id'])}`;
const promote = async (): Promise<void> => {
  const name = String(nodeOf(await healthyShop(), 'replica')['name']);
  await holdfast(`nodes promote ${name} --confirm ${name} --wait`);
  expect(nodeOf(await healthyShop(), 'primary')['name']).toBe(name);
  await writer?.nextAcknowledged(WAIT_MS);
};

beforeAll(async () => {
  await installMissing({ 'age-keygen': 'age', curl: 'curl', openssl: 'openssl', 'ssh-keygen': 'openssh-client' });
  daemon = await testDocker();
  process.env['DOCKER_HOST'] = `unix://${daemon.socketPath}`;
  const [apiPort, tls, temporal, database, monitoring] = (await freePorts(5)).map(String);
  env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:HOLDFAST|TEMPORAL|COMPOSE)_/.test(name))),
    ...{ DOCKER_CONFIG: await dockerWithCompose(join(folder, 'docker')), COMPOSE_PROJECT_NAME: project, HOLDFAST_IMAGE: `${project}:local` },
    ...{ HOLDFAST_API_PORT: apiPort, HOLDFAST_TLS_PORT: tls, HOLDFAST_TEMPORAL_PORT: temporal, HOLDFAST_EVENT_STORE_PORT: database, HOLDFAST_MONITORING_ADDRESS: `127.0.0.1:${monitoring}` },
  };
  page.examples.set(':7400', `:${apiPort}`).set(':7443', `:${tls}`).set('/mnt/backups', join(folder, 'backups')).set('~/.ssh/holdfast', join(folder, 'ssh-key')).set('sudo ', '');
  page.examples.set('=docker-compose.yml', '=docker-compose.yml:test/machines/stand-ins/compose.yml');
  [servers] = await Promise.all([startSshContainers(), buildStandIns(daemon.socketPath, ['node', 'postgres', 'temporal'])]);
  publishSources(origin);
  await runShell(`git clone --quiet ${origin} ${clone}`, {});
}, BUILD_MS);

afterAll(async () => {
  await Promise.allSettled([writer?.stop()]);
  try {
    await shell('if [ -f .env ]; then docker compose down --volumes --timeout 0; fi');
    const ofClusters = `--quiet --filter label=io.holdfast.installation=${installation}`;
    await shell(`docker ps --all ${ofClusters} | xargs -r docker rm --force; for kind in volume network; do docker $kind ls ${ofClusters} | xargs -r docker $kind rm; done`);
    await shell(`docker images --quiet ${project} | xargs -r docker rmi`);
    await servers?.stop();
  } finally {
    await daemon?.stop();
    rmSync(folder, { recursive: true, force: true });
  }
}, TEST_MS);

describe('docker-compose.yml', () => {
  it('has no default passwords', async () => {
    await expect(shell('docker compose config')).rejects.toThrow(/_DATABASE_PASSWORD.*\.env/);
  }, TEST_MS);

  it('builds and starts', async () => {
    await follow('Installing');
    // The upgrade below holds a step, for which a worker would wait this long.
    writeFileSync(join(clone, 'holdfast.env'), 'HOLDFAST_SHUTDOWN_GRACE_SECONDS=3\n');
    expect(await follow('Installing')).toContain('the API accepts the token');
    installation = await shell('docker compose exec admin cat /var/lib/holdfast/installation');
    await signIn();
  }, BUILD_MS);

  it('gives workers no root, no socket, no signing key and no token, and shows no password in the process list', async () => {
    await until("the sealer has written the audit's key", () => shell('docker compose exec worker ls /var/lib/holdfast/keys/audit-signing.pub'));
    const files = '/var/lib/holdfast/keys/* /var/lib/holdfast-private/* /var/run/docker.sock';
    const found = await shell(`docker compose exec worker sh -c 'id -u; for file in ${files}; do if [ -r $file ]; then basename $file; fi; done'`);
    expect(found.split('\n')).toEqual(['1000', 'answer-signing.pub', 'audit-signing.pub', 'codec.key', 'secrets.key']);
    const processes = await shell('docker compose top');
    expect(processes).toContain('services/worker/dist/main.js');
    for (const password of (await shell("sed -n 's/.*PASSWORD=//p' .env")).split('\n')) expect(processes).not.toContain(password);
  }, TEST_MS);

  it.each(['local', 'docker'])('refuses provider %s, and says what is allowed', async (provider) => {
    await expect(holdfast(`clusters deploy inside --engine postgresql --provider ${provider}`)).rejects.toThrow(/HOLDFAST_PROVIDERS.*: ssh\./);
    const { body } = await api.get('/catalogue/providers');
    expect(Array.from<Json>(body['items'] ?? []).filter((item) => item['deployable']).map((item) => item['id'])).toEqual(['ssh']);
  }, TEST_MS);

  it('deploys a cluster on servers over SSH', async () => {
    const [node, endpoint] = await Promise.all([servers.start(), servers.start()]);
    writeFileSync(join(folder, 'ssh-key'), servers.privateKey);
    page.examples.set('203.0.113.5', node.address).set('203.0.113.6', endpoint.address);
    // Real servers are reached through the host's routes. These are in a network of the same Docker, which isolates it.
    await shell(`for id in $(docker compose ps --quiet api worker); do docker network connect "$(docker inspect --format '{{.HostConfig.NetworkMode}}' ${node.name})" $id; done`);
    await follow('Clusters on your servers');
    expect((await api.get('/clusters/first')).body).toMatchObject({ status: 'running', provider: 'ssh' });
  }, TEST_MS);

  it('deploys a cluster in Docker, and promotes a node under a writing client', async () => {
    await follow('Clusters in Docker');
    writer = await startWriter({ url: clientUrl((await api.get('/clusters/shop/credentials')).body), intervalMs: 50 });
    await promote();
    expect(await holdfast(`psql shop -- -Atc 'select count(*) > 0 from holdfast_write_gap'`)).toBe('t');
  }, TEST_MS);

  it('serves the API with TLS, and does not let a client choose its address', async () => {
    await follow('TLS of the API');
    const { body } = await api.request('GET', '/clusters/shop/allowlist', undefined, { 'x-forwarded-for': '192.0.2.1' });
    expect(body['you']).toBe(await shell(`docker network inspect --format '{{(index .IPAM.Config 0).Gateway}}' ${project}_default`));
  }, TEST_MS);

  it('works after a restart of each service, none of which has to be killed', async () => {
    for (const service of ['postgresql', 'temporal-postgresql', 'temporal', 'api', 'worker', 'projector', 'gateway', 'admin']) {
      const [id] = await containersOf(service);
      const exitCode = await shell(`docker compose stop ${service} >&2; docker inspect --format '{{.State.ExitCode}}' ${id}; docker start ${id} >&2`);
      expect(`${service} ${exitCode}`).toMatch(/ (?:0|143)$/);
      await until(`${service} is ready`, async () => (/^(?:healthy)?$/.test(await shell(`docker compose ps --format '{{.Health}}' ${service}`)) ? true : undefined));
    }
    await promote();
  }, TEST_MS);

  it('fails over after one of two workers and one of two APIs were killed', async () => {
    const first = [...(await containersOf('worker')), ...(await containersOf('api'))];
    await shell('docker compose up --detach --wait --scale worker=2 --scale api=2');
    expect(await containersOf('worker api')).toHaveLength(4);
    const primary = nodeOf(await healthyShop(), 'primary');
    // The first worker is the one that watches the cluster and dispatches.
    await shell(`docker kill ${first.join(' ')}`);
    for (let request = 0; request < 10; request++) expect((await api.get('/clusters/shop')).status).toBe(200);
    await shell(`docker kill ${containerOf(primary)}`);
    await until('the failover', async () => (nodeOf((await api.get('/clusters/shop')).body, 'primary')['id'] === primary['id'] ? undefined : true));
    await shell(`docker start ${containerOf(primary)}`);
    await follow('More workers and APIs');
    await healthyShop();
    await writer?.nextAcknowledged(WAIT_MS);
  }, TEST_MS);

  it('finishes an operation that the former build began', async () => {
    publishNewerVersion(origin);
    await follow('Upgrading');
    await healthyShop();
    const operation = await api.accepted('POST', '/clusters/shop/nodes', {});
    const machine = await until<string>('the new machine', async () => {
      const added = (await api.get('/clusters/shop')).body['nodes']?.[2];
      return added && shell(`docker pause ${containerOf(added)}`);
    });
    await follow('Upgrading');
    for (const id of await containersOf('worker')) await shell(`docker exec ${id} grep -q ${NEWER_BUILD} workflows/dist/workflow-bundle.js`);
    expect((await api.get(`/operations/${operation}`)).body['state']).toBe('running');
    await shell(`docker unpause ${machine}`);
    await holdfast(`operations watch ${operation}`);
    expect((await api.get(`/operations/${operation}`)).body['state']).toBe('succeeded');
    expect((await healthyShop())['nodes']).toHaveLength(3);
  }, TEST_MS);

  it('can be monitored', async () => {
    await until('doctor finds nothing', () => holdfast('doctor'));
    expect(await follow('Monitoring')).toContain('holdfast_');
    const port = Number(env['HOLDFAST_MONITORING_ADDRESS']?.split(':')[1]);
    for (const own of [port, port + 1]) expect((await fetch(`http://127.0.0.1:${own}/metrics`)).status).toBe(200);
  }, TEST_MS);

  it('takes scheduled backups, and is recovered from one after all its volumes are lost', async () => {
    await shell('docker compose exec admin test ! -w /backups');
    await follow('Backing up the control plane');
    await shell(`rm ${folder}/backups/*.tar.age; docker compose restart admin`);
    await until('a scheduled backup', () => shell(`ls ${folder}/backups/*.tar.age`));
    const publicKey = (): Promise<string> => shell('docker compose exec api openssl pkey -pubout -in /var/lib/holdfast/keys/answer-signing.key');
    const before = await publicKey();
    await shell('docker compose down --volumes');
    page.examples.set('3f9a1c2b', /--confirm (\w+)/.exec(await follow('Recovery'))?.[1] ?? '');
    expect(await follow('Recovery')).toContain('has taken over 6 machines');
    expect(await publicKey()).toBe(before);
    await shell('docker compose exec worker test ! -r /var/lib/holdfast/keys/answer-signing.key');
    await signIn();
    await promote();
    await expect(shell(`docker compose exec -e HOLDFAST_HOME=/tmp/other admin holdfast container recover /backups/none --identity none`)).rejects.toThrow('database-not-empty');
  }, TEST_MS);

  it('has lost no acknowledged write, and has run every command of the page', async () => {
    expect((await writer?.stop())?.missingIds).toEqual([]);
    expect(page.notTaken).toEqual([]);
  }, TEST_MS);

  it('can be combined with the files for KurrentDB and for servers of your own', async () => {
    appendFileSync(join(clone, '.env'), 'HOLDFAST_DATABASE_URL=postgresql://db.example.org/holdfast\nTEMPORAL_ADDRESS=temporal.example.org:7233\n');
    const servicesWith = async (name: string): Promise<Json> =>
      (JSON.parse(await shell(`docker compose -f docker-compose.yml -f deploy/compose.docker.yml -f deploy/compose.${name}.yml --profile ui config --format json`)) as Json)['services'];
    const [withKurrentDb, withOwn] = [await servicesWith('kurrentdb'), await servicesWith('own-servers')];
    const ours = ['setup', 'api', 'worker', 'projector', 'admin'];
    for (const name of ours) {
      expect(withKurrentDb[name]?.['environment']).toMatchObject({ HOLDFAST_EVENT_STORE_URL: expect.stringMatching(/^esdb:/), HOLDFAST_DATABASE_URL: expect.stringMatching(/^postgresql:/) });
      expect(withOwn[name]?.['environment']).toMatchObject({ HOLDFAST_DATABASE_URL: 'postgresql://db.example.org/holdfast', TEMPORAL_ADDRESS: 'temporal.example.org:7233' });
    }
    expect(Object.keys(withKurrentDb['setup']?.['depends_on'] ?? {})).toEqual(['kurrentdb', 'postgresql', 'temporal-namespace']);
    expect(Object.keys(withOwn).sort()).toEqual([...ours, 'gateway', 'temporal-ui'].sort());
  }, TEST_MS);
});
