import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { DEFAULT_SCHEDULE, loginTraitsOf, readBackups, recordBackups, repositoryLoginReference, type BackupEvent, type TakenBackup } from '@holdfast/domain';
import { runCommandLine } from '../../support/command-line.js';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';

const backups = new FakeBackups(new FakeWorld(), () => new Date());
const stored = new Map<string, string>();
const put = async (reference: string, value: string): Promise<void> => void stored.set(reference, value);
const secrets = { put, get: async (reference: string) => String(stored.get(reference)), ensure: (reference: string) => put(reference, 'key').then(() => 'key') };
let api: ApiHarness, clusterId: string;

const deploy = async (name: string): Promise<string> => {
  const { id } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster;
  await api.facts.deployed(id);
  return id;
};
const record = (id: string, ...events: BackupEvent[]): Promise<unknown> => recordBackups(api.store, { clusterId: id, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, () => events);
const configure = (name: string, body: object): Promise<Reply> => api.request('PUT', `/clusters/${name}/backup-repository`, { kind: 's3', url: 's3://bucket', ...body });
const deleteWith = async (permissions: string[], name: string, option: string): Promise<Reply> =>
  api.request('DELETE', `/clusters/${name}`, { confirm: name, [option]: true }, { authorization: `Bearer ${(await api.newToken({ permissions })).token}` });

/** Returns the id of its repository. */
const backUp = async (id: string): Promise<string> => {
  await configure(id, {});
  const repositoryId = String((await readBackups(api.store, id)).archiveId);
  const at = new Date().toISOString();
  const backup: TakenBackup = {
    ...{ id: 'b-1', repositoryId, origin: 'manual', startedAt: at, durationMs: 1, shape: { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 } },
    parts: [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }],
  };
  await record(id, { type: 'BackupTaken', data: { backup } });
  return repositoryId;
};

beforeAll(async () => {
  api = await ApiHarness.open({ backups: backups.ports, secrets });
  api.project();
  clusterId = await deploy('shop');
}, 60_000);
afterAll(() => api.close());

it('a token that may delete clusters cannot delete one without its backups', async () => {
  for (const option of ['noBackup', 'skipLastBackup', 'hostIsGone']) expectProblem(await deleteWith(['cluster.delete'], 'shop', option), 403, 'forbidden');
});

it('leaving out the last backup needs backup.destroy unless another can be restored', async () => {
  const id = await deploy('skipped');
  const skip = (): Promise<Reply> => deleteWith(['cluster.delete', 'backup.delete'], 'skipped', 'skipLastBackup');
  const prove = (outcome: 'damaged' | 'proven'): Promise<unknown> => record(id, { type: 'BackupVerified', data: { backupId: 'b-1', proof: { outcome, at: new Date().toISOString(), durationMs: 1, detail: '' } } });
  expect(expectProblem(await skip(), 403, 'forbidden').detail).toContain('backup.destroy. Cluster skipped has no backup');
  await backUp(id);
  await prove('damaged');
  expectProblem(await skip(), 403, 'forbidden');
  await prove('proven');
  expect((await skip()).status).toBe(202);
});

it('the address that is shown is refused as a new one, and the right one is named', async () => {
  await deploy('nested');
  const [{ url }] = (await configure('nested', {})).body.repositories;
  expect(expectProblem(await configure('nested', { url }), 422, 'nested-repository').detail).toContain('use s3://bucket instead');
});

it('a local repository without a schedule says how to back up', async () => {
  await deploy('unscheduled');
  expect((await configure('unscheduled', { kind: 'local', url: '/backups' })).body.summary).toContain('./holdfast backups create unscheduled');
});

