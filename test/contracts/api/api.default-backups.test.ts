// Backups by default: the API, the keeper and the alerts on the real event store, with repositories in memory.
import { randomBytes, randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { BackupPorts } from '@holdfast/activities';
import {
  accessTo,
  backupKeyReference,
  CLUSTER_FOLD,
  clusterStream,
  credentialsStream,
  readBackups,
  recordBackups,
  repositoryLoginReference,
} from '@holdfast/domain';
import type { ExistingCluster, Secrets } from '@holdfast/domain';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { pino } from 'pino';
import { refuseShellWithSharedLogin } from '../../../services/api/src/backups/shared-login.js';
import { Alerting } from '../../../services/worker/src/background/alerts/alerting.js';
import { BackupKeeper } from '../../../services/worker/src/background/backups/backup-keeper.js';
import { KeptClusters } from '../../../services/worker/src/background/backups/kept-clusters.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { AlertScene } from '../monitoring/alerts.scene.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import { inProject, join, tokenOf, type Headers } from './api.people-support.js';

const backups = new FakeBackups(new FakeWorld(), () => new Date());
const answers: { operationId: string; verb: string }[] = [];
let api: ApiHarness, secrets: Secrets, red: Headers, blue: Headers;

const clusterOf = async (id: string): Promise<ExistingCluster> => (await api.store.readState(clusterStream(id), CLUSTER_FOLD))?.state as ExistingCluster;
const request = (name: string, changes: object): object => ({ name, engine: 'postgresql', version: '18', nodes: 3, ...changes });
const warningsOf = async (changes: object, caller: Headers = {}): Promise<string> =>
  (await api.post('/plans', { operation: 'deploy-cluster', input: request('planned', changes) }, caller)).body.plan.warnings.join(' ');
const deploy = async (name: string, changes: object = {}, caller: Headers = {}): Promise<string> => {
  const { id } = (await api.post('/clusters', request(name, changes), caller)).body.operation.cluster;
  await api.facts.deployed(id);
  return id;
};
const setDefault = (scope: string, url: string, key: string, caller: Headers = {}): Promise<Reply> =>
  api.request('PUT', `/default-repositories/${scope}`, { kind: 's3', url, login: { accessKeyId: key, secretAccessKey: `secret-of-${key}` } }, caller);
const placesOf = async (id: string): Promise<string[]> => {
  const accesses = await Promise.all((await readBackups(api.store, id)).repositories.map((repository) => accessTo(secrets, id, repository, {})));
  return accesses.map(({ location, login }) => `${location.url} ${login.accessKeyId}`);
};

const recordBackup = async (id: string): Promise<void> => {
  const at = new Date().toISOString();
  await recordBackups(api.store, { clusterId: id, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, ({ repositories }) => {
    const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }] as const;
    const shape = { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 } as const;
    const backup = { id: 'b-1', repositoryId: String(repositories[0]?.id), origin: 'last', startedAt: at, durationMs: 1, shape, parts } as const;
    return [{ type: 'BackupTaken', data: { backup } }];
  });
};
const shell = async (id: string, role?: string): Promise<void> =>
  refuseShellWithSharedLogin(api.dependencies, { token: { role } } as never, await clusterOf(id));

/** A keeper that has just started, as after a crash. It has no machines, so it can only set up repositories and accept operations. */
const keeperOf = (id: string): BackupKeeper => {
  const drivers = { providers: {}, engines: {} };
  const ports = { store: api.store, secrets, backups: backups.ports, clock: { now: () => new Date() }, drivers } as unknown as BackupPorts;
  return new BackupKeeper(ports, id, pino({ level: 'silent' }));
};
const scheduledWork = async (id: string, keeper = keeperOf(id)): Promise<string> => {
  await holdsSoon(async () => {
    await keeper.tick(undefined);
    expect((await clusterOf(id)).backupWork).toBeDefined();
  });
  return String((await clusterOf(id)).backupWork?.operationId);
};

/** Ends the operation, as its workflow does when it is cancelled. */
const answer = async ({ operationId, verb, actor, step }: { operationId: string; verb: string; actor: string; step: string }): Promise<void> => {
  answers.push({ operationId, verb });
  const { clusterId, kind } = (await api.store.readOperationBounds(operationId))[0]?.data as { clusterId: string; kind: string };
  const data = { operationId, clusterId, step, verb, actor };
  await api.store.append(`operation-${operationId}`, 'any', [
    { id: randomUUID(), type: 'OperatorAnswered', schemaVersion: 1, data, meta: { actor, correlationId: operationId } },
  ]);
  await api.facts.append(clusterId, { type: 'OperationCancelled', data: { clusterId, operationId, kind, step, durationMs: 1, undone: [] } });
};

