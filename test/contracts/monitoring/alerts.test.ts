// Alerts from readings and facts to messages: the real API, event store and projector, an HTTP server, and the mail server aiosmtpd.
import { spawn, type ChildProcess } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, isIP, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { readConfiguration } from '@holdfast/infra/configuration';
import { notifiersFor, ProjectChannels } from '@holdfast/infra/notifiers';
import { pino } from 'pino';
import { run } from '../../../services/cli/src/run.js';
import { Notifications } from '../../../services/worker/src/background/alerts/notifications.js';
import { installMissing } from '../../support/debian-packages.js';
import { freePorts } from '../../support/free-ports.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { AlertScene, receiveWebhooks } from './alerts.scene.js';
import { ApiHarness, expectProblem } from '../api/api.harness.js';
import { inProject, join as joinProject, type Headers } from '../api/api.people-support.js';

jest.setTimeout(120_000);

const home = mkdtempSync(join(tmpdir(), 'holdfast-alerts-'));
let api: ApiHarness;
let scene: AlertScene;
let hooks: Awaited<ReturnType<typeof receiveWebhooks>>;
let smtp: ChildProcess;
let smtpUrl: string;
let mails = '';
let log = '';

beforeAll(async () => {
  await installMissing({ aiosmtpd: 'python3-aiosmtpd' });
  const [port = 0] = await freePorts(1);
  smtpUrl = `smtp://127.0.0.1:${port}`;
  smtp = spawn('aiosmtpd', ['--nosetuid', '--listen', `127.0.0.1:${port}`], { env: { ...process.env, PYTHONUNBUFFERED: '1' } });
  smtp.stdout?.on('data', (piece) => (mails += String(piece)));
  [api, hooks] = await Promise.all([ApiHarness.open(), receiveWebhooks()]);
  api.project();
  await api.app.listen(0, '127.0.0.1');
  writeFileSync(join(home, 'admin-token'), api.token);
  scene = new AlertScene(api);
  await holdsSoon(async () => void (await once(connect(port, '127.0.0.1').end().resume(), 'connect')));
}, 600_000);
afterAll(async () => {
  smtp.kill();
  hooks.server.close();
  await api.close();
  rmSync(home, { recursive: true });
});

let projects = 0;
const newProject = async (): Promise<Headers> => inProject((await api.post('/projects', { name: `team-${(projects += 1)}` })).body.name);
const addWebhook = async (project: Headers, name: string): Promise<string> => (await api.post('/alert-channels', { kind: 'webhook', name, url: `${hooks.url}/${name}` }, project)).body.secret;
const open = async (project: Headers) => (await api.get('/alerts', project)).body.items;
const subjects = (name: string): string[] => hooks.accepted(`/${name}`).map(({ subject }) => subject);

/** Runs two new workers' senders until the assertions hold. */
const sendUntil = async (assertions: () => unknown, env: NodeJS.ProcessEnv = {}): Promise<void> => {
  const stop = new AbortController();
  const { store, dependencies } = api;
  const notifiers = notifiersFor(readConfiguration(env, REPOSITORY_ROOT).notifications);
  const workers = [1, 2].map(() => new Notifications({ store, pool: store.pool }, notifiers, scene.clock, pino({}, { write: (line) => void (log += line) }), dependencies.alerts.channels).run(stop.signal));
  try {
    await holdsSoon(async () => void (await assertions()));
  } finally {
    stop.abort();
    if (Object.values(hooks.answers).includes(0)) hooks.server.closeAllConnections();
    await Promise.all(workers);
  }
};

