// Faults of three servers that run both Holdfast and a synchronous cluster, under the clients and rules of the soak test. The evidence is in tmp/soak/.
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { MEMBER, MEMBER_PORTS, MEMBER_UNITS } from '@holdfast/infra/member';
import { workflowIdOf } from '@holdfast/workflows/contracts';
import { LEADER_TTL_SECONDS } from '../../services/cli/src/member/store-settings.js';
import { Evidence } from '../soak/evidence.js';
import { EFFECTS } from '../soak/faults.js';
import { placeBeside, type Placement } from '../soak/placement.js';
import type { ServerFault } from '../soak/schedule.js';
import { SECRETS_KEY, SharedSite } from '../soak/shared-site.js';
import { Subject } from '../soak/subject.js';
import { eventually } from '../support/api-client.js';
import { holdsSoon } from '../support/holds-soon.js';

const TEST_MS = 15 * 60_000;
const WAIT_MS = 4 * 60_000;

const evidence = Evidence.of('soak', 'three-servers-faults', (line) => process.stdout.write(`${line}\n`));
let site: SharedSite;
let subject: Subject;
let isHealed = true;

// The first run builds Temporal.
beforeAll(async () => {
  site = await SharedSite.start({ engine: 'postgresql', addressOn: 'primary' });
  subject = await Subject.of(site, { clientMs: 5_000, waitMs: WAIT_MS });
}, 3 * TEST_MS);

afterAll(async () => {
  try {
    await subject?.clients.stop();
    if (subject !== undefined) await evidence.collect(subject);
  } finally {
    await site?.stop();
  }
}, TEST_MS);

interface Expected {
  /** Where Holdfast is active at first. */
  readonly beside: 'primary' | 'replica';
  /** Of the cluster. Absent if it depends on timing. */
  readonly failovers?: number;
}

/** After the faults, all must heal with every acknowledged row and event, and neither the cluster nor the store may have had two primaries. */
const survives = (what: string, { beside, failovers }: Expected, faults: (placement: Placement) => Promise<void>): void => {
  const test = async (): Promise<void> => {
    if (!isHealed) throw new Error('The servers have not healed after an earlier test.');
    isHealed = false;
    const placement = await placeBeside(beside, site, subject);
    const mark = await subject.mark();
    evidence.say(`${what}: ${JSON.stringify(placement)}`);
    const [outcome] = await Promise.allSettled([faults(placement)]);
    evidence.say(`  the faults have ended${outcome.status === 'rejected' ? ` with ${String(outcome.reason)}` : ''}`);
    await subject.repair();
    await subject.healed();
    isHealed = true;
    const { violations, primaries } = await subject.verdict(mark);
    evidence.say(`  healed; longest pause ${subject.clients.pauseMs(mark.atMs, performance.now())} ms; ${JSON.stringify({ primaries, violations })}`);
    expect(violations).toEqual([]);
    if (outcome.status === 'rejected') throw outcome.reason;
    if (failovers !== undefined) expect(primaries).toHaveLength(failovers + 1);
  };
  it(`survives ${what}`, test, TEST_MS);
};

const during = async (fault: ServerFault, server: string, work?: () => Promise<void>): Promise<void> => {
  const place = { containers: site.containers, isShared: true, server, others: site.addresses.filter((address) => address !== server) };
  await EFFECTS[fault].begin(place);
  try {
    await work?.();
  } finally {
    await EFFECTS[fault].end(place);
  }
};

const allTakeWrites = async (): Promise<void> => {
  const sinceMs = performance.now();
  await subject.until('Holdfast', () => (site.clients.haveWrittenSince(sinceMs) ? undefined : 'it takes no writes'));
  await subject.writes();
};

const soon = (assertions: () => Promise<void> | void): Promise<void> => holdsSoon(async () => assertions(), WAIT_MS);
/** The length of a fault, not a wait for its effect. */
const outlastLeaderKey = (): Promise<void> => delay(1_500 * LEADER_TTL_SECONDS);
const resetsOf = (address: string): number => site.scene.watchdogs.get(address)?.resets ?? NaN;
const controlPlane = async () => (await site.api.get('/control-plane')).body;
const alerts = async () => (await site.api.get('/alerts')).body['items'] as readonly { title: string }[];
const memberAlerts = async () => (await alerts()).filter(({ title }) => title.includes('its member on'));
const failoverIds = async (): Promise<string[]> =>
  Object.values((await subject.state()).operations).flatMap(({ id, kind }) => (kind === 'fail-over-cluster' ? id : []));

const deploymentHistory = async (): Promise<unknown> => {
  const id = Object.values((await subject.state()).operations).find(({ kind }) => kind === 'deploy-cluster')?.id ?? '';
  return JSON.parse(await site.containers.inside(site.leader, `${MEMBER.programs}/member`, 'history', workflowIdOf(id)));
};

it(
  "keeps Holdfast's keys and store from the database's account",
  async () => {
    const files = [SECRETS_KEY, `${MEMBER.home}/admin-token`, MEMBER.key, MEMBER.configuration, `${MEMBER.store}/PG_VERSION`, `${MEMBER.etcd}/member/snap/db`];
    const script = 'for file; do if [ -r "$file" ]; then echo "$file"; fi; done';
    for (const address of site.addresses) {
      const readableBy = (account: string) => site.containers.inside(address, 'runuser', '-u', account, '--', 'sh', '-c', script, 'sh', ...files);
      expect([await readableBy('root'), await readableBy('holdfast')]).toEqual([files.join('\n'), '']);
    }
  },
  TEST_MS,
);