beforeAll(async () => {
  const versions = async (): Promise<string[]> => ['18'];
  api = await ApiHarness.open({
    backsUpByDefault: true,
    backups: backups.ports,
    versionSources: { local: versions, docker: versions },
    secrets: { get: (...given) => secrets.get(...given), put: (...given) => secrets.put(...given), ensure: (...given) => secrets.ensure(...given) },
  });
  api.dependencies.temporal.answer = answer;
  secrets = new PostgresSecrets(api.store.pool, randomBytes(32));
  api.project();
  for (const name of ['red', 'blue']) await api.post('/projects', { name });
  [red, blue] = [await join(api, 'red', 'rose', 'admin'), await join(api, 'blue', 'bert', 'admin')];
}, 120_000);
afterAll(() => api.close());

describe('without a default repository', () => {
  it('the plan says where backups go, or why there are none', async () => {
    expect(await warningsOf({})).toMatch(/daily to \/backups, on the same host.* 7 days.*backups recovery-file planned/);
    expect(await warningsOf({ provider: 'docker' })).toMatch(/No backups.*no default repository/);
    expect(await warningsOf({ noBackups: true })).toMatch(/No backups.*requested/);
  });

  it('an alert fires for a cluster that has no schedule and has not declined one, until it gets one', async () => {
    const scene = new AlertScene(api);
    scene.workers = [new Alerting({ store: api.store, pool: api.store.pool }, scene.clock, pino({ level: 'silent' }), true)];
    const alerted = async (): Promise<string[]> => {
      await scene.pass(3);
      const { items } = (await api.get('/alerts?state=open')).body as { items: { rule: string; cluster: { name: string } }[] };
      return items.flatMap(({ rule, cluster }) => (rule === 'no-backups' ? [cluster.name] : []));
    };
    const ids = [await deploy('bare', { provider: 'docker' }), await deploy('declined', { noBackups: true }), await deploy('usual')];
    expect(await new KeptClusters(api.store).list()).toEqual([ids[2]]);
    await scheduledWork(String(ids[2]));
    expect(await alerted()).toEqual(['bare']);
    expect((await api.get('/clusters/declined')).body.backups).toEqual({ summary: expect.stringMatching(/^none, declined at deployment, no schedule/) });
    expectProblem(await api.post('/clusters/bare/backup-repository/default', {}), 409, 'no-repository');
    await api.request('PUT', '/clusters/bare/backup-repository', { kind: 's3', url: 's3://own' });
    expect(await alerted()).toEqual([]);
    expect((await api.post('/clusters/declined/backup-repository/default', {})).body).toMatchObject({ isScheduled: true, needsRecoveryFile: true });
  }, 120_000);
});

