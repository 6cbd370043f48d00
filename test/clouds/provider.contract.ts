// The provider on machines that boot with real cloud-init.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { CloudUnavailable, holdingsStream, MachineExists, MachineUnreachable, StaleFencingToken, type Machine } from '@holdfast/domain';
import type { CloudProvider } from '@holdfast/infra/providers/cloud';
import { eventually } from '../contracts/machines/machine.harness.js';
import type { OpenDriver } from './driver-bench.js';
import { intercepted, newClusterId, PORT, startScene, type ProviderScene } from './provider-scene.js';
import type { CloudName } from './server/types.js';

/** Tells each client a word, and the client's address. */
const GREETER = `use IO::Socket::INET; my $server = IO::Socket::INET->new(LocalAddr => $ARGV[0], LocalPort => $ARGV[1], Listen => 5, ReuseAddr => 1) or die;
while (my $client = $server->accept) { print $client "$ARGV[2] " . $client->peerhost; close $client }`;

const greet = (machine: Machine, word: string, address: string, port = PORT) =>
  machine.ensureService({ name: word, argv: ['perl', '-e', GREETER, address, String(port), word], stopSignal: 'SIGTERM' });

const heardAt = (host: string, port = PORT): Promise<string> => {
  const socket = connect({ host, port });
  return once(socket, 'data', { signal: AbortSignal.timeout(1_000) })
    .then(String, () => 'nothing')
    .finally(() => socket.destroy());
};

