// Comparisons and exports on the real event store: every announced request is sent to its real route.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { backupsStream, holdingsStream, hostStream } from '@holdfast/domain';
import { Ajv } from 'ajv';
import * as fc from 'fast-check';
import { GIB, machineFor } from '../../../domain/src/cloud/offer.test-support.js';
import { SEPARATE_DISKS } from '../../../domain/src/resize/resize.test-support.js';
import { ComparisonScene, keysOf, SECRET } from './api.comparisons.scene.js';
import { expectProblem, type Reply } from './api.harness.js';
import { bearer, inProject } from './api.people-support.js';

const scene = new ComparisonScene();
beforeAll(() => scene.open(), 120_000);
beforeEach(() => scene.newProject());
afterAll(() => scene.api.close());

const SHOP = { name: 'shop', engine: 'postgresql', version: 18, nodes: 3 };
const LOGIN = { accessKeyId: { env: 'KEY_ID' }, secretAccessKey: { file: './key' } };
const S3 = { kind: 's3', url: 's3://bucket/shop', login: LOGIN };
const withRepositories = (...repositories: object[]): object => ({ backups: { repositories } });
const FULL = {
  ...SHOP,
  ...{ replication: 'sync', plan: 'small-1c-1g', parameters: { work_mem: '64MB', jit: false }, extensions: ['pgvector'] },
  ...{ users: [{ name: 'shop' }, { name: 'old', absent: true }], databases: [{ name: 'shop', owner: 'shop' }] },
  ...{ allowlist: ['127.0.0.0/8', '203.0.113.7/32'], pool: 'transaction', ...withRepositories({ ...S3, every: '12h', at: '02:00' }) },
  window: { day: 'Sun', time: '3am', timeZone: 'europe/berlin', length: '2h', autoUpdate: true },
  ...{ terminationProtection: 'on', autoFailover: 'no', maxLagMs: '5m', maxLossBytes: '1MB' },
};

const exportOf = async (headers = {}): Promise<Reply['body']> => (await scene.get('/clusters/shop/document', headers)).body;
const created = async (document: Record<string, unknown> = SHOP): Promise<string> => {
  expect(await scene.apply(document)).toMatchObject({ result: 'create' });
  return (await exportOf()).id;
};

