import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeAll, expect, it } from '@jest/globals';
import { LEASE_QUIET_MS, LeaseHeld, LeaseNotGranted } from '@holdfast/domain';
import { LeaseProbe } from '@holdfast/infra/providers/debian';
import { eventually } from '../contracts/machines/machine.harness.js';
import { GREETER, type Node, type Scene } from './endpoint-on-nodes.scene.js';

export const PORT = 7000;

const look = async ({ address }: Node): Promise<number | undefined> => {
  const probe = new LeaseProbe(address);
  return probe.look().finally(() => probe.close());
};

/** Gives the lease server the unit that both programs had in earlier versions. */
const AS_EARLIER = `cd /etc/systemd/system
systemctl --quiet disable --now holdfast-grantor
sed 's/ grantor .*/ grantor/; s/^ExecStart=\\(.*\\) grantor$/ExecStart=\\/bin\\/sh -c "exec \\1 grantor '"$1"'" grantor/' holdfast-grantor.service > holdfast-lease.service
rm holdfast-grantor.service
systemctl daemon-reload
systemctl --quiet enable --now holdfast-lease`;

/** Connects again and again, and prints how often that failed. TCP repeats a dropped handshake only after a second. */
const WATCH = String.raw`use IO::Socket::INET; my $failed = 0;
until (-e '/run/enough') { IO::Socket::INET->new(PeerAddr => $ARGV[0], Timeout => 0.9) or $failed++; select(undef, undef, undef, 0.02) }
unlink('/run/enough'); print $failed`;

/** Sends about 20,000 packets a second to the lease port until it is told to stop, and prints their number. */
const NOISE = String.raw`use IO::Socket::INET; my ($to, $sent) = (IO::Socket::INET->new(PeerAddr => "$ARGV[0]:4747", Proto => 'udp'), 0);
until (-e '/run/quiet') { $to->send('look x ' . $sent++) for 1 .. 200; select(undef, undef, undef, 0.01) }
unlink('/run/quiet'); print $sent`;

/** How many connections to the primary failed during `work`. */
export const failuresDuring = async ({ nodes: [primary, , client], sh }: Scene, work: () => Promise<void>): Promise<number> => {
  const watching = sh(client, 'perl -e "$1" "$2"', WATCH, `${primary.address}:${PORT}`);
  await work().finally(() => sh(client, 'touch /run/enough'));
  return Number(await watching);
};

