import { setTimeout as delay } from 'node:timers/promises';
import { beforeAll, expect, it } from '@jest/globals';
import { StaleFencingToken, type Machine } from '@holdfast/domain';
import { eventually, LIMIT } from '../contracts/machines/machine.harness.js';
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
    expect([await one.movingAddress.isHeld?.(scene().spare), await two.movingAddress.isHeld?.(scene().spare)]).toEqual([true, false]);
    expect([await one.movingAddress.check(scene().spare), (await two.movingAddress.check(scene().spare))?.code]).toEqual([undefined, 'address-in-use']);
    await scene().sh(one, 'ip address del "$1/32" dev eth0', scene().spare);
    await eventually('it is back', () => has(one));
  });

  it('is announced with the new hardware address of its interface, as after the failover of a bond', async () => {
    const { sh, spare } = scene();
    const [before, after] = [await sh(one, 'cat /sys/class/net/eth0/address'), '02:00:00:00:00:26'];
    const isKnownAt = async (mac: string): Promise<boolean> => (await sh(client, 'ip neighbour show "$1"', spare)).includes(mac);
    await hold(one);
    await reached();
    // Its ARP requests tell the neighbours, and this computer, about the machine's own address.
    const neighbours = [one.address.replace(/\d+$/, '1'), two.address, client.address].join(' ');
    const change = `ip link set dev eth0 address "$1"; for to in ${neighbours}; do bash -c "echo > /dev/udp/$to/9"; done`;
    await sh(one, change, after);
    await eventually('the client knows it', () => isKnownAt(after), 10_000).finally(() => sh(one, change, before));
    await eventually('the client knows the former one again', () => isKnownAt(before), 10_000);
  });

  it('leaves no session on a server when its holder falls silent', async () => {
    const { sh } = scene();
    const sessions = (): Promise<string> => sh(one, 'ss -Htn state established "sport = :$1" | grep -o "[0-9.]*:[0-9]* *$" | cut -d: -f1 | sort', String(PORT));
    const isWaiting = async (): Promise<boolean> => (await sh(one, 'pgrep -c -f "[0].0.0.0 $1"', String(PORT))) !== '1';
    const over = new AbortController();
    const stay = (from: Machine): Promise<unknown> =>
      from.exec({ argv: ['perl', '-e', STAYING, `${one.address}:${PORT}`], ...LIMIT, signal: over.signal }).catch(String);
    const staying = [stay(two), stay(client)];
    await eventually('both are connected', async () => (await sessions()).split('\n').length === 2);
    await sh(two, 'nft "add table ip off; add chain ip off out { type filter hook output priority 0; }; add rule ip off out tcp dport $1 drop"', String(PORT));
    try {
      await one.firewall?.disconnect(two.address, [PORT + 1]);
      expect((await sessions()).split('\n')).toHaveLength(2);
      await one.firewall?.disconnect(two.address, [PORT]);
      expect(await sessions()).toBe(client.address);
      await one.firewall?.disconnect(client.address, [PORT]);
      await eventually('the server has noticed', async () => !(await isWaiting()));
    } finally {
      over.abort();
      await Promise.all([sh(two, 'nft delete table ip off'), ...staying]);
    }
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