describe('a document', () => {
  it('creates a cluster with everything, and comparing changes nothing', async () => {
    const before = await scene.api.factCount();
    const { hash, changes } = await scene.compare(FULL);
    expect([await scene.api.factCount(), (await scene.compare(FULL)).hash]).toEqual([before, hash]);
    expect(changes[0]).toMatchObject({ operation: 'deploy-cluster', plan: { kind: 'deploy-cluster' }, request: { headers: { 'If-Match': '"absent"' } } });
    expect(changes.map(({ isEstimate }: Reply['body']) => isEstimate === true)).toEqual(changes.map((_: unknown, at: number) => at > 0));
    expect(changes[2].secrets).toEqual([
      { field: 'login.accessKeyId', env: 'KEY_ID' },
      { field: 'login.secretAccessKey', file: './key' },
    ]);
    expect(keysOf(await scene.apply(FULL))).toEqual([
      ...['deploy', 'terminationProtection:true', 'repository:s3', 'schedule:s3', 'window', 'parameters:jit=off,work_mem=64MB', 'pool:transaction'],
      ...['autoFailover:false', 'maxLossBytes:1048576', 'maxLagMs:300000', 'user:shop', 'database:shop'],
    ]);
    const exported = await exportOf();
    expect(exported.document).toMatchObject({ version: '18', users: [{ name: 'shop' }], maxLagMs: '5m', window: { timeZone: 'Europe/Berlin' } });
    expect(JSON.stringify(exported)).not.toContain(SECRET);
    const back = { ...SHOP, nodes: 1, replication: 'async', parameters: {}, pool: false, window: false, allowlist: [] };
    expect(keysOf(await scene.apply(back))).toEqual([
      expect.stringMatching(/^allowlist:/),
      ...['window:off', 'parameters:-jit,-work_mem', 'replication:async', 'remove:shop-3', 'pool:off', 'remove:shop-2'],
    ]);
  }, 120_000);

  it('reaches any sequence of repositories, schedules and sizes with the announced changes', async () => {
    const schedule = fc.constantFrom({}, { every: 'off' }, { every: '6h' }, { at: '04:30' });
    const places = fc.shuffledSubarray<object>([S3, { kind: 'default' }, { kind: 'local' }, { kind: 'borg', url: '/srv/borg' }], { maxLength: 2 });
    const repositories = places.chain((list) => fc.tuple(...list.map((place) => schedule.map((times) => ({ ...place, ...times })))));
    const fields = { backups: fc.record({ repositories }), supportLevel: fc.constant(2), nodes: fc.integer({ min: 2, max: 3 }) };
    const wish = fc.record({ ...fields, plan: fc.constant('MEDIUM-2C-4G') }, { requiredKeys: ['backups'] });
    const results: string[] = [];
    await fc.assert(
      fc.property(wish, wish, async (...wishes) => {
        const name = `shop-${results.length}`;
        for (const each of wishes) results.push((await scene.apply({ ...SHOP, name, ...each }, ['data-loss'])).result);
      }),
      { numRuns: 15, endOnFailure: true },
    );
    expect(results.filter((result) => result === 'change').length).toBeGreaterThan(5);
  }, 180_000);

  it.each([
    [{ engine: 'mariadb', version: 10.11, mode: 'multi-primary', nodes: 3 }, { nodes: 4 }, 'nodes:4'],
    [{ engine: 'mysql', version: 8 }, { nodes: 2, version: '8.0' }, 'nodes:2'],
    [{ engine: 'valkey', shards: 4 }, { shards: 3 }, 'remove-shard:4'],
    [{ engine: 'opensearch' }, { nodes: 3 }, 'nodes:2 nodes:3'],
    [{ engine: 'clickhouse', shards: 2 }, { shards: 3 }, 'nodes:3'],
    [{ engine: 'postgresql', provider: 'ssh', nodes: 2, hostLabels: { rack: 1 }, locale: 'de_DE' }, { nodes: 3, hostLabels: { rack: '1' } }, 'nodes:3'],
  ])('of %j changes to %j, and is exported unchanged', async (shape, change, keys) => {
    expect(await scene.apply({ name: 'shop', ...shape }, ['preview'])).toMatchObject({ refusals: [], result: 'create' });
    expect(keysOf(await scene.apply({ name: 'shop', ...change })).join(' ')).toBe(keys);
  });

  it('removes a node whose host shares its zone', async () => {
    const clusterId = await created({ ...SHOP, provider: 'ssh' });
    for (const [at, zone] of [...'aab'].entries()) {
      const hostId = `127.0.1.${at}-22`;
      await scene.record(hostStream(hostId), 'HostRegistered', { hostId, address: `127.0.1.${at}`, port: 22, user: 'root', keyReference: 'none', zone });
      await scene.record(hostStream(hostId), 'HostAssigned', { hostId, clusterId, machineId: `${clusterId}-n${at + 1}`, ports: [] });
    }
    expect(keysOf(await scene.compare({ ...SHOP, nodes: 2 }))).toEqual(['remove:shop-2']);
  });

  it('upgrades a cluster, and leaves the upgrade open', async () => {
    await created({ ...SHOP, version: 15 });
    expect(keysOf(await scene.apply(SHOP))).toEqual(['version:18']);
    expect((await scene.compare(SHOP)).notes).toEqual([expect.stringContaining('--finish')]);
  });

  it('can be proposed', async () => {
    await created();
    const [{ proposal, request }] = (await scene.compare({ ...SHOP, nodes: 2 })).changes;
    const { status, body } = await scene.api.post('/proposals', proposal, { ...inProject(scene.project), ...request.headers });
    expect({ status, body }).toMatchObject({ status: 201, body: { kind: 'remove-node', node: 'shop-3', planHash: request.body.planHash } });
  });

  it('needs the login of a repository only if that is new or differs', async () => {
    await created({ ...SHOP, ...withRepositories(S3) });
    const { login: _, ...place } = S3;
    expect((await scene.compare({ ...SHOP, ...withRepositories(place) })).result).toBe('unchanged');
    const moved = await scene.compare({ ...SHOP, ...withRepositories({ ...place, url: 's3://other/shop' }) });
    expect(moved.refusals).toMatchObject([{ field: 'backups.repositories.0.login', code: 'login-required' }]);
    expect(await scene.compare({ ...SHOP, ...withRepositories() })).toMatchObject({ result: 'unchanged', notes: [expect.stringContaining('not listed')] });
  });

  it('says that a deleted cluster could be brought back', async () => {
    const id = await created();
    await scene.api.facts.append(id, { type: 'ClusterDeleted', data: { clusterId: id } });
    expect(await scene.compare(SHOP)).toMatchObject({ result: 'create', notes: [] });
    const backup = { id: 'b-1', repositoryId: 'r', origin: 'last', startedAt: new Date().toISOString(), durationMs: 1, shape: {}, parts: [] };
    await scene.record(backupsStream(id), 'BackupTaken', { backup });
    expect(await scene.compare(SHOP)).toMatchObject({ result: 'create', notes: [expect.stringContaining('clusters undelete shop')] });
    expectProblem(await scene.get('/clusters/shop/document'), 409, 'cluster-deleted');
  });
});

