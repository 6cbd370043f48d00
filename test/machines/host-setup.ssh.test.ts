import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { decideRegisterHost, StaleFencingToken, type HostCheck, type Machine } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { HostLedger } from '@holdfast/infra/hosts';
import { SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { request } from '../contracts/machines/machine.harness.js';
import { startRegistry, type TestRegistry } from '../support/host-registry.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';

jest.setTimeout(240_000);

const ID = 'db1.test-22';
const DISK = '/mnt/disk';
/** A bind mount stands for the disk, since a container has no devices. */
const FSTAB = `/srv/disk ${DISK} none bind,nofail 0 0`;
const SERVICE = { name: 'writer', argv: ['sh', '-c', 'echo started >> starts; exec sleep infinity'], stopSignal: 'SIGTERM' } as const;

const until = async (isSo: () => Promise<boolean>): Promise<void> => {
  while (!(await isSo())) await new Promise((resolve) => setTimeout(resolve, 200));
};

describe('a host with a name, a jump host and a data disk', () => {
  let registry: TestRegistry;
  let containers: SshContainers;
  let provider: SshProvider;
  let address: string;
  let machine: Machine;
  let before: readonly string[];
  const wish = { ...request([5432]), host: { hostId: ID } };
  const resolveName = async (): Promise<string[]> => [address];
  const inside = (script: string): Promise<string> => containers.inside(address, 'sh', '-c', script);
  const check = async (): Promise<HostCheck['problems']> =>
    (await new SshHosts(registry.registry, undefined, resolveName).check(await registry.host(ID))).problems;
  const filter = (rule: string): Promise<string> => inside(`nft 'flush chain inet site input; add rule inet site input ${rule}'`);

  beforeAll(async () => {
    [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
    const [server, jump] = await Promise.all([containers.start({ sudo: 'without-password' }), containers.start()]);
    ({ address } = server);
    const { keyReference, id } = await registry.add(jump.address, 22, 'root', containers.privateKey);
    await registry.remove(id);
    const through = { address: jump.address, port: 22, user: 'root', keyReference };
    const given = { address: 'db1.test', port: 22, user: server.user, keyReference, jump: through, dataDirectory: DISK };
    await new HostLedger(registry.store).change(ID, (host) => decideRegisterHost(host, given), { actor: 'test', correlationId: 'test' });
    await inside(`mkdir -p /srv/disk ${DISK} && echo '${FSTAB}' >> /etc/fstab && systemctl daemon-reload`);
    await inside(
      `nft 'add table inet site; add chain inet site input { type filter hook input priority 0; }; add chain inet site ssh { type filter hook input priority 1; }'`,
    );
    await inside(`nft 'add rule inet site ssh tcp dport 22 ip saddr != ${jump.address} drop'`);
    provider = new SshProvider({ recipes: PACKAGE_RECIPES, registry: registry.registry, resolveName });
  });
  afterAll(async () => {
    await provider.close();
    await containers.stop();
    await registry.stop();
  });

  it('is refused while its disk is not mounted, or a port cannot be reached directly', async () => {
    expect(await check()).toEqual([{ code: 'host-disk-missing', detail: expect.stringContaining(DISK) }]);
    await inside(`mount ${DISK}`);
    await filter('udp dport 4747 drop');
    expect(await check()).toEqual([{ code: 'host-no-direct-route', detail: expect.stringContaining(`UDP port 4747 of ${address}`) }]);
    await filter('tcp dport 5432 drop');
    expect(await check()).toEqual([]);
    expect((await provider.supply([5432, 5433])).unusable).toEqual([{ id: ID, reason: expect.stringContaining(`TCP port 5432 of ${address} cannot`) }]);
    await inside('nft flush chain inet site input');
  });

  it('is offered only to clusters whose address is in its network', async () => {
    expect((await provider.supply([5432], { address: address.replace(/\d+$/, '200') })).free).toBe(1);
    expect((await provider.supply([], { address: '192.0.2.1' })).unusable).toEqual([{ id: ID, reason: expect.stringContaining('is in none of its networks') }]);
  });

  it('serves a machine at its IP address, with the data on the disk', async () => {
    before = await containers.stateOf(address);
    await provider.create(wish);
    machine = await provider.create(wish);
    expect(machine.address).toBe(address);
    await machine.ensureService(SERVICE);
    await until(() => machine.fileExists('starts'));
    expect(await inside('cat /srv/disk/holdfast-*/starts')).toBe('started');
  });

  it('admits this computer to a restricted cluster, not the jump host', async () => {
    await machine.firewall?.restrict([5432], ['192.0.2.0/24']);
    expect(await inside('nft list set inet holdfast_access holdfast4')).toContain(`{ ${address.replace(/\d+$/, '1')} }`);
    await machine.firewall?.open();
  });

  it('starts its services on the disk after a reboot', async () => {
    await inside('nft delete table inet site');
    await provider.reboot(wish.machineId);
    await until(async () => (await machine.readFile('starts')) === 'started\nstarted\n');
  });

  it('starts nothing, and writes nothing, after a reboot without the disk', async () => {
    await inside(`sed -i '\\|${DISK}|d' /etc/fstab`);
    await provider.reboot(wish.machineId);
    expect(await machine.serviceStatus(SERVICE.name)).toEqual({ state: 'stopped' });
    await expect(machine.writeFile('stray', 'x')).rejects.toThrow();
    expect(await inside(`find ${DISK} /var/lib/holdfast/data -mindepth 1`)).toBe('');
    expect(await check()).toMatchObject([{ code: 'host-disk-missing' }]);
  });

  it('answers without the disk, takes a fencing token and stops a service, as a failover needs', async () => {
    const fenced = await provider.get(wish.machineId, { fencingToken: 2 });
    await fenced.ping?.();
    await fenced.assertFencingToken();
    await expect((await provider.get(wish.machineId, { fencingToken: 1 })).assertFencingToken()).rejects.toThrow(StaleFencingToken);
    await fenced.stopService(SERVICE.name, { timeoutMs: 5_000, killAfterTimeout: true });
    expect(await machine.serviceStatus(SERVICE.name)).toEqual({ state: 'stopped' });
    // This is how the undo of a failover tells that the server cannot start.
    expect((await machine.exec({ argv: ['true'], timeoutMs: 10_000 })).exitCode).not.toBe(0);
  });

  it('has its data again once the disk is mounted', async () => {
    await inside(`mount --bind /srv/disk ${DISK}`);
    await until(async () => (await inside('ls /var/lib/holdfast/data')).includes('starts'));
    await machine.ensureService(SERVICE);
    await until(async () => (await machine.readFile('starts')) === 'started\n'.repeat(3));
  });

  it('is given back as it was, but not while the data is out of reach', async () => {
    await inside(`umount ${DISK}`);
    await expect(provider.destroy(wish.machineId)).rejects.toThrow(`No disk is mounted on ${DISK}`);
    await inside(`mount --bind /srv/disk ${DISK}`);
    await provider.destroy(wish.machineId);
    expect(await inside('ls -A /srv/disk')).toBe('');
    expect((await containers.stateOf(address)).filter((line) => line !== '' && !before.includes(line))).toEqual([]);
  });
});
