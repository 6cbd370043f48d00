import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { grantorOf, holderOf, replicasOf, servingPrimaryOf } from '@holdfast/domain';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { SOON_MS, UPGRADE_LIMIT_MS, UpgradeScene } from '../support/major-upgrade-scene.js';
import { queryOnce, underPooledClients } from '../support/pooled-clients.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { TestStack } from '../support/test-stack.js';
import { onNode } from '../support/truth.js';
import { stopWriters } from '../support/write-through-endpoint.js';
import { startMakerMirror, type MakerMirror } from './maker-mirror.js';

const NAME = 'major-ssh';
jest.setTimeout(UPGRADE_LIMIT_MS);

let containers: SshContainers;
let mirror: MakerMirror;
let stack: TestStack;
let scene: UpgradeScene;

const addTwoHosts = async (): Promise<void> => {
  for (const { address, user } of await Promise.all([1, 2].map(() => containers.start({ preinstalled: 'postgresql' })))) {
    const added = await stack.api.post('/hosts', { address, user, privateKey: containers.privateKey });
    expect((await stack.api.post(`/hosts/${String(added.body['id'])}/check`)).body).toMatchObject({ status: 'free' });
  }
};

beforeAll(async () => {
  containers = await startSshContainers();
  const { address } = await containers.start();
  mirror = await startMakerMirror({ address, pid: await containers.initOf(address) });
  stack = await TestStack.start(mirror.env);
  scene = new UpgradeScene(stack, NAME, '18');
  await addTwoHosts();
  // Only this computer is listed, so the two sets must admit each other as peers.
  const access = { address: containers.spareAddress(), addressOn: 'replica', allow: [address.replace(/\d+$/, '1')], allowLockout: true };
  await stack.deploy(NAME, { provider: 'ssh', version: '15', nodes: 2, ...access });
  await run(stack, `clusters enable-pool ${NAME} --wait`);
  // Creates the writer’s table, which an upgrade would refuse.
  await scene.losesNothing(async () => undefined);
}, 2 * UPGRADE_LIMIT_MS);
afterAll(async () => {
  await stopWriters();
  await stack?.stop();
  mirror?.stop();
  await containers?.stop();
});

describe('a live upgrade over SSH, with an allowlist and the endpoint on nodes', () => {
  it('offers --offline while there are no spare hosts', async () => {
    expect(await scene.ask('upgrade')).toMatchObject({ code: 'not-enough-machines', detail: expect.stringContaining('--offline') });
    await addTwoHosts();
  });

  it.each(['upgrade', 'roll-back', 'upgrade'] as const)('keeps pooled clients and the holder, and moves the leases: %s', async (verb) => {
    const holderId = holderOf(await scene.cluster())?.id;
    const url = clientUrl((await stack.api.get(`/clusters/${NAME}/credentials`)).body, 'pooled');
    expect(await underPooledClients(url, () => scene.run(verb))).toMatchObject({ errors: [], missingCount: 0 });
    const cluster = await scene.cluster();
    expect([holderOf(cluster)?.id, cluster.endpoint?.leasedNodeId, grantorOf(cluster)]).toEqual([
      holderId,
      servingPrimaryOf(cluster).id,
      ...replicasOf(cluster),
    ]);
  });

  it('moves the endpoint off a standby node that is lost, and off one that is destroyed', async () => {
    await scene.losesNothing(async () => {
      const lost = holderOf(await scene.cluster());
      await holdsSoon(async () => expect(await scene.view()).toMatchObject({ canRollBack: true, replication: {} }), SOON_MS);
      await containers.kill(String(lost?.address));
      await holdsSoon(async () => expect(holderOf(await scene.cluster())?.version).toBe('18'), SOON_MS);
      await containers.boot(String(lost?.address));
      await scene.run('roll-back');
      await scene.run('finish');
    });
    const cluster = await scene.cluster();
    expect([cluster.version, holderOf(cluster)?.version, cluster.aside]).toEqual(['15', '15', undefined]);
  });
});

it('an offline upgrade over SSH keeps the hosts, the addresses and every write', async () => {
  const before = await scene.cluster();
  const url = clientUrl((await stack.api.get(`/clusters/${NAME}/credentials`)).body, 'pooled');
  await scene.losesNothing(() => scene.run('upgrade', { offline: true, withoutBackup: true }));
  const cluster = await scene.cluster();
  expect(cluster.nodes).toMatchObject(before.nodes.map(({ address, role }) => ({ address, role, status: 'active' })));
  expect([cluster.version, cluster.endpoint?.leasedNodeId]).toEqual(['18', servingPrimaryOf(cluster).id]);
  expect(await queryOnce(url, 'show server_version')).toEqual([{ server_version: expect.stringMatching(/^18\./) }]);
  const { rows } = await onNode(stack, cluster, servingPrimaryOf(cluster), (client) => client.query('select state from pg_stat_replication'));
  expect(rows).toEqual([{ state: 'streaming' }]);
});
