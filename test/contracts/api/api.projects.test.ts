// The boundary between projects, and the roles, on every route. The requests are made from the table of permissions and the OpenAPI document,
// so a new route is covered without a line here.
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join as joinPath } from 'node:path';
import { LOWEST_ROLES, PERMISSIONS } from '@holdfast/api';
import { alertsStream, readBackups, recordBackups, ROLES, type Alert, type ClusterEvent, type TakenBackup } from '@holdfast/domain';
import { PostgresMigrationReadings } from '@holdfast/infra/read-models';
import { OPERATIONS } from '@holdfast/workflows/operations';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { SOURCE } from '../../../domain/src/cluster/cluster.test-support.js';
import { repository } from '../../tidy/repository-files.js';
import { SseReader } from '../../support/sse-reader.js';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import { bearer, inProject, join, tokenOf, type Headers } from './api.people-support.js';
import { parametersOf, RequestSamples, type Sample } from './api.request-samples.js';

const ROUTES = [...Object.entries<string>(PERMISSIONS), ...OPERATIONS.map(({ route, permission }): [string, string] => [route, permission])].filter(([, permission]) => permission !== 'public');
/** They would sign the test out. */
const SIGN_OUTS = ['DELETE /v1/session', 'DELETE /v1/sessions'];
const OF_MEMBERS = ROUTES.filter(([route, permission]) => !LOWEST_ROLES.installation.includes(permission) && !SIGN_OUTS.includes(route)).map(([route]) => route);

const backups = new FakeBackups(new FakeWorld(), () => new Date());
const secrets = { put: async () => undefined, get: async () => '{}', ensure: async () => 'key' };
let api: ApiHarness;
let samples: RequestSamples;

beforeAll(async () => {
  api = await ApiHarness.open({ backups: backups.ports, secrets, rateLimits: { perToken: 1e6, perAddress: 1e6, failures: 1e6 } });
  api.project();
  await api.app.listen(0, '127.0.0.1');
  samples = new RequestSamples((await api.get('/openapi.json')).body);
  for (const name of ['red', 'blue']) await api.post('/projects', { name });
}, 60_000);
afterAll(() => api.close());

const send = ({ method, path, body }: Sample, caller: Headers): Promise<Reply> => api.request(method, `/${path}`, body, caller);

/** Waits until the lists have seen every fact. */
const listsAreCurrent = async (): Promise<void> => {
  const position = await api.store.settledHead();
  for (const list of ['clusters', 'operations', 'alerts', 'audit']) await api.getSeen(`/${list}?minPosition=${position}`);
};

/** A running cluster with a backup. Returns the values of the parameters of routes. */
const deploy = async (name: string, caller: Headers): Promise<Record<string, string[]>> => {
  const { operation } = (await api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3 }, caller)).body;
  const clusterId: string = operation.cluster.id;
  const { nodes } = await api.facts.deployed(clusterId);
  await api.facts.journal(operation.id, { type: 'StepStarted', data: { operationId: operation.id, clusterId, step: 'reserve', attempt: 1 } });
  await api.request('PUT', `/clusters/${name}/backup-repository`, { kind: 's3', url: 's3://bucket' }, caller);
  const at = new Date().toISOString();
  const backup: TakenBackup = {
    ...{ id: `b-${name}`, repositoryId: String((await readBackups(api.store, clusterId)).archiveId), origin: 'last', startedAt: at, durationMs: 1 },
    shape: { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 },
    parts: [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }],
  };
  await recordBackups(api.store, { clusterId, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, () => [{ type: 'BackupTaken', data: { backup } }]);
  const streams = [...['cluster', 'backups', 'credentials'].map((kind) => `${kind}-${clusterId}`), `operation-${operation.id}`, name];
  return { cluster: [name, clusterId], node: [nodes[1]!.name, nodes[1]!.id], operation: [operation.id], backup: [backup.id], stream: streams };
};

const deleteCluster = async ({ cluster: [name = '', id = ''] = [] }: Record<string, string[]>, caller: Headers): Promise<void> => {
  expect((await api.request('DELETE', `/clusters/${name}`, { confirm: name }, caller)).status).toBe(202);
  await api.facts.deleted(id);
};

const raiseAlert = ({ cluster: [name = '', clusterId = ''] = [] }: Record<string, string[]>, project: string): Promise<unknown> => {
  const at = new Date().toISOString();
  const texts = { cause: name, title: name, evidence: name, advice: name, command: name };
  const alert: Alert = { ...texts, id: `${clusterId}-700`, project, cluster: { id: clusterId, name }, rule: 'cpu', since: at, describedAt: at, nodeIds: [], operations: [], isAnnounced: true };
  return api.store.append(alertsStream(clusterId), 'any', [{ id: randomUUID(), type: 'AlertRaised', schemaVersion: 1, data: { clusterId, alert }, meta: { actor: 'test', correlationId: 'test' } }]);
};

