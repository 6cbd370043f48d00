// A real cluster outside the default project: its alerts from the watcher and the sampler to a webhook. It lasts minutes, since an alert ends only after a quiet one.
import { once } from 'node:events';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { servingPrimaryOf, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { receiveWebhooks } from '../contracts/monitoring/alerts.scene.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { readClusterById } from '../support/truth.js';

const LIMIT_MS = 300_000;
let stack: TestStack;
let hooks: Awaited<ReturnType<typeof receiveWebhooks>>;

beforeAll(async () => {
  [stack, hooks] = await Promise.all([TestStack.start({ HOLDFAST_CHANNEL_NETWORKS: '127.0.0.1', HOLDFAST_TERMINALS: 'local' }), receiveWebhooks()]);
}, LIMIT_MS);
afterAll(async () => {
  hooks.server.close();
  await stack.stop();
}, LIMIT_MS);

const TEAM = { 'holdfast-project': 'team' };
const inTeam = (path: string) => stack.api.request('GET', path, undefined, TEAM);
const holdfast = async (...argv: string[]): Promise<string> => {
  const result = await stack.cli('--project', 'team', ...argv);
  expect(result).toMatchObject({ exitCode: 0 });
  return result.stdout;
};
const addChannel = async (name: string, headers = {}): Promise<void> => expect((await stack.api.post('/alert-channels', { kind: 'webhook', name, url: `${hooks.url}/${name}` }, headers)).status).toBe(201);
/** These measure the computer that runs the test. */
const OF_THIS_COMPUTER = ['cpu', 'memory', 'disk', 'disk-filling'];
const messages = () => hooks.accepted('/pager').filter(({ data }) => !OF_THIS_COMPUTER.includes(data.rule));
let cluster: ExistingCluster;
let primary: ClusterNode;

it('a cluster of a project sends one message for a value that its server reports, and one for its end', async () => {
  await stack.api.post('/projects', { name: 'team' });
  await Promise.all([addChannel('pager', TEAM), addChannel('installation')]);
  await holdfast('clusters', 'deploy', 'alerted', '--engine', 'postgresql', '--version', '18', '--nodes', '3', '--provider', 'local', '--wait');
  cluster = await readClusterById(stack, String((await inTeam('/clusters/alerted')).body['id']));
  primary = servingPrimaryOf(cluster);
  await holdfast('alerts', 'rules', 'set', 'connections', '--limit', '0.1', '--for', '0');
  await holdsSoon(async () => expect(messages()).toMatchObject([{ type: 'alert.firing', data: { project: 'team', rule: 'connections', measure: { limit: 0.1 } } }]), LIMIT_MS);
  await holdfast(...messages()[0].data.command.replace('./holdfast --project team ', '').split(' '));
  await holdfast('alerts', 'rules', 'set', 'connections', '--off');
  await holdsSoon(async () => expect(messages()).toHaveLength(2), LIMIT_MS);
}, 2 * LIMIT_MS);

it('it fails over while more channels wait for the database than a worker has connections', async () => {
  await stack.api.post('/projects', { name: 'noisy' });
  const blocker = await stack.store.pool.connect();
  try {
    // This lock takes no transaction id, so it does not hold back the readers of facts.
    await blocker.query('begin; set local idle_in_transaction_session_timeout = 0; lock table notifications.checkpoints in share mode');
    for (let number = 0; number < 20; number += 1) await addChannel(`noise-${number}`, { 'holdfast-project': 'noisy' });
    const waiting = "select from pg_locks where not granted and relation = 'notifications.checkpoints'::regclass";
    await holdsSoon(async () => expect((await stack.store.pool.query(waiting)).rowCount).toBeGreaterThanOrEqual(4), LIMIT_MS);
    await loseMachine(stack, primary, 'local');
    await holdsSoon(async () => expect((await inTeam('/operations')).body['items']).toContainEqual(expect.objectContaining({ kind: 'fail-over-cluster', state: 'succeeded' })), LIMIT_MS);
  } finally {
    blocker.release(true);
  }
  await holdsSoon(async () => expect((await inTeam('/alerts')).body['items']).toContainEqual(expect.objectContaining({ evidence: expect.stringContaining('A replica took over') })), LIMIT_MS);
  await holdsSoon(async () => expect(messages()).toHaveLength(3), LIMIT_MS);
  await holdsSoon(async () => void (await holdfast('nodes', 'remove', primary.name, '--lost', '--confirm', primary.name, '--wait')), LIMIT_MS);
}, 3 * LIMIT_MS);

it('all of that is in its project, and no other finds it', async () => {
  const [alert] = (await inTeam('/alerts')).body['items'] as { id: string }[];
  const operations = ((await inTeam('/operations')).body['items'] as { id: string }[]).map(({ id }) => `/operations/${id}`);
  const survivor = cluster.nodes.find(({ id }) => id !== primary.id)!;
  const ofCluster = ['', '/metrics', `/nodes/${survivor.id}/logs`].map((rest) => `/clusters/${cluster.id}${rest}`);
  for (const path of [...ofCluster, ...operations, `/alerts/${alert?.id}`, `/audit?cluster=${cluster.id}`, `/facts/health-${cluster.id}`]) {
    expect([path, (await inTeam(path)).status, (await stack.api.get(path)).status]).toEqual([path, 200, 404]);
  }
  expect((await holdfast('audit', '--type', 'ClusterDeployed,NodePromoted,AlertRaised')).match(/\t(ClusterDeployed|NodePromoted|AlertRaised)\t/g)).toEqual(
    expect.arrayContaining(['\tClusterDeployed\t', '\tNodePromoted\t', '\tAlertRaised\t']),
  );
  for (const path of ['/clusters', '/operations', '/alerts', '/audit']) expect(JSON.stringify((await stack.api.get(path)).body)).not.toMatch(new RegExp(`${cluster.id}|alerted`));
  expect([await holdfast('audit', 'verify'), hooks.accepted('/installation')]).toEqual([expect.stringContaining('No tampering'), []]);
}, LIMIT_MS);

// The three ends each take a minute, so they share it.
it("after a worker was killed, the next one ends the failure's alert, records the end of a terminal, and reports a changed fact", async () => {
  const url = `${stack.api.url.replace('http', 'ws')}/v1/clusters/alerted/nodes/${cluster.nodes.find(({ id }) => id !== primary.id)?.id}/terminal`;
  const socket = new WebSocket(url, { headers: { authorization: `Bearer ${stack.api.token}`, ...TEAM } });
  expect(JSON.parse((await once(socket, 'message'))[0].data)).toHaveProperty('offset');
  socket.close(4000);
  await stack.kill('worker');
  await stack.store.pool.query(`begin; set local session_replication_role = replica; update event_store.events set meta = meta || '{"actor": "somebody"}' where type = 'NodePromoted'; commit`);
  await stack.startPart('worker');

  await holdsSoon(async () => expect(messages().at(-1)?.type).toBe('alert.resolved'), LIMIT_MS);
  expect(messages().slice(2).map(({ subject }) => subject)).toEqual([`critical: alerted: ${primary.name} is down`, `resolved: alerted: ${primary.name} is down`]);
  await holdsSoon(async () => expect((await inTeam('/audit?type=TerminalClosed')).body['items']).toMatchObject([{ data: { why: 'failed' } }]), LIMIT_MS);
  await holdsSoon(async () => expect(hooks.accepted('/installation')).toMatchObject([{ type: 'audit.failing', data: { kinds: expect.arrayContaining(['fact-changed']) } }]), LIMIT_MS);
  expect((await stack.cli('doctor')).stdout).toMatch(/audit.* not .*seals/);
  expect(await stack.cli('up')).toMatchObject({ exitCode: 0 });
}, 3 * LIMIT_MS);