describe('a dead primary', () => {
  it('is one mail and one signed webhook, with two workers and over restarts, and one of each when it is over', async () => {
    const [project, other] = [await newProject(), await newProject()];
    const secret = await addWebhook(project, 'pager');
    await addWebhook(other, 'stranger');
    await api.post('/alert-channels', { kind: 'mail', name: 'on-call', url: smtpUrl, from: 'holdfast@example.org', to: ['dba@example.org'] }, project);
    const shop = await scene.deploy('shop', project);
    const [first, second] = shop.nodes;
    const end = (type: string, kind: string) => scene.record(`cluster-${shop.id}`, type, { clusterId: shop.id, operationId: `op-${kind}`, kind, step: 'start', problem: { code: 'x', message: 'It does not answer.\na line of the log' } });

    await scene.see(shop, 'unreachable', 'healthy', 'healthy');
    await scene.record(`cluster-${shop.id}`, 'NodePromoted', { clusterId: shop.id, nodeId: second?.id, demotedId: first?.id });
    await end('OperationSucceeded', 'fail-over-cluster');
    await scene.record(`backups-${shop.id}`, 'BackupProblemFound', { clusterId: shop.id, problem: `Archiving on ${first?.name}: it does not answer.` });
    await scene.pass(10);
    await sendUntil(() => expect(subjects('pager')).toHaveLength(1));
    scene.restart();
    await end('OperationFailed', 'repair-cluster');
    await scene.pass(10);
    expect(await open(project)).toMatchObject([{ state: 'firing', rule: 'node-down', operationIds: ['op-fail-over-cluster', 'op-repair-cluster'] }]);

    await scene.see(shop, 'healthy');
    await scene.record(`backups-${shop.id}`, 'BackupProblemSolved', { clusterId: shop.id });
    await scene.pass(10);
    const expected = [`critical: shop: ${first?.name} is down`, `resolved: shop: ${first?.name} is down`];
    await sendUntil(() => expect([subjects('pager'), [...mails.matchAll(/^Subject: \[Holdfast] (.*)/gm)].map((match) => match[1])]).toEqual([expected, expected]));
    expect([subjects('stranger'), await open(project)]).toEqual([[], []]);
    expect(hooks.accepted('/pager')[0].text).toMatch(/Since: .*A replica took over.*What to do: .*Command: \.\/holdfast --project team-1 clusters show shop/s);
    expect(JSON.stringify(hooks.accepted('/pager'))).not.toContain('a line of the log');
    for (const { headers, body } of hooks.posts) {
      expect(headers['webhook-signature']).toBe(`v1,${createHmac('sha256', Buffer.from(secret.slice(6), 'base64')).update([headers['webhook-id'], headers['webhook-timestamp'], body].join('.')).digest('base64')}`);
    }
  });
});

describe('rules', () => {
  it("fire at a project's own limit, and find stuck operations, backups, certificates and replicas that differ", async () => {
    const [strict, usual] = [await newProject(), await newProject()];
    const [cluster, same] = [await scene.deploy('disk', strict), await scene.deploy('disk', usual)];
    expect((await api.request('PUT', '/alert-rules/disk', { limit: 50 }, strict)).body).toMatchObject({ limit: 50, forSeconds: 60, isDefault: false });
    const full = { diskUsedBytes: 60, diskTotalBytes: 100 };
    scene.values.set(same.nodes[1]!.id, { clusterId: same.id, values: full }).set(cluster.nodes[1]!.id, { clusterId: cluster.id, values: full });
    for (const [name, values] of Object.entries({ cpu: { cpuPercent: 95 }, memory: { memoryUsedBytes: 19, memoryTotalBytes: 20 }, connections: { connections: 99, connectionsMax: 100 }, lag: { lagSeconds: 70 } })) {
      const { id, nodes } = await scene.deploy(name, strict);
      scene.values.set(nodes[1]!.id, { clusterId: id, values });
    }
    const [expiring, differing, busy] = [await scene.deploy('expiring', strict), await scene.deploy('differing', strict), await scene.deploy('busy', strict)];
    const soon = new Date(Date.now() + 3 * 86_400_000).toISOString();
    await api.facts.append(expiring.id, { type: 'NodeCertified', data: { clusterId: expiring.id, nodeId: expiring.nodes[0]!.id, issuedAt: soon, expiresAt: soon, names: [], onlyEncrypted: false } });
    await api.facts.append(differing.id, { type: 'NodeCompared', data: { clusterId: differing.id, nodeId: differing.nodes[1]!.id, differs: 'data' } });
    const { id: operationId } = (await api.post('/clusters/busy/nodes', {}, strict)).body.operation;
    const step = { operationId, clusterId: busy.id, step: 'clone-data' };
    await api.facts.journal(operationId, { type: 'OperationStuck', data: { ...step, undoing: false, problem: { code: 'x', message: 'No.' }, answers: ['retry'] } });
    await scene.record(`backups-${busy.id}`, 'BackupProblemFound', { clusterId: busy.id, problem: 'A backup is overdue.' });
    await scene.pass(20);
    const rules = async (): Promise<string[]> => (await open(strict)).map(({ rule }: { rule: string }) => rule).sort();
    expect([await rules(), await open(usual)]).toEqual([['backups', 'certificate', 'connections', 'cpu', 'degraded', 'disk', 'lag', 'memory', 'operation-stuck'], []]);
    expect((await api.get('/alerts?cluster=disk', strict)).body).toMatchObject({ firing: 9, items: [{ measure: { value: 60, limit: 50, unit: '%' } }] });

    // The samples end, and nothing says that the values have fallen.
    scene.values.clear();
    await api.facts.journal(operationId, { type: 'OperatorAnswered', data: { ...step, verb: 'retry', actor: 'ann' } });
    await scene.pass(20);
    expect(await rules()).toEqual(['backups', 'certificate', 'connections', 'cpu', 'degraded', 'disk', 'lag', 'memory']);
  });

  it('refuse what makes no sense', async () => {
    expectProblem(await api.request('PUT', '/alert-rules/constructor', {}), 404, 'unknown-rule');
    expectProblem(await api.request('PUT', '/alert-rules/disk', { limit: 101 }), 422, 'limit-too-high');
    expectProblem(await api.request('PUT', '/alert-rules/disk', { forSeconds: -1 }), 400, 'malformed-request');
  });
});