export const describeProvider = (name: CloudName, open: OpenDriver): void => {
  jest.setTimeout(300_000);
  const clusterId = newClusterId();
  let scene: ProviderScene, provider: CloudProvider, first: Machine, second: Machine, floating: string;
  const hears = (host: string, word: string) =>
    eventually(`${host} says ${word}`, async () => (await heardAt(host)) === `${word} ${scene.cloud.containers.gateway}`);

  beforeAll(async () => {
    scene = await startScene(name, open, { machines: 'containers', preinstalled: 'postgresql' });
    provider = scene.worker().provider;
  }, 900_000);
  afterEach(() => scene.cloud.clearFaults());
  afterAll(() => scene.stop());

  describe(`a machine at ${name}`, () => {
    it('is completed by the next worker after each kill, also with a late private interface', async () => {
      if (name === 'hetzner') scene.cloud.faults.privateInterfaceLateMs = 15_000;
      const other = provider.create(scene.request(clusterId, 2));
      for (const type of ['CloudMachineReached', 'CloudMachineReady']) {
        const store = intercepted(scene.store, (_, call, args) => (JSON.stringify(args).includes(type) ? Promise.reject(new Error('killed')) : call(...args)));
        await expect(scene.worker({ store }).provider.create(scene.request(clusterId))).rejects.toThrow('killed');
        await expect(provider.get(`${clusterId}-n1`)).rejects.toBeInstanceOf(MachineUnreachable);
      }
      [first, second] = await Promise.all([provider.create(scene.request(clusterId)), other]);
      await first.writeFile('kept', 'yes');
      expect(await scene.held('server')).toHaveLength(2);
    });

    it('uses only a host key that was never in its user data, and no key is in an event', async () => {
      const inside = (script: string) => scene.cloud.containers.inside(first.address, 'sh', '-c', script);
      const shown = await inside("ssh-keyscan 127.0.0.1 2> /dev/null | grep -v '^#' | cut -d ' ' -f 3");
      const userData = await inside('cat /var/lib/cloud/instance/user-data.txt');
      expect([shown.split('\n').length, userData.includes(shown), userData.match(/BEGIN OPENSSH/g)?.length]).toEqual([1, false, 1]);
      expect(JSON.stringify(await scene.store.readStream(holdingsStream(clusterId)))).not.toContain('PRIVATE KEY');
    });

    it('gets new keys, and stays within reach of every worker whichever write ends a rotation', async () => {
      const inside = (script: string) => scene.cloud.containers.inside(first.address, 'sh', '-c', script);
      const shown = () => inside("ssh-keyscan 127.0.0.1 2> /dev/null | grep -v '^#'; cat ~root/.ssh/authorized_keys");
      const [formerKeys, reference] = [(await shown()).match(/AAAA\S+/g)!, `cloud/${clusterId}/login`];
      const former = await scene.secrets.get(reference);
      // The writes: the list of former keys, the login key, the announcement of a host key, and its pin.
      for (const killAt of [0, 1, 2, 4]) {
        let writes = 0;
        const mortal = <T extends object>(target: T) =>
          intercepted(target, (method, call, args) =>
            /^(put|append)$/.test(method) && writes++ >= killAt ? Promise.reject(new Error('killed')) : call(...args),
          );
        await expect(scene.worker({ store: mortal(scene.store), secrets: mortal(scene.secrets) }).provider.rotateKeys(clusterId)).rejects.toThrow('killed');
        await eventually('it is reached', async () => (await (await scene.worker().provider.get(first.id)).readFile('kept').catch(String)) === 'yes');
      }
      await provider.rotateKeys(clusterId);
      const keys = (await shown()).match(/AAAA\S+/g)!;
      expect([new Set(keys).size, keys.filter((key) => formerKeys.includes(key)), await scene.held('key')]).toEqual([2, [], []]);
      expect(await scene.secrets.get(reference)).not.toBe(former);
      // The handle from before has to connect again.
      await provider.close();
      await eventually('it is reached', async () => (await first.readFile('kept').catch(String)) === 'yes');
      await provider.create(scene.request(clusterId, 4));
      await provider.powerOff(`${clusterId}-n4`);
      const before = await scene.secrets.get(reference);
      await expect(provider.rotateKeys(clusterId)).rejects.toBeInstanceOf(MachineUnreachable);
      expect(await scene.secrets.get(reference)).toBe(before);
      await provider.destroy(`${clusterId}-n4`);
    });

    it('is neither given to another operation nor destroyed by it', async () => {
      await expect(provider.create({ ...scene.request(clusterId), operationId: 'later' })).rejects.toBeInstanceOf(MachineExists);
      await provider.destroy(first.id, { orderedBy: 'later' });
      expect(await first.readFile('kept')).toBe('yes');
    });

    it('is reached by a new worker without a call to the cloud', async () => {
      const [calls, fresh] = [scene.cloud.calls.length, scene.worker().provider];
      expect(await (await fresh.get(first.id)).readFile('kept')).toBe('yes');
      await eventually('it is present', async () => (await fresh.presence(first.id)) === 'present');
      expect(scene.cloud.calls.slice(calls)).toEqual([]);
    });

    it('serves public ports to clients, whose addresses it sees, and other ports only to peers', async () => {
      await greet(first, 'peer', first.addresses.bind, 4567);
      await greet(first, 'server', first.addresses.bind);
      await hears(first.address, 'server');
      const { stdout } = await second.run({ argv: ['bash', '-c', `cat < /dev/tcp/${first.addresses.peers}/4567`], timeoutMs: 20_000 });
      expect([stdout, await heardAt(first.address, 4567)]).toEqual([`peer ${second.addresses.peers}`, 'nothing']);
    });

    it("waits for apt's locks, and keeps automatic updates from its servers", async () => {
      const inside = (...argv: string[]) => scene.cloud.containers.inside(second.address, ...argv);
      const hold = 'import fcntl, time; lock = open("/var/lib/dpkg/lock-frontend", "w"); fcntl.lockf(lock, fcntl.LOCK_EX); time.sleep(25)';
      await Promise.all([inside('python3', '-c', hold), second.ensureSoftware('age', 'any')]);
      expect(await inside('apt-config', 'dump')).toContain('Package-Blacklist:: "postgresql"');
    });

    if (name === 'aws') {
      it('reaches its peers from its first address, although a route prefers the second', async () => {
        const inside = (...argv: string[]) => scene.cloud.containers.inside(second.address, ...argv);
        const { secondAddress } = (await scene.held('server')).find(({ machine }) => machine?.publicAddress === second.address)!.machine!;
        const route = (await inside('ip', 'route', 'get', first.addresses.peers)).split(' src ')[0]!.split(' ');
        await inside('ip', 'route', 'add', ...route, 'src', secondAddress!);
        await eventually('the route is mended', async () =>
          (await inside('ip', 'route', 'get', first.addresses.peers)).includes(`src ${second.addresses.peers} `),
        );
      });
    }

    it('answers questions about leases from outside, but not without limit', async () => {
      await second.leases!.serve();
      const socket = createSocket('udp4');
      let answers = 0;
      socket.on('message', () => (answers += 1));
      const ask = () => new Promise((resolve) => socket.send('look x 0123456789abcdef', 4747, second.address, resolve));
      await eventually('it answers', () => ask().then(() => answers > 0));
      const [before, began] = [answers, performance.now()];
      for (let sent = 0; sent < 1000; sent += 1) await ask().then(() => new Promise((resolve) => setTimeout(resolve, 1)));
      socket.close();
      expect(answers - before).toBeLessThan(100 + (performance.now() - began) / 20);
    });

    it('has the floating address when a late move returns, and keeps it while the API is down', async () => {
      floating = await provider.reserveAddress(clusterId);
      scene.cloud.faults.addressMoveMs = 3_000;
      for (const [machine, word] of [
        [second, 'second'],
        [first, 'first'],
      ] as const) {
        await machine.movingAddress!.hold(floating);
        expect((await scene.held('address'))[0]?.machine?.publicAddress).toBe(machine.address);
        await greet(machine, word, floating);
        await hears(floating, word);
      }
      scene.cloud.faults.isDown = true;
      await first.movingAddress!.hold(floating);
      await expect(second.movingAddress!.hold(floating)).rejects.toBeInstanceOf(CloudUnavailable);
      await hears(floating, 'first');
    });

    it('does not take the address for a superseded worker', async () => {
      await (await provider.get(second.id, { fencingToken: 2 })).assertFencingToken();
      await expect((await provider.get(second.id, { fencingToken: 1 })).movingAddress!.hold(floating)).rejects.toBeInstanceOf(StaleFencingToken);
      await hears(floating, 'first');
    });

    it('has its addresses again after a reboot, and after they and its rules were dropped', async () => {
      await provider.reboot(first.id);
      await Promise.all([hears(floating, 'first'), hears(first.address, 'server')]);
      await scene.cloud.containers.inside(first.address, 'sh', '-c', `nft delete table ip holdfast_network; ip address del ${floating}/32 dev lo`);
      await Promise.all([hears(floating, 'first'), hears(first.address, 'server')]);
    });

    it('is off in quarantine, and comes back with its data and without its services', async () => {
      await provider.quarantine(first.id);
      await provider.quarantine(first.id);
      expect(await scene.cloud.containers.isRunning(first.address)).toBe(false);
      await eventually('it is seen off', async () => (await provider.presence(first.id)) === 'off');
      expect(await scene.inventory.resources(scene.driver)).toContainEqual(expect.objectContaining({ standing: 'quarantined' }));
      first = await provider.create(scene.request(clusterId));
      expect([await first.readFile('kept'), (await first.serviceStatus('server')).state]).toEqual(['yes', 'stopped']);
    });

    it('is refused, without a login, if it shows another host key', async () => {
      scene.cloud.faults.hasWrongHostKey = true;
      const impatient = scene.worker({ bootLimits: { bootMs: 120_000, wrongKeyMs: 0 } }).provider;
      await expect(impatient.create(scene.request(clusterId, 3))).rejects.toMatchObject({ name: 'CloudRefused', message: expect.stringContaining('host key') });
      const { machine } = (await scene.held('server')).find((server) => server.name.startsWith('shop-3'))!;
      expect(await scene.cloud.containers.inside(machine!.publicAddress, 'ls', '/etc/ssh')).not.toContain('holdfast');
    });

    it('is not forgotten when credentials of another project do not find it, and leaves nothing in the end', async () => {
      scene.cloud.faults.isAnotherAccount = true;
      await expect(provider.destroy(first.id)).rejects.toMatchObject({ code: 'cloud-credentials-refused' });
      scene.cloud.clearFaults();
      await Promise.all([1, 2, 3].map((ordinal) => provider.destroy(`${clusterId}-n${ordinal}`)));
      expect(await scene.held()).toEqual([]);
      await expect(scene.secrets.get(`cloud/${clusterId}/login`)).rejects.toThrow('There is no secret');
    });
  });
};