it.each([0, 6 * 3_600_000])('a new login at the same place keeps the default repository, and a schedule of %d ms', async (everyMs) => {
  const id = await deploy(`rotated-${everyMs}`);
  await configure(id, { login: { accessKeyId: 'old' } });
  await api.request('PUT', `/clusters/${id}/backup-schedule`, { kind: 's3', everyMs });
  const repository = { id: 'default', location: { kind: 'borg', url: '/borg' }, schedule: DEFAULT_SCHEDULE, defaultOf: 'project' } as const;
  await record(id, { type: 'RepositoryConfigured', data: { repository } });
  const { repositories: [own], archiveId } = await readBackups(api.store, id);
  backups.revokedKeyId = 'revoked';
  expect((await configure(id, { login: { accessKeyId: 'revoked' } })).body.code).toBe('repository-refused');
  for (const login of [{ accessKeyId: 'new' }, { machineRole: true }, { accessKeyId: 'newer' }]) {
    expect((await configure(id, { login })).status).toBe(200);
    const after = await readBackups(api.store, id);
    expect(after.repositories.toSorted((one, other) => one.id.localeCompare(other.id))).toEqual([{ ...own, ...loginTraitsOf(login) }, repository]);
    expect([after.archiveId, stored.get(repositoryLoginReference(id, String(own?.id)))]).toEqual([archiveId, JSON.stringify(login)]);
  }
});

it('a deleted cluster gets a new login that works, also after an undeletion has failed, and no other repository', async () => {
  const id = await deploy('gone');
  const reference = repositoryLoginReference(id, await backUp(id));
  await api.request('DELETE', '/clusters/gone', { confirm: 'gone' });
  await record(id, { type: 'BackupsRetained', data: { until: '2999-01-01T00:00:00.000Z', days: 15 } }, { type: 'LogArchiveChosen', data: {} });
  await api.facts.deleted(id);
  const { id: operationId, cluster: undone } = (await api.post('/clusters/gone/undelete', {})).body.operation;
  await api.facts.append(undone.id, { type: 'ClusterDeleted', data: { clusterId: undone.id } }, { type: 'OperationSucceeded', data: { clusterId: undone.id, operationId, kind: 'undelete-cluster', durationMs: 1 } });
  backups.revokedKeyId = 'revoked';
  expect((await configure('gone', { login: { accessKeyId: 'revoked' } })).body.code).toBe('repository-refused');
  expectProblem(await configure('gone', { url: 's3://other', login: { accessKeyId: 'new' } }), 409, 'cluster-deleted');
  expect(stored.get(reference)).toBe('{}');
  expect((await configure('gone', { login: { accessKeyId: 'new' } })).body).toMatchObject({ cluster: { id }, repositories: [{ isRetired: false }], items: [{ id: 'b-1' }] });
  expect(stored.get(reference)).toBe('{"accessKeyId":"new"}');
});

it('an undeleted cluster numbers its nodes on, also after an undeletion has failed, and a new cluster of the name begins anew', async () => {
  const id = await deploy('back');
  await backUp(id);
  await api.request('DELETE', '/clusters/back', { confirm: 'back' });
  await record(id, { type: 'BackupsRetained', data: { until: '2999-01-01T00:00:00.000Z', days: 15 } }, { type: 'LogArchiveChosen', data: {} });
  await api.facts.deleted(id);
  const planned = async (path: string, body: object): Promise<unknown> => (await api.post(path, body)).body.plan.nodesTouched;
  const undeleted = (): Promise<unknown> => planned('/clusters/back/plans', { operation: 'undelete-cluster' });
  const input = { name: 'back', engine: 'postgresql', version: '18', nodes: 3 };
  expect(await planned('/plans', { operation: 'deploy-cluster', input })).toEqual(['back-1', 'back-2', 'back-3']);
  expect(await undeleted()).toEqual(['back-4', 'back-5', 'back-6']);

  const { id: operationId, cluster: undone } = (await api.post('/clusters/back/undelete', {})).body.operation;
  const node = { clusterId: undone.id, nodeId: `${undone.id}-n4`, name: 'back-4', ordinal: 4, role: 'primary', plan: 'SMALL-1C-1G' } as const;
  await api.facts.append(undone.id, { type: 'NodeReserved', data: node });
  expect((await api.get('/nodes/back-4')).body).toMatchObject({ id: node.nodeId, cluster: { id: undone.id } });
  await api.facts.append(
    undone.id,
    { type: 'ClusterDeleted', data: { clusterId: undone.id } },
    { type: 'OperationSucceeded', data: { clusterId: undone.id, operationId, kind: 'undelete-cluster', durationMs: 1 } },
  );
  expect(await undeleted()).toEqual(['back-5', 'back-6', 'back-7']);

  const successorOf = async (former: string): Promise<unknown> => (await api.get(`/clusters/${former}`)).body.undeletedAs;
  expect(await successorOf(id)).toBeUndefined();
  const { cluster } = (await api.post('/clusters/back/undelete', {})).body.operation;
  expect([await successorOf(id), await successorOf(undone.id)]).toEqual([cluster.id, undefined]);
});

