import { afterAll, afterEach, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { BorrowingScene } from '../support/borrowing-scene.js';
import { holdsSoon } from '../support/holds-soon.js';
import { SOON_MS, UPGRADE_LIMIT_MS } from '../support/major-upgrade-scene.js';
import { startS3 } from '../support/s3-server.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { TestStack } from '../support/test-stack.js';
import { stepStarted } from '../support/truth.js';
import { stopWriters } from '../support/write-through-endpoint.js';
import { startMakerMirror, type MakerMirror } from './maker-mirror.js';

/** `restore` or `upgrade`. */
const VARIANT = process.env['HOLDFAST_TEST_VARIANT'] ?? 'restore';
const NAME = 'borrow-ssh';
const REFUSAL = { code: 'not-enough-machines', detail: expect.stringContaining('--borrow-servers') };
jest.setTimeout(UPGRADE_LIMIT_MS);

let containers: SshContainers;
/** Not a host. It has the bucket or the mirror, and is a client. */
let outsider: { readonly address: string; readonly pid: number };
let mirror: MakerMirror | undefined;
let s3: Awaited<ReturnType<typeof startS3>> | undefined;
let stack: TestStack;
let scene: BorrowingScene;

beforeAll(async () => {
  containers = await startSshContainers();
  const start = () => containers.start({ preinstalled: 'postgresql' });
  const { address: outside } = await start();
  outsider = { address: outside, pid: await containers.initOf(outside) };
  if (VARIANT === 'upgrade') mirror = await startMakerMirror(outsider);
  stack = await TestStack.start(mirror?.env);
  scene = new BorrowingScene(stack, NAME, '18');
  for (const { address, user } of await Promise.all([1, 2, 3].map(start))) {
    const added = await stack.api.post('/hosts', { address, user, privateKey: containers.privateKey });
    expect((await stack.api.post(`/hosts/${String(added.body['id'])}/check`)).body).toMatchObject({ status: 'free' });
  }
  await stack.deploy(NAME, { provider: 'ssh', version: '15', replication: 'sync', address: containers.spareAddress(), noBackups: true });
});
afterEach(stopWriters);
afterAll(async () => {
  await stack?.stop();
  await s3?.stop();
  mirror?.stop();
  await containers?.stop();
});

const maintain = async (forMs: number): Promise<void> =>
  expect((await stack.api.request('PUT', `/clusters/${NAME}/maintenance`, { forMs, reason: 'a test' })).status).toBe(200);

const admitsClients = async (address = ''): Promise<boolean> =>
  (await containers.inside(outsider.address, 'sh', '-c', 'pg_isready -q -t 2 -h "$0"; echo $?', address)) === '0';

if (VARIANT === 'restore') {
  let input: object;
  beforeAll(async () => {
    s3 = await startS3(undefined, outsider);
    input = await scene.backUp({ ...s3.location, login: s3.login });
  });

  it('restores on three hosts, hides the copy from clients, and keeps the freed host from other clusters', async () => {
    expect((await stack.api.post(`/clusters/${NAME}/restore-in-place`, { confirm: NAME })).body).toMatchObject(REFUSAL);
    // Keeps the watcher from filling the freed host.
    await maintain(3_600_000);
    const { nodes } = await scene.cluster();
    const operation = await scene.beginRestore('', input);
    await stepStarted(stack, operation, 'start-copy', UPGRADE_LIMIT_MS);
    const [copy] = (await scene.cluster()).aside!.nodes;
    expect(nodes.find(({ address }) => address === copy.address)?.role).toBe('replica');
    await holdsSoon(async () => expect(await admitsClients(copy.address)).toBe(true), SOON_MS);
    expect((await scene.cluster()).swaps).toHaveLength(1);
    await scene.succeeded(operation);

    const other = { name: 'other', engine: 'postgresql', version: '15', provider: 'ssh', mode: 'single', nodes: 1 };
    expect((await stack.api.post('/clusters', other)).body).toMatchObject({ code: 'not-enough-machines', detail: expect.stringContaining('borrowed') });
    await maintain(0);
    await scene.revertsAndAccepts();
  });

  it('fails over while the copy is built, loses no write, and returns to three nodes', async () => {
    const { id, address = '' } = servingPrimaryOf(await scene.cluster());
    await scene.losesNothing(async () => {
      const operation = await scene.beginRestore('', input);
      await stepStarted(stack, operation, 'install-engine', UPGRADE_LIMIT_MS);
      await containers.kill(address);
      expect(await scene.ended(operation)).toMatchObject({ state: 'cancelled' });
      await holdsSoon(async () => expect(servingPrimaryOf(await scene.cluster()).id).not.toBe(id), SOON_MS);
      await containers.boot(address);
      await scene.has(3, 0);
    });
  });

  it('refuses a backup that does not fit one of the servers', async () => {
    await maintain(3_600_000);
    const { address = '' } = (await scene.cluster()).nodes.find(({ role }) => role === 'replica')!;
    await containers.inside(address, 'mount', '-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', '/var/lib/holdfast/data');
    const { body } = await stack.api.post(`/clusters/${NAME}/restore-in-place`, { confirm: NAME, ...input });
    await containers.inside(address, 'umount', '--lazy', '/var/lib/holdfast/data');
    expect(body).toMatchObject({ code: 'host-too-small' });
  });
}

if (VARIANT === 'upgrade') {
  it('upgrades on three hosts, rolls back and finishes, and loses no write', async () => {
    expect(await scene.ask('upgrade')).toMatchObject(REFUSAL);
    await scene.upgradesAndRollsBack();
  });
}
