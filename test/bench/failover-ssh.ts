import { setTimeout as delay } from 'node:timers/promises';
import { grantorIdOf, primaryOf, type ExistingCluster } from '@holdfast/domain';
import { WRITE_INTERVAL_MS } from '../soak/clients.js';
import { Evidence } from '../soak/evidence.js';
import { EFFECTS } from '../soak/faults.js';
import type { Violation } from '../soak/history.js';
import { OUTLAST_MS, type Role } from '../soak/schedule.js';
import { startSiteApart, type Site } from '../soak/site.js';
import { nodeIn, Subject } from '../soak/subject.js';
import { using, type Benchmark } from './benchmark.js';
import { median, type Figure } from './figures.js';

const NAME = 'failover-ssh';
/** A writer notices a silent server only by its timeout, so a pause may be measured up to this much too long. */
const CLIENT_MS = 1_000;
const FAULTS = ['kill', 'cut-off'] as const;

interface Scene {
  readonly lost: string;
  readonly target: Exclude<Role, 'active'>;
  readonly primaryHolds: boolean;
  readonly goalMs: number;
}

/** In an order that needs only one switchover. "No pause" is taken to be half a second at most. */
const SCENES: readonly Scene[] = [
  { lost: 'another replica', target: 'replica', primaryHolds: false, goalMs: 500 },
  { lost: 'the holder and grantor', target: 'holder', primaryHolds: false, goalMs: 6_000 },
  { lost: 'the primary', target: 'primary', primaryHolds: false, goalMs: 4_000 },
  { lost: 'the grantor alone', target: 'grantor', primaryHolds: true, goalMs: 6_000 },
  { lost: 'the primary that is the holder', target: 'primary', primaryHolds: true, goalMs: 6_000 },
];

interface Loss {
  readonly scene: Scene;
  readonly fault: (typeof FAULTS)[number];
  readonly pauseMs: number;
  /** The longest pause from the server's return until the cluster has healed. */
  readonly returnMs: number;
  readonly violations: readonly Violation[];
}

export const failoverOverSsh: Benchmark = {
  name: NAME,
  measures: "how long writes at a synchronous PostgreSQL cluster's address pause when one of its three servers over SSH is killed or cut off.",
  run: ({ runs = 1, say }) =>
    using(
      () => startSiteApart({ engine: 'postgresql', addressOn: 'replica' }),
      (servers) => servers.stop(),
      async (servers) => figuresOf(await measureAll(servers, runs, say), runs),
    ),
};

const measureAll = async (servers: Site, runs: number, print: (line: string) => void): Promise<Loss[]> => {
  const evidence = Evidence.of('bench', NAME, print);
  evidence.say(`Clients write every ${WRITE_INTERVAL_MS} ms, and wait ${CLIENT_MS} ms for a connection or an answer. Steps and logs: ${evidence.folder}`);
  const subject = await Subject.of(servers, { clientMs: CLIENT_MS, waitMs: 120_000 });
  return evidence.during(subject, async () => {
    const losses: Loss[] = [];
    for (const scene of SCENES) {
      for (const fault of Array.from({ length: runs }, () => FAULTS).flat()) losses.push(await measure(subject, scene, fault, evidence.say));
    }
    return losses;
  });
};

const arrange = async (subject: Subject, { primaryHolds }: Scene): Promise<ExistingCluster> => {
  const cluster = await subject.healed();
  if ((nodeIn(cluster, 'primary').id === nodeIn(cluster, 'holder').id) === primaryHolds) return cluster;
  const { name } = nodeIn(cluster, primaryHolds ? 'holder' : 'replica');
  await subject.succeeded(await subject.begin(`nodes/${name}/promote`, { confirm: name }));
  return subject.healed();
};

const measure = async (subject: Subject, scene: Scene, fault: Loss['fault'], say: (line: string) => void): Promise<Loss> => {
  const { id, address: server = '' } = nodeIn(await arrange(subject, scene), scene.target);
  const place = { containers: subject.servers.containers, server, others: [] };
  const mark = await subject.mark();
  say(`${fault} of ${scene.lost}, ${server}`);
  await EFFECTS[fault].begin(place);
  await delay(OUTLAST_MS);
  await subject.until(`the roles to leave ${server}`, async () => {
    const cluster = await subject.state();
    if (cluster.busyWith !== undefined) return `${cluster.busyWith.kind} is running or stuck`;
    return [primaryOf(cluster)?.id, cluster.endpoint?.machineId, grantorIdOf(cluster)].includes(id) ? 'it still has one' : undefined;
  });
  await subject.writes();
  const backMs = performance.now();
  await EFFECTS[fault].end(place);
  await subject.repair();
  await subject.healed();
  const [pauseMs, returnMs] = [subject.clients.pauseMs(mark.atMs, backMs), subject.clients.pauseMs(backMs, performance.now())];
  const { violations } = await subject.verdict(mark);
  say([`  pause ${pauseMs} ms; at its return ${returnMs} ms`, ...violations.map(({ message }) => message)].join('\n'));
  return { scene, fault, pauseMs, returnMs, violations };
};

const figuresOf = (losses: readonly Loss[], runs: number): Figure[] => {
  const pauses = SCENES.flatMap((scene) =>
    FAULTS.map((fault): Figure => {
      const ours = losses.filter((loss) => loss.scene === scene && loss.fault === fault).map(({ pauseMs }) => pauseMs);
      const what = `pause after ${fault} of ${scene.lost} (client timeout ${CLIENT_MS} ms)`;
      return { bench: NAME, what, unit: 'ms', ours: median(ours), goal: `≤ ${scene.goalMs} ms`, met: median(ours) <= scene.goalMs, runs, samples: { ours } };
    }),
  );
  const countsOf = (rule: Violation['rule']): number[] =>
    losses.flatMap(({ violations }) => violations.filter((one) => one.rule === rule).map(({ count }) => count));
  const none = (what: string, ours: number): Figure => ({ bench: NAME, what, unit: 'rows', ours, goal: '0', met: ours === 0, runs: losses.length });
  return [
    ...pauses,
    { bench: NAME, what: 'longest pause when a server returns', unit: 'ms', ours: Math.max(...losses.map(({ returnMs }) => returnMs)), runs: losses.length },
    // Each check of rows covers the whole run so far.
    none('acknowledged writes lost', Math.max(0, ...countsOf('lost-write'))),
    none('refused writes that exist', Math.max(0, ...countsOf('refused-write'))),
    none(
      'writes and probes taken by a second primary',
      countsOf('two-primaries').reduce((sum, count) => sum + count, 0),
    ),
  ];
};
