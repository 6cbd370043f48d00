import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { MEMBER, MEMBER_UNITS } from '@holdfast/infra/member';
import { allEnded } from '@holdfast/infra/waiting';
import { connectToPostgresql, startWriter } from '../../services/cli/src/demo/write-gap.js';
import { within, WRITE_INTERVAL_MS } from '../soak/clients.js';
import { Evidence } from '../soak/evidence.js';
import { placeBeside, type Placement } from '../soak/placement.js';
import { SharedSite } from '../soak/shared-site.js';
import { Subject } from '../soak/subject.js';
import { holdsSoon } from '../support/holds-soon.js';
import { outputOf } from '../support/installed-package.js';
import type { ThreeServers } from '../support/three-servers.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { median, timed, type Figure } from './figures.js';
import { memoryOfUnits } from './member-memory.js';
import { PatroniServers, UNIT_PREFIX } from './patroni-servers.js';

const bench = 'three-servers';
/** A client notices a silent server only by its timeout, so a gap may be measured up to this much too long. */
const CLIENT_MS = 1_000;
const WAIT_MS = 240_000;
/** How long a server stays off after writes and API are back, so that the manager's reaction to the loss is in the figure. */
const AFTERMATH_MS = 15_000;
const IDLE_MS = 40_000;
const API_MS_MAX = 45_000;
const MEGABYTES_MAX = { active: 700, other: 250 } as const;

/** For Patroni, the active server is that of etcd's leader. */
interface Row {
  readonly what: string;
  readonly lost: keyof Placement;
  readonly activeBeside: 'primary' | 'replica';
  /** Patroni has no counterpart, since it stops its database when it is stopped. */
  readonly isHoldfastDown?: true;
  /** The row before it has started Holdfast, whose background process is still loading. */
  readonly followsStart?: true;
  readonly gapMsMax: number;
}

const ROWS: readonly Row[] = [
  { what: "the active server, which is the primary's", lost: 'active', activeBeside: 'primary', gapMsMax: 45_000 },
  { what: "a replica's server", lost: 'other', activeBeside: 'replica', gapMsMax: 500 },
  { what: "the primary's server", lost: 'primary', activeBeside: 'replica', gapMsMax: 4_000 },
  { what: "a replica's server, Holdfast down", lost: 'other', activeBeside: 'replica', isHoldfastDown: true, gapMsMax: 500 },
  { what: "the primary's server, Holdfast still starting", lost: 'primary', activeBeside: 'replica', followsStart: true, gapMsMax: 4_000 },
  { what: 'the active server', lost: 'active', activeBeside: 'replica', gapMsMax: 500 },
];

interface Loss {
  readonly row: Row;
  readonly gapMs: number;
  /** Until the API carries out a change. */
  readonly apiMs: number;
}

export const threeServers: Benchmark = {
  name: bench,
  measures: "write gaps, the API's absence and memory with Holdfast on its cluster's three servers; then Patroni, etcd and HAProxy on the same servers.",
  run: (context) => {
    let memory: Figure[] = [];
    return using(
      () => SharedSite.start({ engine: 'postgresql', addressOn: 'primary' }, async (scene) => void (memory = await idleMemory(scene, context))),
      (site) => site.stop(),
      async (site) => [...(await measureLosses(site, context)), ...memory],
    );
  },
};

const idleMemory = async (scene: ThreeServers, { say }: BenchContext): Promise<Figure[]> => {
  await delay(IDLE_MS);
  const active = await scene.whole();
  const figuresOf = async (role: 'active' | 'other', address: string): Promise<Figure[]> => {
    const { own, files } = await memoryOfUnits(scene.containers, address, `${MEMBER.account}-`);
    say(`memory on an ${role} server: ${own.toFixed(0)} MB, and ${files.toFixed(0)} MB of program files`);
    const [common, most] = [{ bench, unit: 'MB', runs: 1 } as const, MEGABYTES_MAX[role]];
    return [
      { ...common, what: `idle memory, ${role} server`, ours: own + files, goal: `≤ ${most}`, met: own + files <= most },
      { ...common, what: `idle memory, ${role} server, without program files`, ours: own },
    ];
  };
  return [...(await figuresOf('active', active)), ...(await figuresOf('other', scene.addresses.find((address) => address !== active) ?? ''))];
};

const measureLosses = async (site: SharedSite, { runs = 1, say }: BenchContext): Promise<Figure[]> => {
  const evidence = Evidence.of('bench', bench, say);
  evidence.say(`Clients write every ${WRITE_INTERVAL_MS} ms, and wait ${CLIENT_MS} ms for a connection or an answer. Steps and logs: ${evidence.folder}`);
  const measureAll = async (who: string, rows: readonly Row[], lose: (row: Row) => Promise<Loss>): Promise<Loss[]> => {
    const losses: Loss[] = [];
    for (const row of Array.from({ length: runs }, () => rows).flat()) {
      const loss = await lose(row);
      evidence.say(`${who} lost ${row.what}: write gap ${loss.gapMs} ms${row.lost === 'active' ? `, API back after ${loss.apiMs.toFixed(0)} ms` : ''}`);
      losses.push(loss);
    }
    return losses;
  };
  const subject = await Subject.of(site, { clientMs: CLIENT_MS, waitMs: WAIT_MS });
  const ours = await evidence.during(subject, () => measureAll('Holdfast', ROWS, (row) => loseOurs(site, subject, row)));

  const patroni = await replaceByPatroni(site);
  const { own, files } = await memoryOfUnits(site.containers, await patroni.whole(), UNIT_PREFIX);
  const theirs = await measureAll(
    'Patroni',
    ROWS.filter((row) => !row.isHoldfastDown && !row.followsStart),
    (row) => loseTheirs(site, patroni, row),
  );
  const memory: Figure = { bench, what: 'idle memory of Patroni, etcd, HAProxy and their empty database', unit: 'MB', ours: own + files, runs: 1 };
  return [...ROWS.flatMap((row) => figuresOf(row, ours, theirs)), memory];
};