it('a bucket is not forgotten while the backups that were given up are locked in it', async () => {
  const id = await deploy('locked');
  const repositoryId = await backUp(id);
  await record(id, { type: 'BackupsRetained', data: { until: new Date().toISOString(), days: 0 } }, { type: 'BackupDeleted', data: { backupId: 'b-1', repositoryId, cause: 'expired' } });
  const forget = (lockedUntil: string): Promise<Reply> => {
    backups.reading = { lockedUntil: { [repositoryId]: lockedUntil } };
    return api.post('/clusters/locked/backup-repository/forget', { repositoryId });
  };
  expectProblem(await forget('2999-01-01T00:00:00.000Z'), 409, 'backup-retained');
  expect((await forget('2020-01-01T00:00:00.000Z')).body.repositories).toEqual([]);
});

it('a running backup shows its bytes and the remaining time', async () => {
  const about = { operationId: (await api.post('/clusters/shop/backups', {})).body.operation.id, step: 'take-backup' };
  await api.facts.journal(about.operationId, { type: 'StepStarted', data: { ...about, clusterId, attempt: 1 } });
  backups.reading = { progress: { ...about, doneBytes: 100, totalBytes: 400, elapsedMs: 1_000 } };
  expect((await api.get(`/operations/${about.operationId}`)).body.steps[0].progress).toEqual({ doneBytes: 100, totalBytes: 400, remainingMs: 3_000 });
});

it('a second repository is tested, shown apart from one of its kind, exported, and set by a file', async () => {
  const id = await deploy('copied');
  await backUp(id);
  const setSecond = (body: object): Promise<Reply> => api.request('PUT', '/clusters/copied/second-repository', { kind: 's3', url: 's3://far', ...body });
  backups.revokedKeyId = 'revoked';
  expect((await setSecond({ login: { accessKeyId: 'revoked' } })).body.code).toBe('repository-refused');
  expectProblem(await setSecond({ url: 's3://bucket' }), 409, 'same-repository');
  expectProblem(await api.post('/clusters/copied/restores', { name: 'copy', fromSecond: true }), 409, 'no-copy');
  await setSecond({});
  const view = { repositories: [{ isRetired: false, archivesLog: true }], secondRepositories: [{ uncopiedCount: 1 }], items: [{ isCopied: false }] };
  expect((await setSecond({ login: { accessKeyId: 'new' } })).body).toMatchObject(view);

  const compare = async (fields: object): Promise<Reply['body']> => (await api.post('/comparisons', { clusters: [{ name: 'copied', ...fields }] })).body.items[0];
  const { secondRepository, backups: listed } = (await api.get('/clusters/copied/document')).body.document;
  expect([secondRepository, await compare({ secondRepository, backups: listed })]).toMatchObject([{ url: 's3://far' }, { result: 'unchanged', notes: [] }]);
  expect((await compare({ secondRepository: { kind: 's3', url: 's3://other' } })).refusals).toMatchObject([{ field: 'secondRepository.login' }]);
  for (const wanted of [{ kind: 'borg', url: '/borg' }, 'off']) {
    const [{ request }] = (await compare({ secondRepository: wanted })).changes;
    expect((await api.request(request.method, request.path.replace('/v1', ''), request.body, request.headers)).status).toBe(200);
    expect((await compare({ secondRepository: wanted })).result).toBe('unchanged');
  }
});

