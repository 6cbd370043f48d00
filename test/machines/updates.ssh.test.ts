// A cluster under a writer is updated by the real apt, from a repository of the test's own.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { killWorkerInSteps } from '../support/kill-in-steps.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { readCluster, serversSayWhatFactsSay, stopWriters, writeThroughEndpoint } from '../support/truth.js';
import { packageWith, UpdateSource } from './update-source.js';

const PATIENCE_MS = 300_000;
jest.setTimeout(3 * PATIENCE_MS);

const SERVER = '/usr/lib/postgresql/15/bin/postgres';
/** Files in /srv tell it to fail, or to wait. */
const POSTINST = `#!/bin/sh
echo run >> /srv/runs
[ ! -e /srv/fail ] || { echo 'libexample cannot be set up' >&2; exit 1; }
while [ -e /srv/wait ]; do sleep 0.2; done
invoke-rc.d holdfast-haproxy restart
[ ! -e /srv/kernel ] || touch /boot/vmlinuz-99`;

const example = (version: string, postinst = '#!/bin/sh'): ReturnType<typeof packageWith> =>
  packageWith(version, { 'etc/example.conf': version, 'DEBIAN/conffiles': '/etc/example.conf\n', 'DEBIAN/postinst': postinst });

let scene: SshCluster;
let source: UpdateSource;
let [first, second, endpoint] = ['', '', ''];

const on = (address: string, script: string): Promise<string> => scene.containers.inside(address, 'sh', '-c', script);
const bootOf = (address: string): Promise<string> => on(address, "cut -d ' ' -f 22 /proc/1/stat");
const runsOf = (address: string): Promise<string> => on(address, "systemctl show -p InvocationID 'holdfast-postgres*' holdfast-haproxy");
const versionsOn = (address: string): Promise<string> => on(address, "dpkg-query -W -f '${Version} ' libexample redis-server unrelated");
const primary = async (): Promise<unknown> => servingPrimaryOf(await readCluster(scene.stack, 'shop')).address;
const byRole = async (): Promise<[string, string]> => ((await primary()) === first ? [first, second] : [second, first]);
const shown = async (): Promise<string> => (await scene.stack.cli('clusters', 'show', 'shop')).stdout;

/** The watcher may hold the lock for a repair. */
const update = (input = {}): Promise<string> =>
  eventually('the update is accepted', PATIENCE_MS, async () => {
    const { status, body } = await scene.stack.api.post('/clusters/shop/update', input);
    if (status !== 202 && body['code'] !== 'cluster-busy') throw new Error(JSON.stringify(body));
    return status === 202 ? (body['operation'] as { id: string }).id : undefined;
  });

beforeAll(async () => {
  scene = await startSshCluster({ hosts: 3, input: { nodes: 2, noBackups: true } });
  const cluster = await readCluster(scene.stack, 'shop');
  [first = '', second = '', endpoint = ''] = [...cluster.nodes, cluster.endpoint].map((machine) => machine?.address);
  source = new UpdateSource(scene.containers, scene.addresses);
  await source.publish('test', { libexample: example('1'), 'redis-server': '5:7.0.1', unrelated: '1' });
  const install = 'apt-get update && apt-get -y install libexample redis-server unrelated && echo own > /etc/example.conf && rm -f /usr/sbin/policy-rc.d';
  await Promise.all(scene.addresses.map((address) => on(address, install)));
}, 2 * PATIENCE_MS);
afterAll(async () => {
  await stopWriters();
  await scene.stop();
  source.close();
}, PATIENCE_MS);

it('restarts nothing when nothing is pending', async () => {
  const before = await Promise.all(scene.addresses.map(runsOf));
  await scene.stack.succeeded(await update());
  expect([await Promise.all(scene.addresses.map(runsOf)), await primary()]).toEqual([before, first]);
  expect(await shown()).toMatch(/Version +shop-1, shop-2: 15\.\d+\nUpdates +shop-1, shop-2, endpoint: none pending/);
});

