// Planned work on a cluster whose three servers also run Holdfast. The tests build on each other; three-servers-faults has the losses.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { GIB } from '@holdfast/domain';
import { MEMBER, MEMBER_RESERVE_BYTES, MEMBER_UNITS } from '@holdfast/infra/member';
import { startWriter, type Writer } from '../../services/cli/src/demo/write-gap.js';
import { holdsSoon } from '../support/holds-soon.js';
import { ThreeServers } from '../support/three-servers.js';

const TEST_MS = 15 * 60_000;
const WAIT_MS = 4 * 60_000;

let scene: ThreeServers;
let writer: Writer | undefined;

// The command line waits while Holdfast moves.
const holdfast = (line: string): Promise<ReturnType<typeof JSON.parse>> => scene.json(...line.split(' '));
const nodes = async (): Promise<{ name: string; role: string; address: string }[]> => (await holdfast('clusters show shop')).nodes;
const onEach = (...argv: string[]): Promise<string[]> => Promise.all(scene.addresses.map((address) => scene.containers.inside(address, ...argv)));
const verdict = async (): Promise<unknown> => (await scene.api.get('/control-plane')).body;

const step = (name: string, work: () => Promise<void>): void => {
  const explained = async (error: unknown): Promise<never> => Promise.reject(new Error(`${String(error)}\n${await scene.evidence()}`, { cause: error }));
  it(name, () => work().catch(explained), TEST_MS);
};

// The first run builds Temporal.
beforeAll(async () => {
  scene = await ThreeServers.start({ engine: 'postgresql', memory: '4g' });
  // The first host gets the primary.
  const hosts = [...new Set([await scene.active(), ...scene.addresses])].join(' --host ');
  const place = `--provider ssh --host ${hosts} --address ${scene.containers.spareAddress()}`;
  await holdfast(`clusters deploy shop --engine postgresql --version 15 --nodes 3 --sync ${place} --wait`);
}, 3 * TEST_MS);

afterAll(async () => {
  await Promise.allSettled([writer?.stop()]);
  await scene?.stop();
}, TEST_MS);

step("tunes the nodes without Holdfast's memory, and lets an allowlist shut out no member", async () => {
  const { items } = (await scene.api.get('/clusters/shop/tuning')).body;
  expect(items).toMatchObject(scene.addresses.map(() => ({ tunedFor: { memoryBytes: 4 * GIB - MEMBER_RESERVE_BYTES } })));
  const client = (await onEach('sh', '-c', 'ip route show default | cut -d " " -f 3'))[0];
  await holdfast(`access allow shop ${client} --allow-lockout --wait`);
  writer = await startWriter({ url: (await holdfast('credentials show shop')).url });
  await scene.whole();
});

step("moves off the primary's server by itself, after which doctor finds that any loss is survived", async () => {
  expect(await verdict()).toMatchObject({ risks: expect.arrayContaining([expect.objectContaining({ subject: 'control plane', severity: 'caveat' })]) });
  await holdsSoon(async () => expect(await verdict()).toMatchObject({ survivesAnyLoss: true, risks: [] }), WAIT_MS);
  expect(await nodes()).toContainEqual(expect.objectContaining({ address: await scene.active(), role: 'replica' }));
  expect((await scene.cli('doctor')).out).toMatch(/loss of a server\s+good/);
});

step('refuses to reboot a second member', async () => {
  const active = await scene.whole();
  const other = scene.addresses.find((address) => address !== active) ?? '';
  await scene.containers.inside(other, 'systemctl', 'stop', MEMBER_UNITS.gateway);
  const refused = await scene.cli('clusters', 'reboot', 'shop');
  const found = await scene.containers.inside(active, 'sh', '-c', `${MEMBER.command} doctor; echo "exit $?"`);
  await scene.containers.inside(other, 'systemctl', 'start', MEMBER_UNITS.gateway);
  expect(refused.err).toContain(`its member on ${other} is not healthy`);
  expect(found).toMatch(/bad\s+The gateway does not answer[^]*exit 1/);
});

step('reboots all three, none while it leads, without a failover or a lost write', async () => {
  await scene.whole();
  const boots = (): Promise<number[]> => Promise.all(scene.addresses.map((address) => scene.containers.initOf(address)));
  const before = await boots();
  // systemd stops this unit at a shutdown before the store.
  const note = `ExecStop=/bin/sh -c 'ls ${MEMBER.store}/standby.signal >> /var/lib/at-shutdown 2>&1'`;
  await onEach('systemd-run', '--remain-after-exit', '-p', `After=${MEMBER_UNITS.store} ${MEMBER_UNITS.services}`, '-p', note, 'true');
  await holdfast('clusters reboot shop --wait');
  await scene.whole();
  expect((await boots()).filter((pid) => before.includes(pid))).toEqual([]);
  expect(await onEach('cat', '/var/lib/at-shutdown')).toEqual(scene.addresses.map(() => `${MEMBER.store}/standby.signal`));
  expect(JSON.stringify(await holdfast('operations list'))).not.toContain('fail-over-cluster');
  await writer?.nextAcknowledged(WAIT_MS);
  expect(await writer?.stop()).toMatchObject({ missingIds: [] });
});

step('deletes the cluster without restarting a part of a member', async () => {
  const processes = (): Promise<string[]> => onEach('systemctl', 'show', '--property=MainPID', MEMBER_UNITS.etcd, MEMBER_UNITS.store, MEMBER_UNITS.gateway);
  const before = await processes();
  await holdfast('clusters delete shop --confirm shop --no-backup --wait');
  expect(await processes()).toEqual(before);
  await scene.whole();
  expect(await verdict()).toMatchObject({ survivesAnyLoss: true });
});
