// If-Match on the real event store. The facts that a worker would record are written by the test.
import { randomBytes, randomUUID } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from '@jest/globals';
import { CLUSTER_FOLD, clusterStream, readBackups, setUpPendingDefault, type ExistingCluster, type Secrets } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { preconditionOf } from '../../../services/api/src/clusters/precondition.js';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, expectProblem, type Reply } from './api.harness.js';
import type { Headers } from './api.people-support.js';

let api: ApiHarness, secrets: Secrets, name: string, clusterId: string;
let nodes: { id: string; name: string }[];

const create = (headers: Headers = {}): Promise<Reply> => api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3 }, headers);
const deploy = async (): Promise<void> => {
  clusterId = (await create()).body.operation.cluster.id;
  ({ nodes } = await api.facts.deployed(clusterId));
};
const stateNow = async (): Promise<ExistingCluster> => (await api.store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
const tagNow = async (): Promise<Headers> => preconditionOf({ cluster: await stateNow(), backups: await readBackups(api.store, clusterId) });
const put = (part: string, body: object, headers?: Headers): Promise<Reply> => api.request('PUT', `/clusters/${name}/${part}`, body, headers);
const post = (part: string, body: object, headers?: Headers): Promise<Reply> => api.post(`/clusters/${name}/${part}`, body, headers);
const expectStale = (reply: Reply): Reply['body'] => expectProblem(reply, 412, 'cluster-changed');

beforeAll(async () => {
  api = await ApiHarness.open({
    backsUpByDefault: true,
    backups: new FakeBackups(new FakeWorld(), () => new Date()).ports,
    secrets: { get: (...given) => secrets.get(...given), put: (...given) => secrets.put(...given), ensure: (...given) => secrets.ensure(...given) },
  });
  secrets = new PostgresSecrets(api.store.pool, randomBytes(32));
}, 120_000);
beforeEach(async () => {
  name = `c-${randomUUID().slice(0, 8)}`;
  await deploy();
  await put('window', { day: 'sunday', time: '03:00' });
});
afterAll(() => api.close());

const CHANGES: Record<string, (headers: Headers) => Promise<Reply>> = {
  'add-node': (headers) => post('nodes', {}, headers),
  'remove-node': (headers) => api.request('DELETE', `/clusters/${name}/nodes/${nodes[2]!.name}`, { confirm: nodes[2]!.name }, headers),
  'restrict-access': (headers) => put('allowlist', { allow: ['127.0.0.0/8'] }, headers),
  'configure-cluster': (headers) => post('configure', { set: { work_mem: '8MB' } }, headers),
  'resize-cluster': (headers) => post('resize', { plan: 'MEDIUM-2C-4G' }, headers),
  'create-user': (headers) => post('users', { user: 'reports' }, headers),
  settings: (headers) => put('settings', { terminationProtection: true }, headers),
  window: (headers) => put('window', { day: 'monday' }, headers),
  'no window': (headers) => api.request('DELETE', `/clusters/${name}/window`, undefined, headers),
  repository: (headers) => put('backup-repository', { kind: 'local', url: '/srv/other' }, headers),
  retention: (headers) => put('backup-retention', { yearly: 10 }, headers),
  second: (headers) => put('second-repository', { kind: 'local', url: '/srv/second' }, headers),
  schedule: (headers) => put('backup-schedule', { kind: 'local', everyMs: 6 * 3_600_000 }, headers),
};

describe.each(Object.entries(CHANGES))('%s', (_, send) => {
  it('is done for one of several at the same time, and afterwards only repeated for its key', async () => {
    const tag = await tagNow();
    const callers = ['a', 'b', 'c'].map((key) => ({ ...tag, 'idempotency-key': key }));
    const replies = await Promise.all(callers.map(send));
    expect(replies.map(({ body }) => body.code ?? 'done').sort()).toEqual(['cluster-changed', 'cluster-changed', 'done']);
    const winner = replies.findIndex(({ status }) => status < 300);
    if (replies[winner]!.status === 202) await api.facts.succeeded(clusterId);
    const before = await api.factCount();
    expectStale(await send(tag));
    expect([(await send(callers[winner]!)).body, await api.factCount()]).toEqual([replies[winner]!.body, before]);
  });

  it('hits neither a deleted cluster nor its successor', async () => {
    const tag = await tagNow();
    await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
    expect(expectStale(await send(tag)).detail).toContain('was deleted');
    await deploy();
    await put('window', { day: 'sunday', time: '03:00' });
    expectStale(await send(tag));
  });
});

it('notices a change that leaves the plan’s hash as it was', async () => {
  const [tag, input] = [await tagNow(), { set: { work_mem: '8MB' } }];
  const { planHash } = (await post('plans', { operation: 'configure-cluster', input })).body;
  await api.facts.append(clusterId, { type: 'ParametersChanged', data: { clusterId, parameters: { work_mem: '64MB' } } });
  expectStale(await post('configure', { ...input, planHash }, tag));
  expectStale(await post('configure', { ...input, inWindow: true }, tag));
  expectStale(await post('backup-repository/default', {}, tag));
  expectStale(await api.post('/proposals', { operation: 'configure-cluster', cluster: name, input }, tag));
  expect((await post('configure', { ...input, planHash })).status).toBe(202);
});

it('creates a cluster once, also under the name of a deleted one', async () => {
  await api.facts.append(clusterId, { type: 'ClusterDeleted', data: { clusterId } });
  for (name of [name, 'never-used']) {
    const replies = await Promise.all([1, 2, 3].map(() => create(preconditionOf(undefined))));
    expect(replies.map(({ status }) => status).sort()).toEqual([202, 412, 412]);
  }
});

it('holds through the set-up of the default repository, a backup and a failover', async () => {
  const tag = await tagNow();
  const recording = { meta: { actor: 'system:test', correlationId: 'test' }, newId: randomUUID };
  expect((await setUpPendingDefault(specOf('postgresql'), api.dependencies, await stateNow(), recording)).repositories).toHaveLength(1);
  expect((await post('backups', {}, tag)).status).toBe(202);
  await api.facts.succeeded(clusterId);
  expect((await post('fail-over', { confirm: name }, tag)).status).toBe(202);
  await api.facts.succeeded(clusterId, { type: 'NodePromoted', data: { clusterId, nodeId: nodes[1]!.id, demotedId: nodes[0]!.id } } as never);
  expect((await put('settings', { terminationProtection: true }, tag)).status).toBe(200);
});

it('takes a list or a star, and never ignores another value', async () => {
  const tag = (await tagNow())['If-Match'];
  const replies = await Promise.all([`"other", ${tag}`, '*', `W/${tag}`, 'nonsense', ''].map((value) => put('settings', {}, { 'if-match': value })));
  expect(replies.map(({ status }) => status)).toEqual([200, 200, 412, 412, 412]);
});