const onAll = ({ containers, addresses }: SharedSite, ...argv: readonly string[]): Promise<unknown> =>
  allEnded(addresses.map((address) => containers.inside(address, ...argv)));

/** Cuts the server's power, and returns the time until `change` succeeds. */
const cutPower = ({ containers }: SharedSite, server: string, row: Row, change: () => Promise<void>): Promise<number> =>
  timed(async () => {
    await containers.kill(server);
    if (row.lost === 'active') await holdsSoon(() => within(CLIENT_MS, change()), WAIT_MS);
  });

const loseOurs = async (site: SharedSite, subject: Subject, row: Row): Promise<Loss> => {
  const server = (await placeBeside(row.activeBeside, site, subject))[row.lost];
  const mark = await subject.mark();
  if (row.isHoldfastDown) await onAll(site, 'systemctl', 'stop', MEMBER_UNITS.services);
  const fromMs = performance.now();
  const apiMs = await cutPower(site, server, row, async () => {
    const { status } = await site.api.post('/projects', { name: `bench-${randomUUID().slice(0, 8)}` });
    if (status !== 201) throw new Error(`The API answers ${status}.`);
  });
  await subject.writes();
  await delay(AFTERMATH_MS);
  await subject.writes();
  const gapMs = subject.clients.pauseMs(fromMs, performance.now());
  await site.containers.boot(server);
  if (row.isHoldfastDown) await onAll(site, 'systemctl', 'start', MEMBER_UNITS.services);
  await subject.repair();
  await subject.healed();
  const { violations } = await subject.verdict(mark);
  if (violations.length > 0) throw new Error(violations.map(({ message }) => message).join('\n'));
  return { row, gapMs, apiMs };
};

/** Nothing of Holdfast runs afterwards, so Patroni has the cores to itself. */
const replaceByPatroni = async (site: SharedSite): Promise<PatroniServers> => {
  await site.clients.stop();
  outputOf(await site.scene.cli('clusters', 'delete', site.name, '--confirm', site.name, '--no-backup', '--wait'));
  for (const unit of Object.values(MEMBER_UNITS).toReversed()) await onAll(site, 'systemctl', 'disable', '--now', unit);
  const patroni = new PatroniServers(site.containers, site.addresses);
  await patroni.install();
  return patroni;
};

/** The client uses the HAProxy of a server that survives, so no address has to move. */
const loseTheirs = async (site: SharedSite, patroni: PatroniServers, row: Row): Promise<Loss> => {
  const primary = await patroni.whole();
  const [replica = '', other = ''] = site.addresses.filter((address) => address !== primary);
  const active = row.activeBeside === 'primary' ? primary : replica;
  await patroni.moveEtcdLeader(active);
  const server = { primary, active, other }[row.lost];
  const survivor = server === primary ? other : primary;
  const connect = (url: string, table: string) => connectToPostgresql(url, table, CLIENT_MS);
  const writer = await startWriter({ url: patroni.urlAt(survivor), intervalMs: WRITE_INTERVAL_MS, connect });
  try {
    const apiMs = await cutPower(site, server, row, () => patroni.change(survivor));
    await writer.nextAcknowledged(WAIT_MS);
    await delay(AFTERMATH_MS);
    await writer.nextAcknowledged(WAIT_MS);
    const { longestGapMs, missingIds } = await writer.stop();
    if (missingIds.length > 0) throw new Error(`Patroni has lost ${missingIds.length} acknowledged rows.`);
    await site.containers.boot(server);
    return { row, gapMs: longestGapMs, apiMs };
  } finally {
    await writer.stop();
  }
};

const figuresOf = (row: Row, ...sides: readonly (readonly Loss[])[]): Figure[] => {
  const figure = (what: string, field: 'gapMs' | 'apiMs', most: number): Figure => {
    const [ours = [], raw = []] = sides.map((losses) => losses.filter((loss) => loss.row === row).map((loss) => loss[field]));
    const own = {
      bench,
      what,
      unit: 'ms',
      ours: median(ours),
      goal: `≤ ${most}`,
      met: median(ours) <= most,
      runs: ours.length,
      samples: { ours, raw },
    } as const;
    return raw.length === 0 ? own : { ...own, what: `${what}; raw: Patroni`, raw: median(raw) };
  };
  const gap = figure(`write gap without ${row.what}`, 'gapMs', row.gapMsMax);
  return row.lost === 'active' ? [gap, figure(`API back without ${row.what}`, 'apiMs', API_MS_MAX)] : [gap];
};
