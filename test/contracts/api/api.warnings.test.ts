// What users are told at the moment when it matters: the real API, event store and projector.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { X509Issuer } from '@holdfast/infra/certificates';
import { NodeReadings } from '@holdfast/infra/read-models';
import { CallFailed } from '@holdfast/infra/relay';
import { findSoftware } from '@holdfast/infra/toolchain';
import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { pino } from 'pino';
import { scheduleFile, stackPlaces, withStorage } from '../../../services/cli/src/stack/stack-places.js';
import { lacksChanges, notePosition } from '../../../services/cli/src/system/own-backup-changes.js';
import { backUpIfDue } from '../../../services/cli/src/system/own-backup.js';
import { Alerting } from '../../../services/worker/src/background/alerts/alerting.js';
import { toolsDirectory } from '../../support/event-store-server.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { AlertScene } from '../monitoring/alerts.scene.js';
import { ApiHarness } from './api.harness.js';
import { StubApi } from '../clients/cli.stub-api.js';
import { ClusterOnNodes } from '../endpoints/endpoint-on-nodes.scene.js';

jest.setTimeout(120_000);

const home = mkdtempSync(join(tmpdir(), 'holdfast-warnings-'));
/** Only runs the commands; they are sent to the real API. */
const cli = new StubApi();
let api: ApiHarness;
let scene: AlertScene;
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  api = await ApiHarness.open({ versionSources: { local: async (software) => (software === 'mariadb' ? ['10.11'] : ['18']) } });
  api.project();
  await Promise.all([api.app.listen(0, '127.0.0.1'), cli.open()]);
  scene = new AlertScene(api);
  mkdirSync(join(home, 'run'));
  writeFileSync(join(home, 'admin-token'), api.token);
  writeFileSync(join(home, 'worker-host'), 'here');
  env = {
    PATH: process.env.PATH,
    HOLDFAST_TOOLS: toolsDirectory(),
    HOLDFAST_HOME: home,
    HOLDFAST_API_URL: await api.app.getUrl(),
    HOLDFAST_EVENT_STORE_URL: api.server.url,
  };
});
afterEach(() => void jest.restoreAllMocks());
afterAll(async () => {
  await Promise.all([api.close(), cli.close()]);
  rmSync(home, { recursive: true });
});

const said = async (line: string): Promise<string> => {
  const { code, err } = await cli.holdfast(line.split(' '), { env });
  expect({ code, err }).toMatchObject({ code: 0 });
  return err;
};
const alertsOf = async (cluster: string) => {
  await scene.pass(2);
  return (await api.get(`/alerts?cluster=${cluster}`)).body.items;
};

it('a failed backup of the control plane is an alert until one succeeds, or the schedule ends', async () => {
  const [places, to] = [stackPlaces(env, REPOSITORY_ROOT), join(home, 'mount')];
  const schedule = (everyMs: number) => writeFileSync(scheduleFile(places), JSON.stringify({ to, recipient: 'age1a', everyMs, keep: 1 }));
  schedule(0);
  for (let attempt = 0; attempt < 2; attempt += 1) await expect(backUpIfDue(places)).rejects.toThrow('cannot be read');
  expect(await alertsOf('control-plane')).toMatchObject([{ rule: 'backups', state: 'firing', evidence: expect.stringContaining('is mounted') }]);
  await said('alerts acknowledge control-plane-1');
  await api.post('/projects', { name: 'other' });
  expect((await api.post('/alerts/control-plane-1/acknowledge', {}, { 'holdfast-project': 'other' })).status).toBe(404);
  await said('control-plane unschedule');
  expect(await alertsOf('control-plane')).toEqual([]);

  schedule(0);
  await expect(backUpIfDue(places)).rejects.toThrow('cannot be read');
  mkdirSync(to);
  writeFileSync(join(to, `holdfast-${places.configuration.installation}-scheduled-1.tar.age`), '');
  notePosition(places, await withStorage(places, ({ store }) => store.head()));
  schedule(3_600_000);
  jest.spyOn(performance, 'now').mockReturnValueOnce(Infinity);
  await backUpIfDue(places);
  expect(await alertsOf('control-plane')).toEqual([]);
});

it.each(['pool', 'address'])('what the watcher finds of the %s becomes an alert', async (what) => {
  const { id, nodes } = await scene.deploy(what);
  const healthy = { condition: 'healthy', announced: 'healthy', evidence: '', since: new Date().toISOString() } as const;
  const readingsWith = (found: object) => nodes.map((node, at) => ({ ...healthy, nodeId: node.id, ...(at === 0 && found) }));
  const table = new NodeReadings(api.store.pool);
  await table.save('test', id, readingsWith({ [`${what}Problem`]: 'It hangs.' }));
  expect(await alertsOf(what)).toMatchObject([{ rule: 'node-down', evidence: 'It hangs.' }]);
  await table.save('test', id, readingsWith({}));
  expect(await alertsOf(what)).toEqual([]);
});

it('down names the replicas whose loss now stops writes', async () => {
  expect(await said('down')).not.toContain('Warning');
  const { nodes } = await ClusterOnNodes.deploy(api, 'roles', { address: '10.0.0.100' });
  expect(await said('down')).toContain(`losing the replica ${nodes[1].name} stops writes to roles`);
});