describe('just after a deployment', () => {
  it('the recovery file can be saved before the keeper has come', async () => {
    await deploy('early');
    expect((await api.get('/clusters/early')).body.backups).toEqual({ summary: 'none, the first backup is due', needsRecoveryFile: true });
    expect((await api.post('/clusters/early/recovery-file', {})).body.repositories).toMatchObject([{ location: { url: '/backups' } }]);
  });

  it.each(['before', 'after'])('a repository that is configured %s the default is set up is the only one in use', async (when) => {
    const id = await deploy(`own-${when}`);
    if (when === 'after') await scheduledWork(id);
    await api.request('PUT', `/clusters/${id}/backup-repository`, { kind: 'borg', url: '/own' });
    await scheduledWork(id);
    const { repositories } = (await api.get(`/clusters/${id}/backups`)).body as { repositories: { isRetired: boolean }[] };
    expect(repositories[0]).toMatchObject({ kind: 'borg', archivesLog: true });
    expect(repositories.filter(({ isRetired }) => !isRetired)).toHaveLength(1);
  });

  it.each([
    ['a deletion', 'DELETE', '', { confirm: 'yields-0' }, 0],
    ['a deletion without a backup', 'DELETE', '', { confirm: 'yields-1', noBackup: true }, 1],
    ['a manual backup', 'POST', '/backups', {}, 2],
    ['a new node', 'POST', '/nodes', {}, 3],
  ] as const)('%s is accepted, and cancels the scheduled backup', async (_, method, path, body, number) => {
    const operationId = await scheduledWork(await deploy(`yields-${number}`));
    expect((await api.request(method, `/clusters/yields-${number}${path}`, body)).status).toBe(202);
    expect(answers.at(-1)).toEqual({ operationId, verb: 'cancel' });
  });

  it('a request that is refused cancels nothing, and a manual backup is never cancelled', async () => {
    const id = await deploy('steady');
    await scheduledWork(id);
    const before = answers.length;
    expectProblem(await api.request('DELETE', '/clusters/steady', { confirm: 'other' }), 422, 'wrong-confirmation');
    expect(answers).toHaveLength(before);
    await api.post('/clusters/steady/backups', {});
    expectProblem(await api.request('DELETE', '/clusters/steady', { confirm: 'steady' }), 409, 'cluster-busy');
    expect(answers).toHaveLength(before + 1);
  });

  it('a token that may only verify backups cancels no scheduled backup', async () => {
    const id = await deploy('guarded');
    await scheduledWork(id);
    await recordBackup(id);
    const verifier = await tokenOf(api, {}, { name: 'verifier', permissions: ['backup.verify'] });
    expectProblem(await api.post('/clusters/guarded/backups/verify', {}, verifier), 409, 'cluster-busy');
    expect((await api.post('/clusters/guarded/backups/verify', {})).status).toBe(202);
  });

  it('a repository that is set up while its cluster is being deleted is purged with its key', async () => {
    const id = await deploy('too-late');
    const [running, keeper] = [await clusterOf(id), keeperOf(id)];
    await api.request('DELETE', '/clusters/too-late', { confirm: 'too-late', noBackup: true });
    await api.facts.deleted(id);
    await keeper.look(running);
    expect(await placesOf(id)).toHaveLength(1);
    await keeper.look(await clusterOf(id));
    expect(await readBackups(api.store, id)).toMatchObject({ isDestroyed: true, repositories: [] });
    await expect(secrets.get(backupKeyReference(id))).rejects.toThrow('There is no secret');
  });

  it('the backup that gave way begins again once the operation has ended', async () => {
    const id = await deploy('again');
    const keeper = keeperOf(id);
    const first = await scheduledWork(id, keeper);
    await api.post('/clusters/again/nodes', {});
    await api.facts.succeeded(id);
    expect(await scheduledWork(id, keeper)).not.toBe(first);
  }, 120_000);

  it('the first backup no longer gives way once it has done so for half an hour', async () => {
    const id = await deploy('starved');
    const [keeper, realNow, cancelled] = [keeperOf(id), performance.now.bind(performance), [] as boolean[]];
    const clock = jest.spyOn(performance, 'now');
    try {
      for (let round = 1; round <= 4; round += 1) {
        const operationId = await scheduledWork(id, keeper);
        expect((await api.post('/clusters/starved/nodes', {})).status).toBe(202);
        cancelled.push(answers.at(-1)?.operationId === operationId);
        await api.facts.succeeded(id);
        await keeper.tick(undefined);
        clock.mockImplementation(() => realNow() + round * 20 * 60_000);
      }
    } finally {
      clock.mockRestore();
    }
    expect(cancelled).toEqual([true, true, true, false]);
  }, 120_000);

  it('a backup follows the cut-over of a migration, although the empty cluster was backed up on the same day', async () => {
    const id = await deploy('migrated');
    await api.request('PUT', `/clusters/${id}/backup-repository`, { kind: 's3', url: 's3://own' });
    const backUp = async (backupId: string): Promise<void> => {
      const at = (await api.store.now()).toISOString();
      await recordBackups(api.store, { clusterId: id, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, ({ repositories }) => {
        const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }];
        const backup = { id: backupId, repositoryId: repositories[0]?.id, origin: 'scheduled', startedAt: at, durationMs: 1, parts };
        return [{ type: 'BackupTaken', data: { backup: { ...backup, proof: { outcome: 'proven', at } } } }] as never;
      });
    };
    const begun = async (): Promise<string | undefined> => {
      await keeperOf(id).tick(undefined);
      return (await clusterOf(id)).backupWork?.kind;
    };
    await backUp('b-empty');
    expect(await begun()).toBeUndefined();
    const facts = [
      ['MigrationConfigured', { configuredBy: 'test', source: { host: 'source', port: 5432, tls: 'disable', databases: [], excludedTables: [] } }],
      ['MigrationValidated', { method: 'live', checks: [] }],
      ['MigrationCutOver', { hasWayBack: false }],
    ] as const;
    for (const [type, data] of facts) await api.facts.append(id, { type, data: { clusterId: id, ...data } } as never);
    expect(await begun()).toBe('back-up-cluster');
    await backUp('b-migrated');
    await answer({ operationId: String((await clusterOf(id)).backupWork?.operationId), verb: 'cancel', actor: 'test', step: 'take-backup' });
    expect(await begun()).toBeUndefined();
  });

  it.each([
    ['its schedule', {}, 'inherited'],
    ['the decision to have none', { noBackups: true }, 'declined'],
  ])('an undeleted cluster keeps %s', async (_, changes, outcome) => {
    const id = await deploy(outcome === 'declined' ? 'back-without' : 'back-with', changes);
    const { name } = await clusterOf(id);
    await api.request('PUT', `/clusters/${id}/backup-repository`, { kind: 'local' });
    await recordBackup(id);
    await api.request('DELETE', `/clusters/${id}`, { confirm: name });
    await api.facts.deleted(id);
    const { cluster } = (await api.post(`/clusters/${name}/undelete`, {})).body.operation;
    expect((await clusterOf(cluster.id)).defaultBackups).toEqual({ outcome });
  });
});