describe('alerts go on', () => {
  const sql = (text: string, ...values: unknown[]) => api.store.pool.query(text, values);

  it('when one cluster cannot be evaluated, and the worker says so', async () => {
    const project = await newProject();
    const [broken, other] = [await scene.deploy('broken', project), await scene.deploy('other', project)];
    for (const cluster of [broken, other]) await scene.see(cluster, 'healthy', 'unreachable');
    await scene.projected();
    const renameNodes = (from: string, to: string) => sql('update read_models.clusters set state = state - $2 || jsonb_build_object($3::text, state -> $2) where id = $1', broken.id, from, to);
    await renameNodes('nodes', 'lost');
    await scene.pass(1);
    expect(await open(project)).toMatchObject([{ cluster: { name: 'other' }, command: `./holdfast --project ${project['holdfast-project']} clusters show other` }]);
    expect(() => scene.workers[0]!.check()).toThrow('1 of the clusters');
    await renameNodes('lost', 'nodes');
    await scene.pass(1);
    expect([(await open(project)).length, scene.workers[0]!.check()]).toEqual([2, expect.any(String)]);
  });

  it('while the read models are of an earlier version, and none ends then', async () => {
    const project = await newProject();
    await addWebhook(project, 'upgrading');
    const cluster = await scene.deploy('shop', project);
    await scene.record(`backups-${cluster.id}`, 'BackupProblemFound', { clusterId: cluster.id, problem: 'The bucket is full.' });
    await scene.pass(5);
    await sql('update read_models.generation set version = version - 1; alter table read_models.alert_rules rename to former_rules');
    try {
      await scene.see(cluster, 'healthy', 'unreachable');
      await scene.pass(5);
      await sendUntil(() => expect(subjects('upgrading')).toEqual(['critical: shop: its backups are failing', `critical: shop: ${cluster.nodes[1]?.name} is down`]));
      expect(await open(project)).toHaveLength(2);
      expect(() => scene.workers[0]!.check()).toThrow('rebuilt');
    } finally {
      await sql('update read_models.generation set version = version + 1; alter table read_models.former_rules rename to alert_rules');
    }
  });

  it('without a list that grows for ever', async () => {
    const project = await newProject();
    const { id, nodes } = await scene.deploy('shop', project);
    await scene.see({ id, nodes }, 'healthy', 'unreachable');
    await scene.pass(1);
    const [{ alert }] = (await sql('select alert from read_models.alerts where cluster_id = $1', id)).rows;
    for (let number = 2; number <= 105; number += 1) await scene.record(`alerts-${id}`, 'AlertResolved', { clusterId: id, alert: { ...alert, id: `${id}-${number}`, resolved: { at: alert.since, because: 'Over.' } } });
    await scene.projected();
    const kept = (await sql('select id from read_models.alerts where cluster_id = $1 order by version', id)).rows.map((row) => row.id);
    expect([kept.length, kept[0], kept[1]]).toEqual([101, `${id}-1`, `${id}-6`]);
  });
});