describe('retention', () => {
  const path = '/clusters/kept/backup-retention';
  const cli = async (...args: string[]): ReturnType<typeof runCommandLine> =>
    runCommandLine({ HOLDFAST_API_URL: await api.app.getUrl(), HOLDFAST_TOKEN_FILE: tokenFile }, 'backups', ...args);
  const tokenWith = async (...permissions: string[]): Promise<Record<string, string>> => ({ authorization: `Bearer ${(await api.newToken({ permissions })).token}` });
  const tokenFile = join(mkdtempSync(join(tmpdir(), 'holdfast-retention-')), 'token');
  let id: string;
  afterAll(() => rmSync(dirname(tokenFile), { recursive: true }));

  beforeAll(async () => {
    writeFileSync(tokenFile, api.token);
    await api.app.listen(0, '127.0.0.1');
    id = await deploy('kept');
    await backUp(id);
    await api.request('PUT', path, { days: 2, yearly: 10 });
    const [manual] = (await readBackups(api.store, id)).backups;
    const dates = ['2024-01-01', '2025-01-01', '2026-01-01', '2026-01-02', '2026-01-03', '2026-01-04'];
    const scheduled = dates.map((date): TakenBackup => ({ ...manual, id: `b-${date}`, origin: 'scheduled', startedAt: `${date}T03:00:00.000Z` }));
    await record(id, ...scheduled.map((backup) => ({ type: 'BackupTaken', data: { backup } }) as const));
  });

  it('refuses bad input, and names the field', async () => {
    for (const body of [{ days: 0 }, { yearly: 101 }, { weekly: 1.5 }, { monthly: -1 }, { hourly: 1 }]) {
      expect(JSON.stringify((await api.request('PUT', path, body)).body)).toMatch(new RegExp(`"status":4.*${Object.keys(body)[0]}`));
    }
    for (const body of [{}, { preset: true, days: 7 }]) expectProblem(await api.request('PUT', path, body), 422, 'contradicting-options');
  });

  it('is shortened only by a caller who names what is lost, and may destroy backups', async () => {
    const { deletes, deletesSooner, losing } = (await api.post(`${path}/plan`, { yearly: 2 })).body;
    expect([deletes, deletesSooner]).toMatchObject([[{ id: 'b-2024-01-01' }], [{ id: 'b-2025-01-01' }, { id: 'b-2026-01-01' }]]);
    expect(expectProblem(await api.request('PUT', path, { yearly: 2 }), 409, 'deletes-backups').detail).toContain('b-2024-01-01');
    const admin = await tokenWith('backup.configure', 'backup.delete');
    expect(expectProblem(await api.request('PUT', path, { yearly: 2, losing }, admin), 403, 'forbidden').detail).toContain('backup.destroy');
    expectProblem(await api.request('PUT', path, { days: 300, yearly: 0, losing }, admin), 403, 'forbidden');
    expect((await api.request('PUT', path, { yearly: 11 }, admin)).body.retention).toMatchObject({ days: 2, yearly: 11, isPreset: false });
    expect(await cli('retention', 'kept', '--yearly', '2')).toMatchObject({ code: 2, out: expect.stringContaining('Deletes       b-2024-01-01') });
    expect(await cli('retention', 'kept', '--yearly', '2', '--yes')).toMatchObject({ code: 0, out: expect.stringContaining('2 days and 2 yearly backups') });
  });

  it('is exported, and a file that shortens it names what it destroys', async () => {
    const compare = async (backupRetention: unknown, allow: string[] = []): Promise<Reply['body']> =>
      (await api.post('/comparisons', { clusters: [{ name: 'kept', backupRetention }], allow })).body.items[0];
    const { backupRetention } = (await api.get('/clusters/kept/document')).body.document;
    expect([backupRetention.yearly, (await compare(backupRetention)).result]).toEqual([2, 'unchanged']);
    expect((await compare({ yearly: 1 })).refusals).toMatchObject([{ consent: 'data-loss', detail: expect.stringContaining('b-2025-01-01') }]);
    const [{ destroys, request }] = (await compare({ yearly: 1 }, ['data-loss'])).changes;
    expect([destroys, request.body.losing]).toEqual([expect.stringContaining('b-2025-01-01'), ['b-2025-01-01', 'b-2026-01-01']]);
    expect((await compare('Preset', ['data-loss'])).changes).toMatchObject([{ request: { body: { preset: true } } }]);
  });

  it('a hold keeps a backup from being deleted, also with its cluster', async () => {
    expect((await cli('hold', 'kept', '--backup', 'b-1')).code).toBe(0);
    expect((await api.get('/clusters/kept/backups')).body.items.at(-1)).toMatchObject({ keptAs: 'hold', heldSince: expect.any(String) });
    for (const [route, body] of [['/backups', { backup: 'b-1' }], ['', { noBackup: true }]] as const) {
      expectProblem(await api.request('DELETE', `/clusters/kept${route}`, { confirm: 'kept', ...body }), 409, 'backup-held');
    }
    expect((await api.post('/clusters/kept/plans', { operation: 'delete-cluster' })).body.plan.warnings[0]).toContain('only the held and long-term backups');
    expectProblem(await api.request('DELETE', '/clusters/kept/backups/b-1/hold', undefined, await tokenWith('backup.configure', 'backup.delete')), 403, 'forbidden');
    expect((await cli('release-hold', 'kept', '--backup', 'b-1', '--yes')).code).toBe(0);
    expect((await readBackups(api.store, id)).holds).toEqual({});
  });

  it('a scheduled backup is deleted only with backup.destroy, and with those that build on it', async () => {
    const chained = await deploy('chained');
    await backUp(chained);
    const [manual] = (await readBackups(api.store, chained)).backups;
    const scheduled = (backup: object): BackupEvent => ({ type: 'BackupTaken', data: { backup: { ...manual!, origin: 'scheduled', ...backup } } });
    await record(chained, scheduled({ id: 'b-2', parentId: 'b-1' }), scheduled({ id: 'b-3', parentId: 'b-2' }));
    const admin = await tokenWith('backup.delete');
    const remove = (body: object, by?: Record<string, string>): Promise<Reply> => api.request('DELETE', '/clusters/chained/backups', { confirm: 'chained', ...body }, by);
    expect(expectProblem(await remove({ backup: 'b-2' }), 409, 'backup-needed').detail).toContain('b-3');
    for (const body of [{ backup: 'b-3' }, { backup: 'b-1', withDependents: true }]) expectProblem(await remove(body, admin), 403, 'forbidden');
    expect((await cli('delete', 'chained', '--backup', 'b-1', '--with-dependents', '--plan-only')).out).toMatch(/b-1.*b-2.*b-3.*cannot be restored at all/s);
    expect((await remove({ backup: 'b-2', withDependents: true })).status).toBe(202);
  });

  it('a cluster that has only long-term backups left is not undeleted', async () => {
    const counted = { type: 'RetentionDayCounted', data: { countedAt: new Date().toISOString() } } as const;
    await api.request('DELETE', '/clusters/kept', { confirm: 'kept' });
    await record(id, { type: 'BackupsRetained', data: { until: '2026-02-01T00:00:00.000Z', days: 1 } }, counted);
    await api.facts.deleted(id);
    expect(expectProblem(await api.post('/clusters/kept/undelete', {}), 409, 'backup-expired').detail).toContain('backups restore kept');
    expect((await api.post('/clusters/kept/restores', { name: 'kept', backup: 'b-2026-01-01' })).status).toBe(202);
  });
});