describe('default repositories', () => {
  it('are set only by those who may, and only if they work', async () => {
    const before = await api.factCount();
    backups.revokedKeyId = 'revoked';
    expectProblem(await setDefault('installation', 's3://all', 'key', red), 403, 'forbidden');
    expectProblem(await api.request('PUT', '/default-repositories/project', { kind: 'local', url: '/backups' }, red), 403, 'forbidden');
    expectProblem(await setDefault('project', 's3://red/cl-0123456789abcdef-01234567', 'key', red), 422, 'nested-repository');
    expect((await setDefault('project', 's3://red', 'revoked', red)).body.code).toBe('repository-refused');
    expectProblem(await api.request('DELETE', '/default-repositories/project', {}, red), 404, 'no-repository');
    expect(await api.factCount()).toBe(before);
  });

  it('serve their own project first, hand a new login only to their own clusters, and show none', async () => {
    await setDefault('installation', 's3://all', 'all-1');
    await setDefault('project', 's3://red', 'red-1', red);
    const [ofRed, ofBlue] = [await deploy('shop', { provider: 'docker' }, red), await deploy('shop', {}, blue)];
    for (const id of [ofRed, ofBlue]) await scheduledWork(id);
    expect([await placesOf(ofRed), await placesOf(ofBlue)]).toEqual([['s3://red red-1'], ['s3://all all-1']]);
    expect(JSON.stringify((await api.get('/default-repositories', blue)).body)).not.toContain('s3://red');
    await setDefault('project', 's3://red', 'of-blue', blue);
    await setDefault('installation', 's3://all', 'all-2');
    await api.request('DELETE', '/default-repositories/project', {}, red);
    expect([await placesOf(ofRed), await placesOf(ofBlue)]).toEqual([['s3://red red-1'], ['s3://all all-2']]);
    const { rows } = await api.store.pool.query(`select 1 from event_store.events as event where event::text like '%secret-of-%'`);
    expect([rows, JSON.stringify([api.log, (await api.get('/default-repositories')).body]).includes('secret-of-')]).toEqual([[], false]);

    await expect(shell(ofBlue, 'owner')).rejects.toThrow('needs an installation token');
    await expect(Promise.all([shell(ofRed, 'admin'), shell(ofBlue)])).resolves.toHaveLength(2);
  }, 120_000);
});