describe('a channel', () => {
  it('that refuses one message gets the others; one that refuses all loses none', async () => {
    const project = await newProject();
    for (const name of ['picky', 'locked']) await addWebhook(project, name);
    hooks.answers['/locked'] = 403;
    const clusters = [await scene.deploy('poison', project), await scene.deploy('shop', project)];
    for (const cluster of clusters) await scene.see(cluster, 'healthy', 'unreachable').then(() => scene.pass(1));
    await scene.see(clusters[1]!, 'healthy', 'healthy');
    await scene.pass(2);
    const expected = ['critical', 'resolved'].map((word) => `${word}: shop: ${clusters[1]?.nodes[1]?.name} is down`);
    const skipped = async () => (await api.get('/audit?type=AlertMessageSkipped', project)).body.items.map(({ sentence }: { sentence: string }) => sentence);
    await sendUntil(async () => expect([subjects('picky'), await skipped()]).toEqual([expected, [expect.stringMatching(/picky refused.*critical: poison/)]]));
    hooks.answers['/locked'] = 200;
    await sendUntil(() => expect(subjects('locked')).toEqual(expected));
  });

  it('that hangs or refuses delays no other, says why, and gets everything when it is back days later', async () => {
    const project = await newProject();
    for (const name of ['hangs', 'refuses', 'works']) await addWebhook(project, name);
    Object.assign(hooks.answers, { '/hangs': 0, '/refuses': 307 });
    const cluster = await scene.deploy('shop', project);
    for (const condition of ['unreachable', 'healthy'] as const) {
      await scene.see(cluster, 'healthy', condition);
      await scene.pass(10);
    }
    const failing = async () => (await api.get('/alert-channels', project)).body.items.map((channel: { failing?: { problem: string } }) => channel.failing?.problem);
    await sendUntil(async () => expect([subjects('works').length, await failing()]).toEqual([2, [undefined, expect.stringContaining('answered with status 307'), undefined]]));
    scene.aheadMs += 3 * 86_400_000;
    Object.assign(hooks.answers, { '/hangs': 200, '/refuses': 200 });
    await sendUntil(async () => expect([subjects('hangs'), subjects('refuses'), await failing()]).toEqual([subjects('works'), subjects('works'), [undefined, undefined, undefined]]));
    scene.aheadMs -= 3 * 86_400_000;
    expect(hooks.posts.map(({ path }) => path)).not.toContain('/elsewhere');
  });

  it('gets the ends of its own project’s operations, if it has asked for them', async () => {
    const [ours, theirs] = [await newProject(), await newProject()];
    await api.post('/alert-channels', { kind: 'webhook', name: 'ends', url: `${hooks.url}/ends`, reports: ['operations'] }, ours);
    await addWebhook(ours, 'plain');
    await scene.deploy('theirs', theirs);
    await scene.see(await scene.deploy('ours', ours), 'healthy', 'unreachable');
    await scene.pass(1);
    await scene.deploy('last', ours);
    const ends = ['ours', 'last'].map((name) => `deploy-cluster of ${name}: succeeded`);
    await sendUntil(() => expect([subjects('ends'), subjects('plain')]).toEqual([ends, [expect.stringContaining('critical: ours')]]));
  });

  it('of the environment gets alerts only if HOLDFAST_NOTIFY says so', async () => {
    const env = { HOLDFAST_WEBHOOK_URL: `${hooks.url}/environment`, HOLDFAST_WEBHOOK_SECRET: `whsec_${randomBytes(32).toString('base64')}` };
    await sendUntil(async () => expect((await api.store.pool.query(`select from notifications.checkpoints where channel = 'webhook'`)).rowCount).toBe(1), env);
    const types = (): string[] => hooks.accepted('/environment').map(({ type }) => type);
    const cluster = await scene.deploy('shop', await newProject());
    await scene.see(cluster, 'healthy', 'unreachable');
    await scene.pass(1);
    await scene.deploy('later', await newProject());
    await sendUntil(() => expect(types()).toEqual(['operation.succeeded', 'operation.succeeded']), env);
    await scene.deploy('last', await newProject());
    await scene.see(cluster, 'healthy', 'healthy');
    await scene.pass(2);
    await sendUntil(() => expect(types().slice(2)).toEqual(['alert.resolved']), { ...env, HOLDFAST_NOTIFY: 'alerts' });
  });

  it('shows its secrets nowhere, and destroys them when it is removed', async () => {
    const project = await newProject();
    const secret = `whsec_${randomBytes(32).toString('base64')}`;
    const replies = [
      await api.post('/alert-channels', { kind: 'webhook', name: 'hook', url: 'http://127.0.0.1:9/hidden-path', secret }, project),
      await api.post('/alert-channels', { kind: 'mail', name: 'mail', url: smtpUrl.replace('//', '//user:hidden-password@'), from: 'a@example.org', to: ['b@example.org'] }, project),
      await api.post('/alert-channels/hook/test', undefined, project),
      await api.post('/alert-channels/mail/test', undefined, project),
      await api.get('/alert-channels', project),
    ];
    expect(replies.slice(2, 4).map(({ body }) => body)).toEqual([{ delivered: false, problem: expect.stringContaining('ECONNREFUSED') }, { delivered: false, problem: expect.stringContaining('STARTTLS') }]);
    const everything = JSON.stringify([replies, api.log, log, (await api.store.pool.query('select data from event_store.events')).rows]);
    expect([everything.includes('hidden-'), everything.includes(secret)]).toEqual([false, false]);
    await api.request('DELETE', '/alert-channels/hook', undefined, project);
    await api.request('DELETE', '/alert-channels/mail', undefined, project);
    expect((await api.store.pool.query('select from secrets.secrets where reference ~ $1', [`${replies[0]?.body.id}|${replies[1]?.body.id}`])).rowCount).toBe(0);
  });

  // The rule alone, which connects nowhere: if it were broken, a test through the API could reach these addresses.
  it.each([
    ...['0.0.0.0', '[::1]', '[::]', '[::ffff:10.0.0.1]', '[::10.0.0.1]', '[64:ff9b::a00:1]', '[2002:a00:1::]', '[fd00:ec2::254]', '[fe80::1]'],
    ...['169.254.169.254', '10.0.0.1', '172.17.0.1', '192.168.1.1', '100.100.100.200', 'nowhere.invalid'],
  ])('may not have the host %s', async (host) => {
    const resolve = async (name: string) => (isIP(name) === 0 ? [] : [{ address: name, family: isIP(name) }]);
    const channels = new ProjectChannels({ get: async () => '', put: async () => undefined, destroy: async () => undefined }, ['127.0.0.1'], resolve);
    await expect(channels.check(new URL(`https://${host}/`))).rejects.toMatchObject({ name: 'DestinationRefused' });
  });

  it.each(['http://127.0.0.2/', 'http://2130706434/', 'http://0x7f.2/', 'smtp://127.0.0.2', 'smtp://0x7f.2'])('cannot lead to %s', async (url) => {
    const body = url.startsWith('smtp') ? { kind: 'mail', from: 'a@example.org', to: ['b@example.org'] } : { kind: 'webhook' };
    expectProblem(await api.post('/alert-channels', { ...body, name: 'probe', url }), 422, 'destination-refused');
  });

  it.each([{ url: 'smtp://127.0.0.1/?sendmail=true&path=sh' }, { url: 'file:///etc/passwd' }, { to: ['a@example.org\r\nBcc: b@example.org'] }])('cannot have %j', async (wrong) => {
    expectProblem(await api.post('/alert-channels', { kind: 'mail', name: 'probe', url: smtpUrl, from: 'a@example.org', to: ['b@example.org'], ...wrong }), 400, 'malformed-request');
  });

  it.each(['webhook', 'mail'] as const)('of kind %s connects to the address that was checked, and checks it for each message', async (kind) => {
    const answers = [['127.0.0.1'], ['127.0.0.1', '127.0.0.2']];
    const address = { kind, url: (kind === 'mail' ? smtpUrl : `${hooks.url}/rebound`).replace('127.0.0.1', 'rebinds.invalid'), secret: 'whsec_AAAA', from: 'a@example.org', to: 'b@example.org' };
    const secrets = { get: async () => JSON.stringify(address), put: async () => undefined, destroy: async () => undefined };
    const notifier = new ProjectChannels(secrets, ['127.0.0.1'], async () => (answers.shift() ?? []).map((each) => ({ address: each, family: 4 }))).notifier('id');
    const message = { id: '1', type: 'test', timestamp: '', subject: 'Test', text: '', data: {} };
    await notifier.send(message);
    await expect(notifier.send(message)).rejects.toThrow('is not public');
  });

  it.each([
    ['http', { kind: 'webhook' }, 'HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n', 'no answer within'],
    ['smtp', { kind: 'mail', from: 'a@example.org', to: ['b@example.org'] }, `220 Hello\r\n${'\n'.repeat(100_000)}`, 'sent too much'],
  ])('gives up on a hostile %s server', async (scheme, channel, answer, problem) => {
    const server = createServer((socket) => socket.on('error', () => undefined).resume().write(answer));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const project = await newProject();
    await api.post('/alert-channels', { ...channel, name: 'hostile', url: `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}` }, project);
    expect((await api.post('/alert-channels/hostile/test', undefined, project)).body).toEqual({ delivered: false, problem: expect.stringContaining(problem) });
    // The server closes only when its client has disconnected.
    await once(server.close(), 'close');
  });

  it('are resolved one at a time, so that a silent name server cannot hold up connections to the database', async () => {
    let [running, most] = [0, 0];
    const channels = new ProjectChannels({} as never, [], async () => {
      most = Math.max(most, (running += 1));
      await Promise.resolve();
      running -= 1;
      throw new Error('EAI_AGAIN');
    });
    await Promise.all(['a', 'b', 'c'].map((name) => expect(channels.check(new URL(`https://${name}.invalid`))).rejects.toThrow('cannot be resolved')));
    expect(most).toBe(1);
  });
});

