import { setTimeout as delay } from 'node:timers/promises';
import { beforeAll, expect, it } from '@jest/globals';
import { StaleFencingToken, type Machine } from '@holdfast/domain';
import { eventually, LIMIT } from '../contracts/machine.harness.js';
import { GREETER, type Scene } from './endpoint-on-nodes.scene.js';

const PORT = 7001;
const STAYING = 'use IO::Socket::INET; $| = 1; my $server = IO::Socket::INET->new($ARGV[0]) or exit 7; print while <$server>';
/** Longer than a machine asks before it takes a missing address. */
const ASKING_MS = 3_000;

export const addressTests = (scene: () => Scene): void => {
  let [one, two, client] = [] as unknown as Scene['nodes'];
  const hold = async (machine: Machine): Promise<void> => (await scene().newer(machine)).movingAddress.hold(scene().spare);
  const has = async (machine: Machine): Promise<boolean> => (await scene().sh(machine, 'ip -o address')).includes(` ${scene().spare}/`);
  const reached = async (): Promise<string | undefined> => (await scene().greeting(client, scene().spare, PORT)).split(' ')[0];
  const isClaimed = async (machine: Machine): Promise<boolean> => (await scene().sh(machine, 'ls /var/lib/holdfast/wanted')).includes('address');

  beforeAll(async () => {
    [one, two, client] = scene().nodes;
    for (const [name, machine] of Object.entries({ one, two })) {
      await machine.ensureService({ name: 'everywhere', argv: ['perl', '-e', GREETER, name, '0.0.0.0', String(PORT)], stopSignal: 'SIGTERM' });
    }
  });

  it('is refused, with the cause, if it is taken, outside the network or not IPv4', async () => {
    const ending = (last: string): string => one.address.replace(/\d+$/, last);
    const cases = [
      [two.address, 'address-in-use', 'hardware address'],
      [one.address, 'address-in-use', 'own address'],
      [ending('0'), 'address-outside-network', 'network or broadcast'],
      [ending('255'), 'address-outside-network', 'network or broadcast'],
      ['192.0.2.1', 'address-outside-network', `${one.address}/24`],
      ['2001:db8::1', 'address-not-supported', 'IPv4'],
    ] as const;
    for (const [address, code, cause] of cases) expect(await one.movingAddress.check(address)).toEqual({ code, detail: expect.stringContaining(cause) });
    expect(await one.movingAddress.check(scene().spare)).toBeUndefined();
    expect([await scene().checkOnHost(one, scene().spare), (await scene().checkOnHost(one, two.address))?.code]).toEqual([undefined, 'address-in-use']);
    await expect(one.movingAddress.hold('192.0.2.1')).rejects.toThrow('none of its networks');
  });

  it('is no source of connections, and comes back when it is dropped', async () => {
    await hold(one);
    expect([await reached(), await one.firewall?.sourcesTowards([two.address, '192.0.2.1'])]).toEqual(['one', [one.address]]);
    expect([await one.movingAddress.check(scene().spare), (await two.movingAddress.check(scene().spare))?.code]).toEqual([undefined, 'address-in-use']);
    await scene().sh(one, 'ip address del "$1/32" dev eth0', scene().spare);
    await eventually('it is back', () => has(one));
  });

  it('is given up by a holder that was cut off, which takes its neighbours along', async () => {
    const { sh, spare } = scene();
    await hold(one);
    await sh(two, 'nft "add table arp cut; add chain arp cut in { type filter hook input priority 0; policy drop; }"');
    await sh(one, 'systemctl kill --signal=STOP holdfast-address');
    await hold(two);
    await sh(two, 'nft delete table arp cut');
    await sh(client, 'ip neighbour replace "$1" dev eth0 lladdr "$2" nud reachable', spare, await sh(one, 'cat /sys/class/net/eth0/address'));
    await sh(one, 'systemctl kill --signal=CONT holdfast-address');
    await eventually('the former holder has given up', async () => !(await has(one)) && !(await isClaimed(one)));
    await eventually('the client reaches the new holder', async () => (await reached()) === 'two', 10_000);
  });

  it('goes to the higher token, whichever call comes last, and refuses a stale one', async () => {
    const [late, stale] = [await scene().newer(one), await scene().newer(two)];
    await hold(two);
    await late.movingAddress.hold(scene().spare);
    await eventually('the late one has given up', async () => !(await isClaimed(one)));
    await eventually('the client reaches the holder', async () => (await reached()) === 'two', 10_000);
    await expect(stale.movingAddress.release()).rejects.toThrow(StaleFencingToken);
    expect(await has(two)).toBe(true);
  });

  it('is not taken after a reboot while another machine has it', async () => {
    const { sh, spare } = scene();
    await hold(two);
    await sh(client, 'ip address add "$1/32" dev eth0', spare);
    await scene().provider.reboot(two.id);
    await delay(ASKING_MS);
    expect([await has(two), await isClaimed(two)]).toEqual([false, true]);
    await sh(client, 'ip address del "$1/32" dev eth0', spare);
    await eventually('it is taken', async () => (await reached()) === 'two');
  });

  it('ends its connections when it is released, which may be repeated', async () => {
    await hold(two);
    let heard = '';
    const staying = client.exec({ argv: ['perl', '-e', STAYING, `${scene().spare}:${PORT}`], ...LIMIT, onOutput: ({ text }) => (heard += text) });
    await eventually('it is greeted', () => heard !== '');
    await two.movingAddress.release();
    await two.movingAddress.release();
    await staying;
    expect([await has(two), await isClaimed(two)]).toEqual([false, false]);
  });

  it('leaves a host that is set aside or given back', async () => {
    await hold(one);
    await scene().provider.quarantine(one.id);
    expect([await has(one), await isClaimed(one)]).toEqual([false, false]);
    await hold(two);
    await scene().provider.destroy(two.id);
    expect(await has(two)).toBe(false);
    expect(await scene().sh(two, 'ls -R /etc/systemd/system; ls /run')).not.toMatch(/holdfast-(address|grantor|lease|\.service)/);
  });
};