it('stops at the node whose package fails half way, and lets no package restart the proxy', async () => {
  await source.publish('test', { 'postgresql-15': await source.nextPostgresql(), 'redis-server': '5:8.0.1', unrelated: '2' });
  await source.publish('test-security', { libexample: example('2', POSTINST) });
  await Promise.all([on(second, 'touch /srv/fail'), on(first, 'touch /srv/kernel'), on(endpoint, 'touch /srv/kernel')]);
  const before = [await runsOf(first), await runsOf(endpoint)];
  await expect(scene.stack.succeeded(await update())).rejects.toThrow(/stopped at shop-2.*libexample cannot be set up.*update shop again/s);
  expect([await runsOf(first), await runsOf(endpoint)]).toEqual(before);
  expect(await versionsOn(first)).toBe('1 5:7.0.1 1');
  expect(await on(first, 'ls /var/cache/apt/archives')).toContain('postgresql-15_15.99-1');
  expect(await shown()).toMatch(
    /shop-1: postgresql-15 15.99-1, libexample 2 \(security\)\n.*shop-2: the unfinished installation of libexample\n.*endpoint: a reboot/,
  );
  await serversSayWhatFactsSay(scene.stack, 'shop');
});

it('repairs that in a second run, whose installation outlives a killed worker, and reboots only for a new kernel', async () => {
  await on(second, 'rm /srv/fail && : > /srv/runs && touch /srv/wait');
  const boots = await Promise.all([first, second, endpoint].map(bootOf));
  const writer = await writeThroughEndpoint(scene.stack, 'shop');
  const id = await update();
  await eventually('dpkg runs', PATIENCE_MS, async () => (await on(second, 'cat /srv/runs')) || undefined);
  const token = (): Promise<string> => on(second, 'cat /var/lib/holdfast/fencing-token');
  const former = await token();
  await scene.stack.kill('worker');
  await scene.stack.startPart('worker');
  await eventually('the next attempt has reached the machine', PATIENCE_MS, async () => (await token()) !== former || undefined);
  await on(second, 'rm /srv/wait');
  await scene.stack.succeeded(id, 2 * PATIENCE_MS);
  await writer.nextAcknowledged(PATIENCE_MS);
  expect((await writer.stop()).missingIds).toEqual([]);
  expect([await on(second, 'cat /srv/runs /etc/example.conf'), await primary()]).toEqual(['run\nown', second]);
  expect((await Promise.all([first, second, endpoint].map(bootOf))).map((boot, at) => boot !== boots[at])).toEqual([true, false, false]);
  expect(await Promise.all(scene.addresses.map(versionsOn))).toEqual(Array(3).fill('2 5:7.0.1 1'));
  expect(await shown()).toMatch(/Version +shop-1, shop-2: 15\.99\nUpdates +shop-1, shop-2: none pending/);
  await serversSayWhatFactsSay(scene.stack, 'shop');
});

it('reboots the endpoint if downtime is allowed, although the worker is killed, and restarts a server whose program somebody has replaced', async () => {
  const [writer, replica] = await byRole();
  await on(replica, `cp -p ${SERVER} ${SERVER}.new && mv ${SERVER}.new ${SERVER}`);
  await on(endpoint, 'touch /run/reboot-required');
  const look = (): Promise<string[]> => Promise.all([bootOf(endpoint), runsOf(replica), bootOf(replica), runsOf(writer)]);
  const before = await look();
  await killWorkerInSteps(scene.stack, await update({ allowDowntime: true }), /^(?:restart|reopen)-endpoint$/);
  expect((await look()).map((now, at) => now !== before[at])).toEqual([true, true, false, false]);
  expect(await shown()).toContain('shop-1, shop-2, endpoint: none pending');
  expect((await readCluster(scene.stack, 'shop')).endpoint?.leasedNodeId).toBeDefined();
  await serversSayWhatFactsSay(scene.stack, 'shop');
});

it('waits for the lock of dpkg, and brings back a server that a failed package keeps from starting', async () => {
  const [writer, replica] = await byRole();
  for (const address of [writer, endpoint]) await on(address, 'apt-mark hold libexample');
  await source.publish('test-security', { libexample: example('3', `#!/bin/sh\nchmod 644 ${SERVER}; exit 1`) });
  await expect(scene.stack.succeeded(await update())).rejects.toThrow('The installation failed');
  await source.publish('test-security', { libexample: example('4', `#!/bin/sh\nchmod 755 ${SERVER}`) });
  const untilUpdateWaits = 'until systemctl is-active holdfast-update; do sleep 0.5; done; sleep 3';
  await on(replica, `systemd-run apt-get -y -o 'DPkg::Pre-Invoke::=${untilUpdateWaits}' remove unrelated`);
  await scene.stack.succeeded(await update());
  expect(await on(replica, "dpkg-query -W -f '${Version} ${db:Status-Status}' libexample")).toBe('4 installed');
  expect(await shown()).toMatch(/shop-\d, endpoint: .*libexample is held/);
  await serversSayWhatFactsSay(scene.stack, 'shop');
});