describe('on a cloud', () => {
  const CLOUD = { ...SHOP, provider: 'hetzner', region: 'fsn1', account: 'main', size: 'small' };
  const grow = async (clusterId: string, cloud: ReturnType<typeof machineFor>): Promise<void> => {
    const nodeId = (await scene.get('/clusters/shop')).body.nodes[0].id;
    await scene.api.facts.append(clusterId, { type: 'NodeResized', data: { clusterId, nodeId, cloud } });
  };
  const machines = async (): Promise<string[]> =>
    (await scene.get('/clusters/shop')).body.nodes.map(({ cloud }: Reply['body']) => `${cloud.size} ${cloud.diskBytes / GIB}`);

  it('each change has its cost, and a limit that only the last would exceed refuses all', async () => {
    await created(CLOUD);
    const { changes } = await scene.compare({ ...CLOUD, nodes: 4, size: 'medium' });
    expect(changes.map(({ key, cost }: Reply['body']) => `${key} ${cost.total.perMonthMicros / 1e6}`)).toEqual(['nodes:4 5', 'size:medium 20']);
    await scene.api.request('PUT', '/costs/limits/EUR', { perMonthMicros: 25e6 }, inProject(scene.project));
    expect((await scene.compare({ ...CLOUD, nodes: 5 })).refusals).toMatchObject([{ field: 'nodes', code: 'monthly-limit-exceeded' }]);
    expect(keysOf(await scene.apply({ ...CLOUD, nodes: 4 }))).toEqual(['nodes:4']);
  });

  it('a disk that has grown is no difference, and never shrinks', async () => {
    scene.offer = SEPARATE_DISKS;
    await grow(await created({ ...CLOUD, disk: '40GB' }), machineFor({ disk: '90GB' }, SEPARATE_DISKS));
    expect(await scene.apply({ ...CLOUD, disk: 40 })).toMatchObject({ result: 'unchanged', notes: [expect.stringContaining('never shrink')] });
    expect(keysOf(await scene.apply({ ...CLOUD, size: 'medium', disk: '40GB' }))).toEqual(['size:medium,40GB']);
    expect(await machines()).toEqual(['medium 90', 'medium 40', 'medium 40']);
  });

  it('a removal keeps the spread over zones', async () => {
    const id = await created(CLOUD);
    for (const [at, zone] of [...'aab'].entries()) {
      await scene.record(holdingsStream(id), 'CloudMachineOrdered', { orderId: `o${at}`, machineId: `${id}-n${at + 1}` });
      await scene.record(holdingsStream(id), 'CloudServerRequested', { orderId: `o${at}`, request: { zone } });
    }
    expect(keysOf(await scene.compare({ ...CLOUD, nodes: 2 }))).toEqual(['remove:shop-2']);
  });

  it('no disk grows beyond what is asked', async () => {
    scene.offer = SEPARATE_DISKS;
    await grow(await created({ ...CLOUD, disk: '40GB' }), machineFor({ disk: '90GB' }, SEPARATE_DISKS));
    const refusal = { field: 'disk', code: 'nodes-differ', detail: expect.stringContaining('disk: 90GB') };
    expect((await scene.compare({ ...CLOUD, disk: '60GB' })).refusals).toMatchObject([refusal]);
    await scene.apply({ ...CLOUD, disk: '90GB' });
    expect(await machines()).toEqual(['small 90', 'small 90', 'small 90']);
  });

  it('a plan lowers no node, and leaves the disks that the document has', async () => {
    scene.offer = SEPARATE_DISKS;
    const id = await created({ ...CLOUD, disk: '25GB' });
    await scene.apply({ name: 'shop', plan: 'MEDIUM-2C-4G', disk: '25GB' });
    expect(await machines()).toEqual(['medium 25', 'medium 25', 'medium 25']);
    await scene.apply(CLOUD);
    await grow(id, machineFor({ size: 'large', disk: '25GB' }, SEPARATE_DISKS));
    const refusal = { field: 'plan', code: 'nodes-differ', detail: expect.stringContaining('shop-1 from large to medium') };
    expect((await scene.compare({ name: 'shop', plan: 'MEDIUM-2C-4G' })).refusals).toMatchObject([refusal]);
    expect((await scene.compare({ name: 'shop', plan: 'MEDIUM-2C-4G', size: 'medium' })).result).toBe('change');
  });

  it('a size that has grown with its disk is no difference, and nodes are never replaced', async () => {
    await grow(await created(CLOUD), machineFor({ size: 'medium' }));
    expect((await scene.compare(CLOUD)).refusals).toMatchObject([{ field: 'size', code: 'new-nodes-required' }]);
    await scene.apply({ name: 'shop', diskLimitBytes: '100GB' });
    expect(await scene.compare(CLOUD)).toMatchObject({ result: 'unchanged', notes: [expect.stringContaining('grow automatically')] });
  });
});