export const leaseTests = (scene: () => Scene): void => {
  let [primary, first, second] = [] as unknown as Scene['nodes'];
  const isServed = async (): Promise<boolean> => (await scene().greeting(second, primary.address, PORT)) !== '';
  const lease = async (grantor: Node): Promise<void> => primary.leases.require(await grantor.leases.grant(primary.id), grantor.address, [PORT]);

  beforeAll(async () => {
    [primary, first, second] = scene().nodes;
    await Promise.all(scene().nodes.map(({ leases }) => leases.install().then(() => leases.serve())));
    await primary.ensureService({ name: 'leased', argv: ['perl', '-e', GREETER, 'primary', primary.address, String(PORT)], stopSignal: 'SIGTERM' });
    await eventually('it greets', isServed);
  });
  afterEach(() => primary.leases.waive());

  it('answers watchers on every node, and grants nothing before it is told to', async () => {
    await expect(primary.leases.require('0123', first.address, [PORT])).rejects.toThrow(LeaseNotGranted);
    for (const node of scene().nodes) expect(await look(node)).toBeGreaterThanOrEqual(0);
    await eventually('it has been idle', async () => (await first.leases.grantedMsAgo()) > 3_000);
    expect(await first.leases.end(LEASE_QUIET_MS)).toBe(0);
  });

  it('loads the gate before a server starts, also one whose unit is new', async () => {
    expect(await scene().sh(primary, 'systemctl show --value --property=ExecStartPre holdfast-leased')).toContain('lease.pl gate');
  });

  it('changes the grantor without a gap, and then depends on the new one alone', async () => {
    await lease(first);
    const failures = await failuresDuring(scene(), async () => {
      await lease(second);
      await expect(second.leases.end(LEASE_QUIET_MS)).rejects.toThrow(LeaseHeld);
      await delay(await first.leases.end(0));
    });
    expect([failures, await isServed()]).toEqual([0, true]);
    await delay(await second.leases.end(0));
    expect(await isServed()).toBe(false);
    await lease(first);
    expect([await isServed(), (await first.leases.grantedMsAgo()) < LEASE_QUIET_MS]).toEqual([true, true]);
  });

  it('replaces the secret without a gap, and then refuses the former one', async () => {
    const former = await first.leases.grant(primary.id);
    await lease(first);
    const failures = await failuresDuring(scene(), async () => {
      const next = (await first.leases.prepareKey())!;
      await lease(first);
      await first.leases.retireKeys(next);
      await expect(primary.leases.require(former, first.address, [PORT])).rejects.toThrow(LeaseNotGranted);
      await delay(2_500);
    });
    expect([failures, await isServed()]).toEqual([0, true]);
  });

  it('lets only a few packets of a flood reach the lease server, and all renewals and looks', async () => {
    await lease(first);
    const probe = new LeaseProbe(first.address, () => first.leases.watchKey());
    await probe.look();
    const counts = async () => (await scene().sh(first, 'grep Udp: /proc/net/snmp | tail -n 1')).split(' ').map(Number);
    const flooding = scene().sh(second, 'perl -e "$1" "$2"', NOISE, first.address);
    try {
      await eventually('it filters', async () => (await scene().sh(first, 'nft list tables')).includes('holdfast_grantor'));
      const [[, before = 0], began] = [await counts(), performance.now()];
      const failures = await failuresDuring(scene(), async () => {
        await delay(3_000);
        for (let looks = 0; looks < 10; looks += 1) expect(await probe.look()).toBeLessThan(LEASE_QUIET_MS);
      });
      const [, after = 0] = await counts();
      expect([failures, after - before < (performance.now() - began) / 4]).toEqual([0, true]);
      await first.leases.grant(second.id);
      await lease(first);
      expect(await isServed()).toBe(true);
    } finally {
      probe.close();
      await scene().sh(second, 'touch /run/quiet');
    }
    expect(Number(await flooding)).toBeGreaterThan(20_000);
  });

  it('lets no late attempt under the same token undo a requirement', async () => {
    const { leases } = await scene().newer(primary);
    await leases.require(await first.leases.grant(primary.id), first.address, [PORT]);
    await expect(leases.waive()).rejects.toThrow('only a later step');
    await expect(leases.require(await second.leases.grant(primary.id), second.address, [PORT])).rejects.toThrow('only a later step');
    await leases.require(await first.leases.grant(primary.id), first.address, [PORT]);
    await delay(await first.leases.end(0));
    expect(await isServed()).toBe(false);
    await (await scene().newer(primary)).leases.waive();
    expect(await isServed()).toBe(true);
  });

  it('counts the lease of an earlier grantee when it grants to another node', async () => {
    await lease(first);
    await first.leases.grant(second.id);
    await delay(await first.leases.end(0));
    expect(await isServed()).toBe(false);
  });

  it('waives an expired lease, and goes on serving leases', async () => {
    await lease(first);
    await delay(await first.leases.end(0));
    await primary.leases.waive();
    expect([await isServed(), await look(primary)]).toEqual([true, expect.any(Number)]);
    expect(await scene().sh(primary, 'systemctl is-active holdfast-lease; nft list tables | grep -c holdfast_lease || :')).toBe('inactive\n0');
  });

  it('keeps the holder of an earlier version from starting again after a waiver', async () => {
    await lease(first);
    await scene().sh(primary, "sed -i '/^Condition/d' /etc/systemd/system/holdfast-lease.service; systemctl daemon-reload");
    await primary.leases.waive();
    expect(await scene().sh(primary, 'systemctl start holdfast-lease; systemctl show --value --property=ConditionResult holdfast-lease')).toBe('no');
  });

  it('moves the lease server of an earlier version to its own unit without a gap', async () => {
    await scene().sh(first, AS_EARLIER, first.address);
    await eventually('it answers', async () => (await look(first)) !== undefined);
    await primary.leases.require(
      await scene().sh(first, 'cd /var/lib/holdfast/lease; echo "abc $1 $2 yes" > new; mv new grants; echo abc', primary.id, first.address),
      first.address,
      [PORT],
    );
    expect(await failuresDuring(scene(), () => lease(first).then(() => delay(2_500)))).toBe(0);
    expect(await scene().sh(first, 'systemctl is-active holdfast-grantor holdfast-lease || :')).toBe('active\ninactive');
  });
};