survives("the loss of the active server while it is the primary's", { beside: 'primary', failovers: 1 }, ({ active }) => during('kill', active, allTakeWrites));

survives('the loss of the active server, reports it, and keeps the histories', { beside: 'replica', failovers: 0 }, async ({ active }) => {
  expect(await controlPlane()).toMatchObject({ survivesAnyLoss: true, risks: [] });
  let history: unknown;
  await soon(async () => expect((history = await deploymentHistory())).toHaveProperty('events.10'));
  await during('kill', active, async () => {
    await allTakeWrites();
    await soon(async () => expect(await deploymentHistory()).toEqual(history));
    expect(await controlPlane()).toMatchObject({ survivesAnyLoss: false });
    expect(await site.scene.cli('doctor', '--remote')).toMatchObject({ exitCode: 1, out: expect.stringContaining(active) });
    await soon(async () => expect(await memberAlerts()).toHaveLength(1));
  });
  await soon(async () => expect(await memberAlerts()).toEqual([]));
});

/** Drops the packets from the other two servers that have any of nft's `matches`, until the work has ended. */
const whileDropping = async (server: string, matches: readonly string[], work: () => Promise<void>): Promise<void> => {
  const others = site.addresses.filter((address) => address !== server).join();
  const rules = matches.map((match) => `ip saddr { ${others} } ${match} drop;`).join(' ');
  await site.containers.inside(server, 'nft', `table inet test_drop { chain input { type filter hook input priority -300; ${rules} }; }`);
  try {
    await work();
  } finally {
    await soon(async () => void (await site.containers.inside(server, 'nft', 'add table inet test_drop; delete table inet test_drop')));
  }
};

const OF_MEMBERS = `{ ${Object.values(MEMBER_PORTS).join()} }`;

// Two whole servers would be a majority. So one loses only its node, and the other only its member, whose worker still reaches the nodes.
survives("a failover of the store in the middle of the cluster's", { beside: 'replica', failovers: 1 }, async ({ primary, active, other }) => {
  const before = await failoverIds();
  // Its store falls behind and cannot lead next: from that server, Holdfast would reach no replica.
  const fromLeadingStore = `ip saddr ${active} th sport ${MEMBER_PORTS.store}`;
  await whileDropping(primary, [`th sport != ${OF_MEMBERS} th dport != ${OF_MEMBERS}`, fromLeadingStore], async () => {
    const id = await eventually('a failover begins', WAIT_MS, async () => (await failoverIds()).find((each) => !before.includes(each)));
    await whileDropping(active, [`th sport ${OF_MEMBERS}`, `th dport ${OF_MEMBERS}`], async () => {
      expect((await subject.state()).busyWith?.operationId).toBe(id);
      await soon(() => expect(site.leader).toBe(other));
      await allTakeWrites();
    });
  });
});

survives('a frozen Patroni, whose server the watchdog resets', { beside: 'replica', failovers: 0 }, async ({ active }) => {
  const resets = resetsOf(active);
  await during('freeze-patroni', active, () => soon(() => expect(resetsOf(active)).toBe(resets + 1)));
});

survives("a stalled disk under the active server's etcd", { beside: 'replica', failovers: 0 }, async ({ active }) => {
  await during('stall-etcd', active, async () => {
    await outlastLeaderKey();
    await allTakeWrites();
  });
  await soon(async () =>
    expect(await site.containers.inside(active, 'journalctl', '--unit', MEMBER_UNITS.etcd)).toMatch(/slow fdatasync.*"took":"(\d\d|\d+m)/),
  );
});

survives('an active server that only clients reach', { beside: 'replica', failovers: 0 }, async ({ active }) => {
  const before = await failoverIds();
  await during('isolate', active, async () => {
    await soon(() => expect(site.leader).not.toBe(active));
    await allTakeWrites();
  });
  expect(await failoverIds()).toEqual(before);
});

survives('the loss of two servers', { beside: 'replica' }, ({ active }) => during('kill-two', active, outlastLeaderKey));

survives('a power cut of all three', { beside: 'replica' }, ({ active }) => during('kill-all', active));

survives('a reboot of all three', { beside: 'replica' }, ({ active }) => during('reboot-all', active));

survives("the removal of the active server's node", { beside: 'replica', failovers: 0 }, async ({ active }) => {
  const { name } = (await subject.state()).nodes.find(({ address }) => address === active) ?? {};
  const member = () =>
    site.containers.inside(
      active,
      'sh',
      '-c',
      `sha256sum ${MEMBER.home}/keys/* && systemctl show -p MainPID -p UnitFileState "$@"`,
      'sh',
      ...Object.values(MEMBER_UNITS),
    );
  const before = await member();
  await subject.succeeded(await subject.begin(`nodes/${name}`, { confirm: name }, 'DELETE'));
  expect(await member()).toBe(before);
  // What the running programs had loaded must still be on the disk.
  await during('kill', active);
});

it('has had no crash of a service', () => subject.expectNoCrash(), TEST_MS);