describe('other clients', () => {
  it.each([SHOP, { ...SHOP, name: 'first', nodes: 4 }, { name: 'first', terminationProtection: true }])('at once make %j only once', async (document) => {
    await scene.apply({ ...SHOP, name: 'first' });
    const compared = await Promise.all([scene.compare(document), scene.compare(document)]);
    const replies = await Promise.all(compared.map(({ changes }) => scene.send(changes[0])));
    const [won, lost] = replies.sort((one, other) => one.status - other.status) as [Reply, Reply];
    expectProblem(lost, 412, 'cluster-changed');
    expect((await scene.compare(document)).busyWith).toBe(won.status === 202 ? won.body.operation.id : undefined);
    await scene.finish(won);
    expect((await scene.compare(document)).result).toBe('unchanged');
  });

  it('that change the cluster after the comparison make its request fail', async () => {
    await created();
    const document = { ...SHOP, parameters: { work_mem: '8MB' } };
    const stale = await scene.compare(document);
    await scene.apply({ ...SHOP, parameters: { work_mem: '16MB' } });
    const before = await scene.api.factCount();
    expectProblem(await scene.send(stale.changes[0]), 412, 'cluster-changed');
    expect(await scene.api.factCount()).toBe(before);
    expect((await scene.compare(document)).hash).not.toBe(stale.hash);
  });
});

