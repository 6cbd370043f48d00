import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import type { Firewall, Machine, Provider } from '@holdfast/domain';
import { eventually, LIMIT, request } from '../contracts/machines/machine.harness.js';

export interface FirewallHarness {
  readonly provider: Provider;
  /** Runs a program as root, past Holdfast; answers what it prints. */
  asRoot(machine: Machine, ...argv: readonly string[]): Promise<string>;
  destroy(): Promise<void>;
}

const PORT = 15_432;
const OTHER_PORT = 15_433;
/** Greets, and stays until the client leaves. */
const SERVER = `use IO::Socket::INET; $SIG{CHLD} = 'IGNORE';
for my $port (@ARGV) {
  next if $port != $ARGV[-1] && fork;
  my $listening = IO::Socket::INET->new(LocalPort => $port, Listen => 9, ReuseAddr => 1) or die "$!";
  while (my $client = $listening->accept) { next if fork; $client->autoflush; print $client "hello\\n"; <$client>; exit }
}`;
/** Stays until the server ends the connection; with a third word, until it is greeted. */
const CLIENT = 'use IO::Socket::INET; $| = 1; my $server = IO::Socket::INET->new(PeerAddr => $ARGV[0], PeerPort => $ARGV[1], Timeout => 5) or exit 7; while (<$server>) { print; last if $ARGV[2] }';
const MANY = Array.from({ length: 5_000 }, (_, at) => [`11.${Math.floor(at / 256)}.${at % 256}.0/24`, `2001:db8:${at.toString(16)}::/48`]).flat();