describe('people', () => {
  it('answer alerts as their role allows, and find nothing of another project', async () => {
    const project = await newProject();
    const name = String(project['holdfast-project']);
    const [viewer, operator, stranger] = [await joinProject(api, name, 'vera', 'viewer'), await joinProject(api, name, 'otto', 'operator'), await joinProject(api, 'default', 'olga', 'owner')];
    const channel = (await api.post('/alert-channels', { kind: 'webhook', name: 'own', url: hooks.url }, project)).body.id;
    const cluster = await scene.deploy('shop', project);
    await scene.see(cluster, 'healthy', 'unreachable');
    await scene.pass(1);
    const [{ id }] = await open(viewer);
    const until = new Date(Date.now() + 86_400_000).toISOString();
    const foreign = [api.get(`/alerts/${id}`, stranger), api.post(`/alerts/${id}/acknowledge`, {}, stranger), api.post(`/alerts/${id}/mute`, { until }, stranger), api.post(`/alerts/${id}/unmute`, {}, stranger)];
    foreign.push(api.post(`/alert-channels/${channel}/test`, undefined, stranger), api.request('DELETE', `/alert-channels/${channel}`, undefined, stranger), api.get(`/facts/alerts-${cluster.id}`, stranger), api.get(`/facts/alerting-${name}`, stranger));
    expect((await Promise.all(foreign)).map(({ status }) => status)).toEqual(Array(8).fill(404));
    expect((await api.get(`/alerts?cluster=${cluster.id}`, stranger)).body).toEqual({ items: [], firing: 0 });
    const refused = [api.post(`/alerts/${id}/acknowledge`, {}, viewer), api.request('PUT', '/alert-rules/cpu', {}, operator), api.post('/alert-channels/own/test', undefined, operator)];
    expect((await Promise.all(refused)).map(({ status }) => status)).toEqual([403, 403, 403]);

    expectProblem(await api.post(`/alerts/${id}/mute`, { until: '2999-01-01T00:00:00Z' }, operator), 422, 'invalid-mute');
    expect((await api.post(`/alerts/${id}/mute`, { until }, operator)).body).toMatchObject({ state: 'muted', mutedUntil: until });
    await scene.pass(25 * 60);
    expect((await api.get(`/facts/alerts-${cluster.id}`, operator)).body.items).toMatchObject([{ type: 'AlertRaised' }, { type: 'AlertMuted', meta: { actor: `person:${name}/otto` } }, { type: 'AlertUnmuted', data: { isNews: true } }]);
  });

  it('do the same on the command line', async () => {
    const holdfast = async (...argv: string[]): Promise<string> => {
      let text = '';
      const out = { write: (piece: string) => void (text += piece) };
      const code = await run(['alerts', ...argv], { out, err: out, in: new PassThrough(), env: { HOLDFAST_HOME: home, HOLDFAST_API_URL: await api.app.getUrl() } });
      return `${code} ${text}`;
    };
    writeFileSync(join(home, 'url'), `${hooks.url}/cli\n`);
    expect(await holdfast('channels', 'add', 'cli', '--url-file', join(home, 'url'), '--reports', 'operations,alerts')).toMatch(/^0 whsec_/);
    expect([await holdfast('channels', 'test', 'cli'), subjects('cli')]).toEqual([expect.stringMatching(/^0 /), ['test of the channel cli']]);
    hooks.answers['/cli'] = 500;
    expect(await holdfast('channels', 'test', 'cli')).toMatch(/^1 .*status 500/);
    expect([await holdfast('channels', 'list'), await holdfast('channels', 'remove', 'cli')]).toEqual([
      `0 cli\twebhook\t127.0.0.1:${hooks.port}\t-\talerts,operations\n`,
      expect.stringMatching(/^0 .*cli.*removed/),
    ]);
    expect(await holdfast('rules', 'set', 'cpu', '--off', '--limit', '50', '--for', '2m')).toMatch(/^0 cpu\toff\t50 %\t2 min/);
    await holdfast('rules', 'set', 'cpu', '--default');
    expect(await holdfast('rules', 'list')).toContain('cpu\ton\t90 %');

    await scene.see(await scene.deploy('shop'), 'healthy', 'unreachable');
    await scene.pass(1);
    const [, id = ''] = /^0 (\S+)\tfiring\tshop/.exec(await holdfast('list')) ?? [];
    expect(await holdfast('show', id)).toMatch(/^0 shop: \S+ is down\n.*Command +\.\/holdfast clusters show shop/s);
    expect([await holdfast('acknowledge', id), await holdfast('mute', id, '--for', '8h'), await holdfast('unmute', id)].map((text) => /State +(\w+)/.exec(text)?.[1])).toEqual(['acknowledged', 'muted', 'acknowledged']);
  });
});