const firstOf = (values: Record<string, string[]>): Record<string, string> => Object.fromEntries(Object.entries(values).map(([name, [first = '']]) => [name, first]));

describe.each([['red', 'default'], ['default', 'blue']])('the objects of project %s, for the owner of project %s', (project, otherProject) => {
  /** In every name that the victim gives. */
  const mark = `secret${project}`;
  let victim: Headers, attacker: Headers;
  /** The victim's objects, by the name of a route's parameter. */
  let objects: Record<string, string[]>;
  /** Every id that the victim is shown. */
  let ids: string[];
  let factsBefore: unknown;
  let clusters = 0;

  const factsOfVictim = async (): Promise<unknown> => {
    await listsAreCurrent();
    return (await api.get('/audit?limit=500', victim)).body.items.map(({ id, type }: { id: string; type: string }) => `${type} ${id}`);
  };
  /** What an answer shows of the victim, other than what the attacker has sent. */
  const leaksIn = (answer: unknown, sent = ''): string[] => [mark, ...ids].filter((secret) => !sent.includes(secret) && JSON.stringify(answer ?? '').includes(secret));

  beforeAll(async () => {
    victim = await join(api, project, `${mark}-owner`, 'owner');
    attacker = await tokenOf(api, await join(api, otherProject, 'mallory', 'owner'), { name: 'mallory' });
    const [running, deleted] = [await deploy(`${mark}-db`, victim), await deploy(`${mark}-gone`, victim)];
    await deleteCluster(deleted, victim);
    await api.get(`/clusters/${mark}-db/credentials`, victim);
    await raiseAlert(running, project);
    // Creates whatever else the routes can create: members, tokens, and so on.
    const others = OF_MEMBERS.filter((route) => route in PERMISSIONS && parametersOf(route).every((name) => name in running));
    for (const route of others.filter((each) => each.startsWith('POST'))) await send(samples.of(route, firstOf(running), mark), victim);
    const stuck = (await api.post(`/clusters/${mark}-db/nodes`, {}, victim)).body.operation.id;
    factsBefore = await factsOfVictim();
    const shown = await Promise.all(others.filter((route) => route.startsWith('GET') && !/events|audit|catalogue|credentials|password|logs/.test(route)).map((route) => send(samples.of(route, firstOf(running), mark), victim)));
    ids = [...new Set([...JSON.stringify(shown.map(({ body }) => body)).matchAll(/"id":"([^"]{12,})"/g)].map(([, id = '']) => id).concat(running['node']!, deleted['cluster']!))];
    objects = Object.fromEntries(Object.entries(running).map(([name, values]) => [name, [...values, ...deleted[name]!]]));
    objects['operation']!.push(stuck);
    objects['stream']!.push(...ids.flatMap((id) => [`token-${id}`, `session-${id}`]), `project-${project}`);
  }, 120_000);

  it('exist for their own project', async () => {
    expect(ids.length).toBeGreaterThan(10);
    for (const [list, values] of Object.entries({ clusters: objects['cluster']!, nodes: objects['node']!.slice(0, 2), operations: objects['operation']!, facts: objects['stream']!.slice(0, 5) })) {
      for (const value of values) expect([list, value, (await api.get(`/${list}/${value}`, victim)).status]).toEqual([list, value, 200]);
    }
  });

  it.each(OF_MEMBERS.filter((route) => parametersOf(route).length > 0))('are unknown in the path of %s, in the same words as what does not exist', async (route) => {
    const own = firstOf(await deploy(`own-${(clusters += 1)}`, attacker));
    for (const parameter of parametersOf(route)) {
      const ask = async (value: string): Promise<unknown> => {
        const { status, body } = await send(samples.of(route, { ...own, [parameter]: value }), attacker);
        return { status, code: body.code, detail: body.detail?.replaceAll(value, 'VALUE'), leaks: leaksIn(body, value) };
      };
      const ofNothing = await ask('nonesuch');
      // If this is 400, the sample's body is not valid: give the field an example.
      expect({ parameter, ...(ofNothing as object) }).toMatchObject({ parameter, status: 404 });
      for (const value of objects[parameter] ?? [mark, `${mark}-owner`, ...ids]) expect([value, await ask(value)]).toEqual([value, ofNothing]);
    }
  });

  it('are in no stream of events, from the first fact on', async () => {
    const reader = await SseReader.open(`${await api.app.getUrl()}/v1/events?health=true&after=`, attacker);
    await api.post('/members', { name: 'the-end', role: 'viewer' }, attacker);
    const events = await reader.take(1);
    while (!events.at(-1)?.data.includes('the-end')) events.push(...(await reader.take(1)));
    await reader.close();
    expect(events.length).toBeGreaterThan(100);
    expect(leaksIn(events)).toEqual([]);
    expect(events.filter(({ data }) => /^(?:token|host|machine)-/.test(String(JSON.parse(data).stream)) && JSON.parse(data).data.project !== otherProject)).toEqual([]);
  });

  it.each(['clusters?deleted=true&', 'operations?', 'audit?'])('are on no page of %s, also not after the victim’s cursor', async (list) => {
    await listsAreCurrent();
    const foreign = (await api.get(`/${list}limit=1`, victim)).body.nextCursor;
    expect(foreign).toBeDefined();
    expect(leaksIn((await api.get(`/${list}limit=500&cursor=${foreign}`, attacker)).body)).toEqual([]);
    for (let cursor: string | undefined = ''; cursor !== undefined; ) {
      const { status, body }: Reply = await api.get(`/${list}limit=500${cursor && `&cursor=${cursor}`}`, attacker);
      expect([status, leaksIn(body)]).toEqual([200, []]);
      cursor = body.nextCursor;
    }
  });

  it('are unknown at every time, and to a limited token of the installation', async () => {
    for (const cluster of objects['cluster']!) expectProblem(await api.get(`/clusters/${cluster}?at=${new Date().toISOString()}`, attacker), 404, 'unknown-cluster');
    const limited = bearer((await api.newToken({ permissions: ['cluster.read', 'operation.read', 'audit.read', 'token.read'] })).token);
    const shown = await Promise.all(['clusters?limit=500', 'operations?limit=500', `audit?limit=500&type=ClusterRequested,MemberInvited`, `facts/${objects['stream']![0]}`].map((path) => api.get(`/${path}`, limited)));
    expect(shown.map(({ body }) => leaksIn(body.items).length > 0)).toEqual(Array(4).fill(project === 'default'));
  });

  // Reads come first: what the attacker stores in their own project, such as a reason or the filter of an export, comes back in their lists.
  const byField = OF_MEMBERS.filter((route) => route !== 'GET /v1/events').sort((one, other) => Number(other.startsWith('GET')) - Number(one.startsWith('GET')));
  it.each(byField)('are not shown by %s, whichever field names them', async (route) => {
    const plain = samples.of(route, firstOf(await deploy(`own-${(clusters += 1)}`, attacker)));
    const values = [...objects['cluster']!.slice(0, 2), objects['node']![1]!, objects['operation']![0]!, objects['backup']![0]!];
    // The plain request is last, since it may start an operation, after which the cluster would refuse the others unread.
    for (const [sample, value] of [...values.flatMap((each) => samples.withEachField(route, plain, each).map((one) => [one, each] as const)), [plain, ''] as const]) {
      const { status, body } = await send(sample, attacker);
      expect({ sample, isError: status === 500, leaks: leaksIn(body, sample.method === 'GET' && route !== 'GET /v1/audit/export' ? value : values.join()) }).toEqual({ sample, isError: false, leaks: [] });
    }
  });

  it('are unchanged by all that', async () => {
    expect(await factsOfVictim()).toEqual(factsBefore);
  });
});

describe('two projects', () => {
  it('have their own names and their own Idempotency-Keys, also for one caller', async () => {
    const wish = { name: 'twin', engine: 'postgresql', version: '18', nodes: 3 };
    const ask = async (project: string) => (await api.post('/clusters', wish, { ...inProject(project), 'idempotency-key': 'same' })).body.operation;
    const operations = [await ask('default'), await ask('red'), await ask('blue')];
    expect(new Set(operations.flatMap(({ id, cluster }) => [id, cluster.id])).size).toBe(6);
    expect(await ask('red')).toEqual(operations[1]);
    await listsAreCurrent();
    expect((await api.get('/operations?cluster=twin', inProject('red'))).body.items).toMatchObject([{ id: operations[1].id }]);
    expect(new Set((await api.get('/audit?cluster=twin', inProject('red'))).body.items.map(({ stream }: { stream: string }) => stream))).toEqual(new Set([`cluster-${operations[1].cluster.id}`]));
  });

  it('keep the clusters that they restore or undelete', async () => {
    await deleteCluster(await deploy('phoenix', inProject('red')), inProject('red'));
    for (const [path, body] of [['restores', { name: 'phoenix-copy' }], ['undelete', {}]] as const) {
      const { id } = (await api.post(`/clusters/phoenix/${path}`, body, inProject('red'))).body.operation.cluster;
      expect([(await api.get(`/clusters/${id}`, inProject('red'))).status, (await api.get(`/clusters/${id}`)).status]).toEqual([200, 404]);
    }
  });

  it('cannot put a repository into a folder of the control plane’s computer', async () => {
    const owner = await join(api, 'blue', 'folders', 'owner');
    await deploy('folders', owner);
    const configure = (body: object, caller: Headers) => api.request('PUT', '/clusters/folders/backup-repository', body, caller);
    for (const kind of ['local', 'borg']) expectProblem(await configure({ kind, url: '/var/lib/holdfast' }, owner), 403, 'forbidden');
    expect([(await configure({ kind: 'local' }, owner)).status, (await configure({ kind: 'local', url: '/srv/backups' }, inProject('blue'))).status]).toEqual([200, 200]);
  });
});

describe('the roles', () => {
  /** Not derived from the code, so that no role gains a permission by accident. */
  const expected: Record<string, string[]> = JSON.parse(readFileSync(joinPath(repository, 'test/contracts/api/expected-roles.json'), 'utf8'));
  const callers: Record<string, Headers> = {};
  beforeAll(async () => {
    await api.post('/projects', { name: 'roles' });
    for (const role of ROLES) callers[role] = await join(api, 'roles', role, role);
  });

  it('have the permissions that expected-roles.json lists', () => {
    expect(expected).toEqual(Object.fromEntries(Object.entries(LOWEST_ROLES).map(([role, permissions]) => [role, permissions.toSorted()])));
  });

  it.each(ROUTES.filter(([route]) => route !== 'GET /v1/events' && !SIGN_OUTS.includes(route)))('that may use %s are those with %s', async (route, permission) => {
    const lowest = permission === 'signed-in' ? 0 : ROLES.findIndex((role) => expected[role]?.includes(permission));
    const refused: string[] = [];
    for (const role of ROLES) {
      const before = await api.factCount();
      const { status, body } = await send({ ...samples.of(route, {}), body: route.startsWith('GET') ? undefined : { unknown: true } }, callers[role]!);
      if (status !== 401 && body.code !== 'forbidden') continue;
      refused.push(role);
      expect(await api.factCount()).toBe(before);
    }
    expect(refused).toEqual(lowest < 0 ? ROLES : ROLES.slice(0, lowest));
  });

  it('see the row at which a migration fails only with migration.logs', async () => {
    const { id: clusterId } = (await api.post('/clusters', { name: 'moving', engine: 'postgresql', version: '18', nodes: 3 }, callers['admin'])).body.operation.cluster;
    await api.facts.deployed(clusterId);
    await api.post('/clusters/moving/nodes', {}, callers['admin']);
    const facts = { MigrationConfigured: { configuredBy: 'op-0123456789ab', source: SOURCE }, MigrationValidated: { method: 'live', checks: [] }, MigrationStarted: { accepted: [] }, MigrationReady: {} };
    await api.facts.succeeded(clusterId, ...Object.entries(facts).map(([type, data]) => ({ type, data: { clusterId, ...data } }) as ClusterEvent));
    const problem = 'DETAIL: Key (mail)=(ana@example.org) already exists.';
    await new PostgresMigrationReadings(api.store.pool).write(clusterId, { replication: { at: new Date().toISOString(), writer: 'source', problem } });
    const seenBy = async (role: string) => (await api.get('/clusters/moving/migrations/current', callers[role])).body.migration.replication;
    expect(await seenBy('operator')).toMatchObject({ state: 'broken', problem });
    expect(await seenBy('viewer')).toMatchObject({ state: 'broken', problem: expect.not.stringContaining('ana@') });
  });

  it('cannot reach further through a field, or by answering another’s operation', async () => {
    const { operator, admin } = callers;
    await deploy('guarded', admin!);
    const { operation } = (await api.request('DELETE', '/clusters/guarded', { confirm: 'guarded' }, admin)).body;
    const replies = [
      await api.request('PUT', '/clusters/guarded/settings', { terminationProtection: false }, operator),
      await api.request('PUT', '/clusters/guarded/settings', { autoFailover: false }, callers['viewer']),
      await api.get('/clusters/guarded/credentials?login=administrator', operator),
      await api.request('DELETE', '/clusters/guarded', { confirm: 'guarded', noBackup: true }, admin),
      await api.post(`/operations/${operation.id}/retry`, { step: 'any' }, operator),
    ];
    for (const reply of replies) expectProblem(reply, 403, 'forbidden');
  });
});