/** Real clients on machines of their own, each with another address. */
export const firewallContract = (name: string, make: () => Promise<FirewallHarness>): void => {
  jest.setTimeout(180_000);
  describe(`firewall of machines of ${name}`, () => {
    let harness: FirewallHarness;
    let [server, friend, stranger] = [] as unknown as [Machine, Machine, Machine];
    let firewall: Firewall;
    beforeAll(async () => {
      harness = await make();
      for (const ports of [[PORT, OTHER_PORT], [], []]) {
        const machine = await harness.provider.create(request(ports));
        [server, friend, stranger] = server === undefined ? [machine, friend, stranger] : friend === undefined ? [server, machine, stranger] : [server, friend, machine];
      }
      if (server.firewall === undefined) throw new Error('The machine has no firewall.');
      firewall = server.firewall;
      await server.ensureService({ name: 'greeter', argv: ['perl', '-e', SERVER, String(PORT), String(OTHER_PORT)], stopSignal: 'SIGTERM' });
      await eventually('it greets', async () => (await connect(friend)).isServed);
    }, 900_000);
    afterAll(async () => harness?.destroy(), 120_000);
    beforeEach(() => firewall.open());

    /** A client that stays; `ended` once its connection is over. */
    const connect = async (client: Machine, port = PORT, ...leaving: readonly 'leaving'[]): Promise<{ readonly isServed: boolean; readonly ended: () => boolean }> => {
      let [text, isOver] = ['', false];
      void client.exec({ argv: ['perl', '-e', CLIENT, server.address, String(port), ...leaving], ...LIMIT, onOutput: (piece) => (text += piece.text) }).finally(() => (isOver = true));
      await eventually('it is served or refused', () => text !== '' || isOver);
      return { isServed: text === 'hello\n', ended: () => isOver };
    };
    const isServed = async (client: Machine, port?: number): Promise<boolean> => (await connect(client, port, 'leaving')).isServed;
    const served = async (): Promise<boolean[]> => [await isServed(friend), await isServed(stranger)];
    const tables = (): Promise<string> => harness.asRoot(server, 'nft', 'list', 'ruleset');

    it('lets the listed ones in, ends the connections of others, and shuts no other port', async () => {
      const [staying, leaving] = [await connect(friend), await connect(stranger)];
      await firewall.restrict([PORT], [friend.address]);
      await eventually('the connection of the stranger is ended', leaving.ended);
      expect(await served()).toEqual([true, false]);
      expect(await isServed(stranger, OTHER_PORT)).toBe(true);
      expect([await firewall.guards(PORT), await firewall.guards(OTHER_PORT)]).toEqual([true, false]);
      await delay(200);
      expect(staying.ended()).toBe(false);
      await firewall.restrict([PORT], [`${stranger.address}/32`]);
      await eventually('the former friend is cut, too', staying.ended);
      expect(await served()).toEqual([false, true]);
    });
    it('admits only members to their ports, although the list has others', async () => {
      await firewall.restrict([PORT, OTHER_PORT], [friend.address, stranger.address], { ports: [PORT], addresses: [friend.address, '2001:db8::1'] });
      expect(await served()).toEqual([true, false]);
      expect([await isServed(stranger, OTHER_PORT), await firewall.guards(PORT)]).toEqual([true, true]);
    });
    it('holds after a restart of the machine, and of its own filter', async () => {
      await firewall.restrict([PORT], [friend.address]);
      await harness.provider.reboot(server.id);
      await eventually('the friend is served again', () => isServed(friend), 120_000);
      expect(await served()).toEqual([true, false]);
      // As Debian's configuration does it: every table is flushed.
      await harness.asRoot(server, 'systemctl', 'restart', 'nftables');
      expect(await served()).toEqual([true, false]);
      await harness.asRoot(server, 'systemctl', 'reload', 'nftables');
      expect(await served()).toEqual([true, false]);
    });
    it('leaves the rules of others as they are, and nothing of its own', async () => {
      await harness.asRoot(server, 'nft', 'add table inet owners; add chain inet owners input { type filter hook input priority 0; }; add rule inet owners input tcp dport 9 drop');
      const before = await tables();
      await firewall.restrict([PORT], [friend.address]);
      await firewall.restrict([PORT, OTHER_PORT], [friend.address, '2001:db8::/32']);
      expect(await tables()).toContain('tcp dport 9 drop');
      for (const repeated of [1, 2]) {
        await firewall.open();
        expect([repeated, await tables()]).toEqual([repeated, before]);
      }
      expect(await harness.asRoot(server, 'sh', '-c', 'ls /etc/systemd/system | grep access || :')).toBe('');
      expect(await served()).toEqual([true, true]);
    });
    it('always lets Holdfast in, also from a computer that has not made the rules', async () => {
      await firewall.restrict([PORT], ['192.0.2.1']);
      const known = '/var/lib/holdfast/access-of-holdfast.nft';
      const answers = await harness.asRoot(server, 'cat', known);
      expect(answers).toMatch(/^add element inet holdfast_access holdfast4 \{ [0-9.]+ \} # [0-9-]{10}$/);
      await harness.asRoot(server, 'nft', 'flush set inet holdfast_access holdfast4');
      // One that was there long ago, one of last week, and one of an earlier version, which kept no days.
      const lines = ['{ 192.0.2.7 } # 2020-01-01', `{ 192.0.2.8 } # ${new Date(Date.now() - 7 * 86_400_000).toISOString().slice(0, 10)}`, '{ 192.0.2.9 }'];
      await harness.asRoot(server, 'sh', '-c', `printf 'add element inet holdfast_access holdfast4 %s\\n' "$@" > ${known}`, 'sh', ...lines);
      await firewall.admitHoldfast();
      const after = await tables();
      for (const address of [answers.split(' ')[6], '192.0.2.8', '192.0.2.9']) expect(after).toContain(address);
      expect(after).not.toContain('192.0.2.7');
    });
    it('lets the server answer during leases alone: at all of its ports, and on its own machine, where root and the server’s account still reach it', async () => {
      const [key, { leases }] = [await friend.leases?.grant(server.id), server];
      if (key === undefined || leases === undefined) throw new Error('The machines know no leases.');
      await leases.install();
      await leases.require(key, friend.address, [PORT, OTHER_PORT]);
      const local = (user: string): Promise<string> => harness.asRoot(server, 'sh', '-c', `setpriv --reuid=${user} --clear-groups timeout 2 perl -e "$1" "$2" ${PORT} leaving || :`, 'sh', CLIENT, server.address);
      const seen = async (): Promise<unknown> => [await isServed(stranger), await isServed(stranger, OTHER_PORT), await local('nobody'), await local('root'), await local('holdfast')];
      expect(await seen()).toEqual([true, true, 'hello', 'hello', 'hello']);
      // Beside a list that takes long to read, and questions of somebody who does not know the key.
      await firewall.restrict([PORT], [...MANY, stranger.address]);
      const flood = 'use IO::Socket::IP; my $to = IO::Socket::IP->new(PeerHost => $ARGV[0], PeerPort => 4747, Proto => "udp"); for (1 .. 50_000) { $to->send("lease x $_ x") }';
      await stranger.exec({ argv: ['perl', '-e', flood, friend.address], ...LIMIT });
      await delay(3_000);
      expect(await friend.leases?.grantedMsAgo()).toBeLessThan(1_500);
      expect(await seen()).toEqual([true, true, 'hello', 'hello', 'hello']);
      await delay((await friend.leases?.end(0)) ?? 0);
      expect(await seen()).toEqual([false, false, '', 'hello', 'hello']);
      await leases.waive();
      expect(await seen()).toEqual([true, true, 'hello', 'hello', 'hello']);
    });
    it('renews leases at high priority and without starting a program, ends them while the holder is paused, and restores a flushed gate', async () => {
      const sh = (script: string): Promise<string> => harness.asRoot(server, 'sh', '-c', script);
      await server.leases?.require(String(await friend.leases?.grant(server.id)), friend.address, [PORT]);
      const pid = await sh('systemctl show --value --property=MainPID holdfast-lease');
      // Fields of proc(5): page faults of its children, and its nice value.
      const stat = (): Promise<string> => sh(`cut -d ' ' -f 11,19 /proc/${pid}/stat`);
      const before = await stat();
      await sh(`kill -STOP ${pid}`);
      await eventually('the lease is over', async () => !(await isServed(stranger)));
      await sh(`kill -CONT ${pid}`);
      await eventually('the lease is renewed', () => isServed(stranger));
      expect(await stat()).toBe(`${before.split(' ')[0]} -15`);
      await eventually('the expiry is logged', async () => (await sh(`journalctl --no-pager -o cat _PID=${pid}`)).includes('The lease had expired'));
      await sh('nft delete table inet holdfast_lease');
      await eventually('the gate is back, and open', async () => (await tables()).includes('without_lease') && isServed(stranger));
      await server.leases?.waive();
    });
    it('says from where the machine connects to others', async () => {
      expect(await firewall.sourcesTowards([friend.address, stranger.address])).toEqual([server.address]);
    });
    it('takes ten thousand ranges', async () => {
      await firewall.restrict([PORT], [...MANY, friend.address]);
      expect(await served()).toEqual([true, false]);
    });
  });
};