describe('no member gets a shell beside the login of the installation’s default', () => {
  beforeAll(async () => void (await setDefault('installation', 's3://all', 'all-3')));

  it('on a cluster that is restored from there', async () => {
    const id = await deploy('origin', { noBackups: true }, red);
    expect((await api.post('/clusters/origin/backup-repository/default', {}, red)).status).toBe(200);
    await recordBackup(id);
    const { cluster } = (await api.post('/clusters/origin/restores', { name: 'copy', backup: 'b-1', noBackups: true }, red)).body.operation;
    await expect(shell(cluster.id, 'admin')).rejects.toThrow('needs an installation token');
  });

  it('on its standby, or by creating one after it', async () => {
    await deploy('followed', { noBackups: true }, red);
    expect((await api.post('/clusters/followed/backup-repository/default', {}, red)).status).toBe(200);
    const { cluster } = (await api.post('/clusters/followed/standbys', { name: 'follower', noBackups: true }, red)).body.operation;
    await expect(shell(cluster.id, 'admin')).rejects.toThrow('needs an installation token');

    const id = await deploy('visited', { noBackups: true }, red);
    const meta = { actor: 'person:red/rose', correlationId: 'test' };
    await api.store.append(credentialsStream(id), 'any', [{ id: randomUUID(), type: 'TerminalOpened', schemaVersion: 1, data: { clusterId: id }, meta }]);
    expectProblem(await api.post('/clusters/visited/standbys', { name: 'visitor' }, red), 403, 'forbidden');
    expect((await api.post('/clusters/visited/standbys', { name: 'visitor', noBackups: true }, red)).status).toBe(202);
  });

  it('by opening it first', async () => {
    const id = await deploy('entered', { noBackups: true }, red);
    await shell(id, 'admin');
    const meta = { actor: 'person:red/rose', correlationId: 'test' };
    await api.store.append(credentialsStream(id), 'any', [{ id: randomUUID(), type: 'TerminalOpened', schemaVersion: 1, data: { clusterId: id }, meta }]);
    expectProblem(await api.post('/clusters/entered/backup-repository/default', {}, red), 403, 'forbidden');
    expect(await placesOf(id)).toEqual([]);
    expect((await api.post('/clusters/entered/backup-repository/default', {}, inProject('red'))).status).toBe(200);
  });

  it('while the project’s default is not set up, and could still be removed', async () => {
    await setDefault('project', 's3://red', 'red-2', red);
    const id = await deploy('waiting', {}, red);
    await expect(shell(id, 'admin')).rejects.toThrow('once its backup repository is set up');
    await scheduledWork(id);
    await expect(shell(id, 'admin')).resolves.toBeUndefined();
  }, 120_000);
});

it("only the installation's administrator may log in with the machines' own role", async () => {
  const body = { kind: 's3', url: 's3://bucket/roles', login: { machineRole: true } };
  await deploy('borrower', { noBackups: true }, blue);
  for (const path of ['/clusters/borrower/backup-repository', '/default-repositories/project']) {
    expectProblem(await api.request('PUT', path, body, blue), 403, 'forbidden');
    expect((await api.request('PUT', path, body, inProject('blue'))).status).toBe(200);
  }
});

describe('no member gets a shell beside the machines’ own role', () => {
  const [role, key] = [{ machineRole: true }, { accessKeyId: 'own', secretAccessKey: 'own' }];
  const put = async (path: string, login: object): Promise<void> =>
    expect((await api.request('PUT', path, { kind: 's3', url: 's3://bucket/green', login }, inProject('green'))).status).toBe(200);
  const expectNoShell = (id: string): Promise<void> => expect(shell(id, 'owner')).rejects.toThrow('needs an installation token');
  let green: Headers;
  beforeAll(async () => {
    await api.post('/projects', { name: 'green' });
    green = await join(api, 'green', 'gwen', 'admin');
    await api.request('DELETE', '/default-repositories/installation', {});
  });

  it('also after a key has replaced it, and on a cluster that is restored from there', async () => {
    const id = await deploy('roled', { noBackups: true }, green);
    await put('/clusters/roled/backup-repository', key);
    await shell(id, 'owner');
    await put('/clusters/roled/backup-repository', role);
    await expectNoShell(id);
    await shell(id);
    await put('/clusters/roled/backup-repository', key);
    await expectNoShell(id);
    await recordBackup(id);
    const { cluster } = (await api.post('/clusters/roled/restores', { name: 'copy', backup: 'b-1', noBackups: true }, green)).body.operation;
    await expectNoShell(cluster.id);
  });

  it('if an earlier release has stored it', async () => {
    const id = await deploy('older', { noBackups: true }, green);
    await put('/clusters/older/backup-repository', key);
    for (const each of (await readBackups(api.store, id)).repositories) await secrets.put(repositoryLoginReference(id, each.id), JSON.stringify(role));
    await expectNoShell(id);
  });

  it('if it comes from the project’s default', async () => {
    await put('/default-repositories/project', key);
    const [early, late, entered] = [await deploy('early', {}, green), await deploy('late', {}, green), await deploy('entered', { noBackups: true }, green)];
    const useDefault = (name: string): Promise<Reply> => api.post(`/clusters/${name}/backup-repository/default`, {}, green);
    await useDefault('early');
    await put('/default-repositories/project', role);
    await expect(shell(late, 'owner')).rejects.toThrow('once its backup repository is set up');
    await useDefault('late');
    const opened = { id: randomUUID(), type: 'TerminalOpened', schemaVersion: 1, data: { clusterId: entered }, meta: { actor: 'test', correlationId: 'test' } };
    await api.store.append(credentialsStream(entered), 'any', [opened]);
    expectProblem(await useDefault('entered'), 403, 'forbidden');
    await put('/default-repositories/project', key);
    for (const id of [early, late]) await expectNoShell(id);
  });
});