describe('the servers', () => {
  it('are asked only for a document with users or databases, and for every page', async () => {
    const id = await created();
    const users = Array.from({ length: 1200 }, (_, at) => ({ name: `u${1000 + at}`, isProtected: false }));
    scene.servers.set(id, { users, databases: [] });
    scene.questions = 0;
    await scene.compare({ ...SHOP, users: [] });
    expect(scene.questions).toBe(0);
    expect((await scene.compare({ ...SHOP, users: [{ name: 'u2199' }] })).result).toBe('unchanged');
    expect((await exportOf()).notes).toContainEqual(expect.stringContaining('1200 users are left out'));
  });

  it('that do not answer give a refusal or a note', async () => {
    scene.servers.set(await created(), 'down');
    expect((await scene.compare({ ...SHOP, users: [{ name: 'a' }] })).refusals).toMatchObject([{ field: 'users', code: 'node-not-available' }]);
    const { document, notes } = await exportOf();
    expect([document.users, notes]).toEqual([undefined, [expect.stringContaining('does not answer')]]);
  });
});

describe('a token', () => {
  const tokenWith = async (...permissions: string[]) => bearer((await scene.api.newToken({ permissions: [...permissions, 'project.manage'] })).token);

  it('sees only what it may read otherwise', async () => {
    await created(FULL);
    expectProblem(await scene.post({ clusters: [SHOP] }, await tokenWith('cluster.plan')), 403, 'forbidden');
    const token = await tokenWith('cluster.plan', 'cluster.read');
    scene.questions = 0;
    const { refusals } = await scene.compare(FULL, [], token);
    expect(refusals).toMatchObject(['users', 'databases', 'backups', 'window'].map((field) => ({ field, code: 'forbidden' })));
    const { document, notes } = await exportOf(token);
    expect([document.users, document.databases, document.backups, document.window, scene.questions]).toEqual([...Array(4), 0]);
    expect(notes.join()).not.toContain('logins');
    expect((await scene.compare({ ...document, nodes: 4 }, [], token)).notes).toEqual([expect.stringContaining('lacks node.add')]);
  }, 120_000);

  it('sees no cluster of another project', async () => {
    const id = await created();
    await scene.newProject();
    expect(await scene.compare(SHOP)).toMatchObject({ result: 'create' });
    expectProblem(await scene.get(`/clusters/${id}/document`), 404, 'unknown-cluster');
  });
});

