// Workers of two releases take turns at the same machines, as during an upgrade without downtime. Needs the repository's history.
import { execFileSync } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeAll, expect, it } from '@jest/globals';
import { eventually } from '../contracts/machines/machine.harness.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { failuresDuring, PORT } from './endpoint-on-nodes.leases.js';
import type { Node, Scene } from './endpoint-on-nodes.scene.js';

/** The last release whose packets are unsigned. */
const RELEASE = '0c016c71';
const EARLIER = '/usr/local/lib/holdfast/000000000000/lease.pl';
/** Longer than a lease. */
const LEASE_OVER_MS = 2_500;

/** That release has its script in a template. */
const releasedScript = (): string => {
  const sourceOf = (name: string): string =>
    execFileSync('git', ['show', `${RELEASE}:infra/src/providers/debian/${name}.ts`], { cwd: REPOSITORY_ROOT, encoding: 'utf8' }).replaceAll(
      /^import .*/gm,
      '',
    );
  const constants = "const [ACCOUNT, ROOT_DIRECTORY] = ['holdfast', '/var/lib/holdfast'];";
  const input = [constants, sourceOf('root-functions'), sourceOf('lease-script'), 'process.stdout.write(LEASE_SCRIPT);'].join('\n');
  return execFileSync(process.execPath, ['--input-type=module-typescript'], { input, encoding: 'utf8' });
};

/** Asks for a lease without a signature, and prints the answer. Arguments: ADDRESS KEY. */
const ASK_UNSIGNED = String.raw`use IO::Socket::IP; alarm(5); my $to = IO::Socket::IP->new(PeerHost => $ARGV[0], PeerPort => 4747, Proto => 'udp');
my $answer; for ('a nothing', 'b a') { $to->send("lease $ARGV[1] $_"); $to->recv($answer, 100) } print $answer =~ s/ .*//r`;

/** Leaves the machine as if only the earlier release had used it. */
const FORGET = `systemctl stop holdfast-grantor holdfast-lease; cd /etc/systemd/system
rm -rf holdfast-grantor.service.d holdfast-lease.service.d /var/lib/holdfast/lease; systemctl daemon-reload`;

/** Runs after `leaseTests`, whose server it uses. */
export const leaseUpgradeTests = (scene: () => Scene): void => {
  let [primary, grantor, client] = [] as unknown as Scene['nodes'];
  let key = '';
  const earlier = (node: Node, ...words: string[]): Promise<string> => scene().sh(node, 'key=$1; shift; echo "$key" | perl "$@"', key, EARLIER, ...words);
  const leaseAsEarlier = async (): Promise<void> => {
    key = await earlier(grantor, 'grant', primary.id, grantor.address);
    await earlier(primary, 'require', '-', grantor.address, String(PORT));
  };
  const lease = async (): Promise<void> => primary.leases.require(await grantor.leases.grant(primary.id), grantor.address, [PORT]);
  const isServed = async (): Promise<boolean> => (await scene().greeting(client, primary.address, PORT)) !== '';
  const versionOf = async (node: Node, unit: string): Promise<string> =>
    (await scene().sh(node, 'cat /proc/$(systemctl show --value --property=MainPID "$1")/cmdline', unit)).includes(EARLIER) ? 'earlier' : 'present';

  /** Checks that clients notice nothing. Returns the versions of the holder and the grantor, and the answer to an unsigned request. */
  const after = async (work: () => Promise<unknown>): Promise<string[]> => {
    expect(await failuresDuring(scene(), () => work().then(() => delay(LEASE_OVER_MS)))).toBe(0);
    const unsigned = scene().sh(client, 'perl -e "$1" "$2" "$3"', ASK_UNSIGNED, grantor.address, key);
    return Promise.all([versionOf(primary, 'holdfast-lease'), versionOf(grantor, 'holdfast-grantor'), unsigned]);
  };
  const startAsEarlier = async (): Promise<void> => {
    await Promise.all([primary, grantor].map((node) => scene().sh(node, FORGET)));
    await leaseAsEarlier();
  };

  beforeAll(async () => {
    [primary, grantor, client] = scene().nodes;
    const script = releasedScript();
    for (const node of [primary, grantor]) await scene().sh(node, 'mkdir -p "${1%/*}"; printf %s "$2" > "$1"', EARLIER, script);
  });
  afterEach(() => primary.leases.waive());

  it('serves an earlier holder from a present grantor, and then signs without a gap', async () => {
    await startAsEarlier();
    expect(await after(() => grantor.leases.grant(primary.id))).toEqual(['earlier', 'present', 'yes']);
    expect(await after(lease)).toEqual(['present', 'present', 'no']);
  });

  it('serves a present holder from an earlier grantor, and then signs without a gap', async () => {
    await startAsEarlier();
    expect(await after(() => primary.leases.install().then(() => scene().sh(primary, 'systemctl restart holdfast-lease')))).toEqual([
      'present',
      'earlier',
      'yes',
    ]);
    expect(await after(lease)).toEqual(['present', 'present', 'no']);
  });

  it('goes on signing after a worker of the earlier release has used both machines, whose failover still ends the lease', async () => {
    await lease();
    const useBoth = async (): Promise<void> => {
      await earlier(grantor, 'serve', grantor.address);
      await leaseAsEarlier();
    };
    expect(await after(useBoth)).toEqual(['present', 'present', 'no']);
    await delay(Number(await earlier(grantor, 'end', '0')));
    expect(await isServed()).toBe(false);
    await earlier(grantor, 'grant', primary.id, grantor.address);
    await eventually('the lease is renewed', isServed);
  });

  it('lets a worker of the earlier release arrange a new grant with the present programs', async () => {
    await lease();
    await primary.leases.waive();
    await earlier(grantor, 'grant', client.id, grantor.address);
    expect(await after(leaseAsEarlier)).toEqual(['present', 'present', 'yes']);
    expect(await after(lease)).toEqual(['present', 'present', 'no']);
  });
};
