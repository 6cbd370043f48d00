// The test cloud's own machines and network. HOLDFAST_TEST_SYSTEM=debian-13 chooses the other release.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { execFile, execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { REAL_TIME } from '../../../infra/src/providers/cloud/cloud-access.js';
import { eventually } from '../../support/api-client.js';
import { startContainers, type Containers } from './containers.js';
import type { Faults, TestMachine } from './types.js';

const BOOT_MS = 180_000;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-cloud-keys-'));
afterAll(() => rmSync(folder, { recursive: true }));
for (const key of ['host', 'login']) execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(folder, key)]);
const read = (file: string): string => readFileSync(join(folder, file), 'utf8');
writeFileSync(join(folder, 'known'), `* ${read('host.pub')}`);
const keys = { ssh_keys: { ed25519_private: read('host'), ed25519_public: read('host.pub') }, ssh_authorized_keys: [read('login.pub').trim()] };
const userData = `#cloud-config\n${JSON.stringify({ ...keys, disable_root: false })}`;

const ssh = async (address: string, command: string): Promise<string> => {
  const options = ['BatchMode=yes', 'IdentitiesOnly=yes', 'StrictHostKeyChecking=yes', 'ConnectTimeout=3', `UserKnownHostsFile=${join(folder, 'known')}`];
  const argv = ['-F', 'none', '-i', join(folder, 'login'), ...options.map((option) => `-o${option}`), `root@${address}`, command];
  return (await promisify(execFile)('ssh', argv)).stdout.trim();
};
const soon = (address: string, command: string): Promise<string> => eventually(`${command} on ${address}`, BOOT_MS, () => ssh(address, command));
const isSilent = (address: string): Promise<void> => expect(ssh(address, 'true')).rejects.toThrow('timed out');
/** The addresses of client and server, as the machine sees them. */
const ends = (address: string): Promise<string> => soon(address, 'echo $SSH_CONNECTION | cut -d " " -f 1,3');

describe.each(['hetzner', 'digitalocean', 'aws'] as const)('containers wired as at %s', (cloud) => {
  const faults: Faults = {};
  const violations: string[] = [];
  let containers: Containers, one: TestMachine, two: TestMachine;
  const step = (title: string, body: () => Promise<void>): void => it(title, body, 2 * BOOT_MS);
  const reaches = async (from: TestMachine, address: string): Promise<boolean> =>
    (await containers.controls.inside(from.publicAddress, 'sh', '-c', `ping -c 1 -W 1 ${address} > /dev/null; echo $?`)) === '0';

  beforeAll(async () => {
    containers = await startContainers(cloud, { faults, time: REAL_TIME, violation: (what) => violations.push(what) }, 'postgresql');
    one = containers.machines.create({ name: 'one', userData });
    two = containers.machines.create({ name: 'two', userData });
    await Promise.all([one.started, two.started]);
  }, 1_200_000);
  afterAll(async () => {
    await containers.stop();
    expect(violations).toEqual([]);
    expect(execFileSync('ip', ['route']).toString()).not.toContain(containers.controls.gateway);
  }, BOOT_MS);

  step('cloud-init installs the keys, and the package sources can be reached', async () => {
    for (const { publicAddress } of [one, two]) expect(await soon(publicAddress, 'cloud-init status --wait --long')).toMatch(/status: done.*NoCloud/s);
    expect(await soon(one.publicAddress, '. /etc/os-release; echo $VERSION_ID')).toBe(containers.env['HOLDFAST_CLOUD_DEBIAN']);
    expect(await soon(one.publicAddress, 'apt-get download hello')).toContain('Fetched');
  });

  step('this computer reaches only public addresses, and machines only private ones', async () => {
    const { gateway } = containers.controls;
    expect(await ends(one.publicAddress)).toBe(`${gateway} ${cloud === 'aws' ? one.privateAddress : one.publicAddress}`);
    await isSilent(one.privateAddress);
    expect(await Promise.all([two.privateAddress, gateway, two.publicAddress].map((address) => reaches(one, address)))).toEqual([true, true, false]);
  });

  step('a floating address arrives at its holder', async () => {
    const floating = containers.machines.newFloatingAddress();
    for (const holder of [one, two]) {
      const inner = holder.secondAddress ?? floating;
      if (cloud !== 'digitalocean') await soon(holder.publicAddress, `ip address add ${inner}/32 dev ${cloud === 'aws' ? 'ens5' : 'eth0'}`);
      await containers.machines.route(floating, holder);
      expect([await ends(floating), await soon(floating, 'hostname')]).toEqual([`${containers.controls.gateway} ${inner}`, holder === one ? 'one' : 'two']);
    }
    await containers.machines.route(floating, undefined);
    await isSilent(floating);
  });

  step('the firewall and partitions act outside the machine', async () => {
    await one.setFirewall({ tcp: [5432], udp: [] });
    await containers.controls.partition(one.publicAddress, two.publicAddress);
    await containers.controls.partitionFromControlPlane(two.publicAddress);
    await containers.controls.inside(one.publicAddress, 'nft', 'flush ruleset');
    await Promise.all([isSilent(one.publicAddress), isSilent(two.publicAddress)]);
    expect(await reaches(one, two.privateAddress)).toBe(false);
    await one.setFirewall({ tcp: [22], udp: [] });
    await containers.controls.reconnect(two.publicAddress);
  });

  step('the wiring survives a reboot and a power cut', async () => {
    await soon(one.publicAddress, 'touch /run/earlier-boot; systemd-run --on-active=1 --timer-property=AccuracySec=1ms systemctl reboot');
    await two.power('off');
    await isSilent(two.publicAddress);
    await two.power('on');
    for (const { publicAddress } of [one, two]) await soon(publicAddress, 'test ! -e /run/earlier-boot');
    expect(await reaches(one, two.privateAddress)).toBe(true);
  });

  if (cloud === 'hetzner') {
    step('a machine can show a wrong host key, and get its private interface without an address', async () => {
      Object.assign(faults, { hasWrongHostKey: true, privateInterfaceLateMs: 500 });
      const { publicAddress, privateMac } = containers.machines.create({ name: 'odd', userData });
      const isRefused = async () => (await ssh(publicAddress, 'true').catch(String)).includes('Host key verification failed') || undefined;
      await eventually('the key is refused', BOOT_MS, isRefused);
      expect(await containers.controls.inside(publicAddress, 'ip', '-brief', 'link', 'show', 'enp7s0')).toMatch(new RegExp(`DOWN +${privateMac}`));
    });
  }
});