describe('input', () => {
  const isValid = async (clusters: unknown[]): Promise<boolean> =>
    new Ajv().validate((await scene.api.get('/cluster-file-schema', { authorization: '' })).body, { clusters });
  const errorsOf = async (...clusters: unknown[]): Promise<unknown> => expectProblem(await scene.post({ clusters }), 400, 'malformed-request').errors;

  it.each<[object, string, string]>([
    [{ nods: 3 }, 'nods', 'nodes'],
    [{ termination_protection: true }, 'termination_protection', 'terminationProtection'],
    [{ window: { day: 'sun', tmie: '03:00' } }, 'window.tmie', 'time'],
    [{ databases: [{ name: 'a', onwer: 'a' }] }, 'databases.0.onwer', 'owner'],
    [withRepositories({ ...S3, everyMs: 0 }), 'backups.repositories.0.everyMs', 'every'],
    [withRepositories({ ...S3, login: { accesKeyId: { env: 'A' } } }), 'backups.repositories.0.login.accesKeyId', 'accessKeyId'],
  ])('%j is misspelled', async (fields, field, meant) => {
    const detail = expect.stringContaining(`mean ${meant}?`);
    expect(await errorsOf({ ...SHOP, ...fields })).toEqual([{ field: `clusters.0.${field}`, code: 'unknown-field', detail }]);
    expect(await isValid([{ ...SHOP, ...fields }])).toBe(false);
  });

  it.each<[object, string, string]>([
    [{ users: [{ name: 'a' }, { name: 'A' }] }, 'users.1.name', 'duplicate'],
    [{ databases: [{ name: 'a' }, { name: 'a', absent: true }] }, 'databases.1.name', 'duplicate'],
    [withRepositories(S3, S3), 'backups.repositories.1.kind', 'duplicate'],
    ...['allowlist', 'parameters', 'window', 'users', 'nodes'].map((field): [object, string, string] => [{ [field]: null }, field, 'empty-value']),
    [{ parameters: { work_mem: null } }, 'parameters.work_mem', 'empty-value'],
    [{ allowlist: '' }, 'allowlist.0', 'not-a-network'],
    [{ allowlist: [' , '] }, 'allowlist.0', 'not-a-network'],
    [{ allowlist: ['127.0.0.1', 'nowhere'] }, 'allowlist.1', 'not-a-network'],
    [{ terminationProtection: 'maybe' }, 'terminationProtection', 'wrong-format'],
    [{ window: true }, 'window', 'unknown-value'],
    [{ window: { day: 'sun', time: 750 } }, 'window.time', 'wrong-type'],
    [{ window: { length: 2 } }, 'window.length', 'wrong-format'],
    [{ nodes: 17 }, 'nodes', 'too-big'],
    [{ name: undefined }, 'name', 'required'],
    [{ bucketSecret: SECRET }, 'bucketSecret', 'secret-in-file'],
    [withRepositories({ ...S3, login: { secretAccessKey: SECRET } }), 'backups.repositories.0.login.secretAccessKey', 'secret-in-file'],
    [withRepositories({ ...S3, login: { secretAccessKey: { env: SECRET } } }), 'backups.repositories.0.login.secretAccessKey.env', 'wrong-format'],
    [withRepositories({ kind: 's3', url: `s3://id:${SECRET}@bucket/a` }), 'backups.repositories.0.url', 'secret-in-file'],
  ])('%j is refused', async (fields, field, code) => {
    const errors = await errorsOf({ ...SHOP, ...fields });
    expect(errors).toMatchObject([{ field: `clusters.0.${field}`, code }]);
    expect(JSON.stringify([errors, scene.api.log])).not.toContain(SECRET);
  });

  it('has all its errors reported at once, including a cluster that is named twice', async () => {
    expect(await errorsOf({ ...SHOP, nodes: 'x', pol: 'off' }, { name: ' Shop' })).toMatchObject([
      { field: 'clusters.0.nodes' },
      { field: 'clusters.0.pol' },
      { field: 'clusters.1.name', code: 'duplicate' },
    ]);
  });

  it('is read as people write it, and the JSON Schema accepts the same', async () => {
    await created({ ...SHOP, parameters: { statement_timeout: '150', jit: 'off' } });
    const documents = [
      { version: '18.1', mode: 'Primary-Replica', replication: 'ASYNC', pool: false, window: false, autoFailover: 'YES', terminationProtection: 'off' },
      { engine: 'Postgres', version: 18, pool: 'off', window: 'off', parameters: { STATEMENT_TIMEOUT: 150, jit: false }, maxLagMs: 60_000, locale: 'c.utf8' },
      (await exportOf()).document,
    ].map((fields) => ({ ...fields, name: 'SHOP' }));
    for (const document of documents) expect(await scene.compare(document)).toMatchObject({ result: 'unchanged' });
    expect(await isValid([...documents, FULL])).toBe(true);
  });

  it('turns capture on as it does any switch', async () => {
    const documents = [{}, true, 'On'].map((cdc) => ({ ...SHOP, cdc }));
    for (const document of documents) expect(keysOf(await scene.compare(document))).toContain('cdc:the login');
    expect(await isValid(documents)).toBe(true);
  });

  it('may have 1000 large documents, and no more', async () => {
    const users = Array.from({ length: 30 }, (_, at) => ({ name: `application_${at}` }));
    const clusters = Array.from({ length: 1001 }, (_, at) => ({ ...FULL, users, engine: undefined, name: `shop-${at}` }));
    expect(JSON.stringify(clusters).length).toBeGreaterThan(1024 ** 2);
    expect(await errorsOf(...clusters)).toMatchObject([{ field: 'clusters', code: 'too-big' }]);
    const { items } = (await scene.post({ clusters: clusters.slice(1) })).body;
    expect(items.map(({ name }: Reply['body']) => name)).toEqual(clusters.slice(1).map(({ name }) => name));
  }, 120_000);
});