it('extensions are listed while the primary or every node is away', async () => {
  const { nodes } = await scene.deploy('extended');
  const vector = async () => (await api.get('/clusters/extended/extensions')).body.items?.find(({ name }) => name === 'vector');
  expect(await vector()).toMatchObject({ status: 'available' });
  jest.spyOn(api.dependencies.nodes.workers, 'call').mockImplementation(async (name, { nodeId }) => {
    if (nodeId === nodes[0].id) throw new CallFailed('It is away.');
    return name === 'readExtensions' ? { vector: '0.8.0' } : [];
  });
  expect(await vector()).toMatchObject({ status: 'included', version: '0.8.0' });
});

it('the read-only address comes with what it cannot prevent', async () => {
  await ClusterOnNodes.deploy(api, 'maria', { address: '10.0.0.101' }, 'mariadb');
  await scene.deploy('read');
  expect(await said('clusters connect maria')).toBe('');
  expect(await said('clusters connect maria --read-only')).toMatch(/accepts writes while no replica keeps up[^]*KILL.*queries cancel/);
  expect(await said('clusters connect read --read-only')).not.toContain('KILL');
});

it('a CA without a name comes with the remedy for Java clients', async () => {
  const { id: clusterId, nodes } = await scene.deploy('older');
  const certificate = { issuedAt: '2027-01-01T00:00:00Z', expiresAt: '2999-01-01T00:00:00Z', names: [], onlyEncrypted: true };
  for (const { id: nodeId } of nodes) await api.facts.append(clusterId, { type: 'NodeCertified', data: { clusterId, nodeId, ...certificate } });
  const saidWith = (pem: string) => {
    jest.spyOn(api.dependencies.secrets, 'get').mockImplementation(async (reference) => (reference.endsWith('/authority') ? pem : 'password'));
    return said('clusters connect older');
  };
  const nameless = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -keyout - -subj /';
  expect(await saidWith(execFileSync('openssl', nameless.split(' '), { encoding: 'utf8', stdio: 'pipe' }))).toMatch(/Java.*clusters rotate-ca older/);
  scene.workers = [new Alerting({ store: api.store, pool: api.store.pool }, scene.clock, pino({ level: 'silent' }), false, api.dependencies.secrets)];
  expect(await alertsOf('older')).toMatchObject([{ rule: 'certificate', advice: expect.stringContaining('clusters rotate-ca older') }]);
  expect(await saidWith((await new X509Issuer().makeAuthority({ name: 'a', issuedAt: new Date(), expiresAt: new Date() })).certificate)).toBe('');
});

it('a new machine makes a scheduled backup due before its operation ends', async () => {
  const [places, { id: clusterId, nodes }] = [stackPlaces(env, REPOSITORY_ROOT), await scene.deploy('growing')];
  await scene.projected();
  notePosition(places, await api.store.head());
  expect(await lacksChanges(places)).toBe(false);
  await api.facts.append(clusterId, { type: 'NodeProvisioned', data: { clusterId, nodeId: nodes[2].id, address: '127.0.9.9', port: 5432 } });
  await holdsSoon(async () => expect(await lacksChanges(places)).toBe(true), 10_000);
});

it('a revoked token makes a scheduled backup due, since a recovery would revive it', async () => {
  const [places, { tokens }, meta] = [stackPlaces(env, REPOSITORY_ROOT), api.dependencies, { actor: 'test', correlationId: 'test' }];
  const { id } = (await tokens.create({ name: 'leaked' }, meta)) as { id: string };
  await scene.projected();
  notePosition(places, await api.store.head());
  expect(await lacksChanges(places)).toBe(false);
  await tokens.revoke(id, meta);
  await holdsSoon(async () => expect(await lacksChanges(places)).toBe(true), 10_000);
});

it('a longer retention makes a scheduled backup due, since a recovery would let backups expire', async () => {
  const places = stackPlaces(env, REPOSITORY_ROOT);
  await scene.deploy('keeping');
  await scene.projected();
  notePosition(places, await api.store.head());
  expect(await lacksChanges(places)).toBe(false);
  await api.request('PUT', '/clusters/keeping/backup-retention', { yearly: 10 });
  await holdsSoon(async () => expect(await lacksChanges(places)).toBe(true), 10_000);
});

it('machines that no backup of the control plane has are an alert until the next', async () => {
  const keygen = join((await findSoftware('age', 'any', toolsDirectory())).binDirectory, 'age-keygen');
  const [recipient] = /age1\w+/.exec(execFileSync(keygen, { encoding: 'utf8', stdio: 'pipe' }));
  mkdirSync(join(home, 'keys'), { recursive: true });
  const backUp = () => said(`control-plane backup --to ${home} --recipient ${recipient}`);
  const expectFound = async (wanted: object[]) => {
    await scene.pass(16);
    const stopping = new AbortController();
    const running = new Alerting({ store: api.store, pool: api.store.pool }, scene.clock, pino({ level: 'silent' }), true).run(stopping.signal);
    await holdsSoon(async () => expect((await api.get('/alerts?cluster=control-plane')).body.items).toMatchObject(wanted), 15_000).finally(() =>
      stopping.abort(),
    );
    await running;
  };
  await ClusterOnNodes.deploy(api, 'remote', { address: '10.0.0.102' });
  await expectFound([{ rule: 'no-backups', evidence: expect.stringContaining('No backup') }]);
  await backUp();
  await expectFound([]);
  await scene.deploy('newer');
  await expectFound([{ rule: 'no-backups', evidence: expect.stringContaining('created after') }]);
});