it('looks only at the clusters in trouble among 10,000', async () => {
  const { pool } = api.store;
  const { id } = await scene.deploy('model');
  await scene.pass(1);
  const evaluate = (aheadMs: number): Promise<number> => {
    scene.aheadMs += aheadMs;
    return scene.workers[0]!.evaluate();
  };
  const before = await evaluate(30_000);
  await pool.query(`insert into read_models.clusters (id, name, status, state, requested_at, changed_at) select 'c' || n, 'c' || n, status, state, now(), now() from read_models.clusters, generate_series(1, 10000) n where id = $1`, [id]);
  await pool.query(`insert into node_health.leases select 'c' || n, 'test', 'infinity' from generate_series(1, 10000) n;
    insert into node_health.readings select 'n' || n, 'c' || n / 3, 'healthy', '', now(), 'healthy' from generate_series(3, 30002) n`);
  await pool.query(`insert into node_health.samples (node_id, cluster_id, step_seconds, at, cpu_percent) select 'n' || n, 'c' || n / 3, 10, $1, 20 from generate_series(3, 30002) n`, [new Date(scene.clock.now().getTime() + 30_000)]);
  await pool.query('analyze');
  expect([await evaluate(30_000), (await evaluate(0)) <= before]).toEqual([before, true]);
});
