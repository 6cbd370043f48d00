import { loadavg } from 'node:os';
import { replicasOf, servingPrimaryOf, type ExistingCluster } from '@holdfast/domain';
import { using } from '../bench/benchmark.js';
import type { Evidence } from './evidence.js';
import { inflict } from './faults.js';
import { checkReplica, isAcknowledged } from './history.js';
import { saturate } from './saturate.js';
import { describeRound, roundOf, type Layout, type Round } from './schedule.js';
import { SharedSite } from './shared-site.js';
import { startSiteApart, type Site, type SiteOptions } from './site.js';
import { nodeIn, Subject, type Patience } from './subject.js';

export interface SoakOptions extends SiteOptions {
  readonly layout: Layout;
  readonly seed: number;
  /** No round begins after this time, counted from the first. */
  readonly minutes: number;
  /** The numbers of the first and the last round. */
  readonly rounds: readonly [number, number];
  /** How many busy threads compete for the cores. */
  readonly load: number;
}

export interface SoakResult {
  readonly rounds: number;
  readonly acknowledged: number;
}

/** A repair that did not help is repeated after five minutes. */
const USUAL: Patience = { clientMs: 3_000, waitMs: 8 * 60_000 };
const SATURATED: Patience = { clientMs: 15_000, waitMs: 20 * 60_000 };

/** Throws at the first violation, or when the cluster does not recover by itself. The evidence is saved in any case. */
export const soak = (options: SoakOptions, evidence: Evidence): Promise<SoakResult> => {
  evidence.say(`Soak test of ${options.engine} with seed ${options.seed}. Evidence: ${evidence.folder}`);
  evidence.append('schedule.jsonl', options);
  return using(
    (): Promise<Site> => (options.layout === 'shared' ? SharedSite.start(options) : startSiteApart(options)),
    (servers) => servers.stop(),
    (servers) => soakOn(servers, options, evidence),
  );
};

const soakOn = async (servers: Site, options: SoakOptions, evidence: Evidence): Promise<SoakResult> => {
  const subject = await Subject.of(servers, options.load > 0 ? SATURATED : USUAL);
  const run = async (): Promise<SoakResult> => {
    const [first, last] = options.rounds;
    const deadline = performance.now() + options.minutes * 60_000;
    let number = first;
    for (; number <= last && performance.now() < deadline; number += 1) await runRound(subject, roundOf(options.seed, number, options.layout), evidence);
    await replicasAgree(subject);
    return { rounds: number - first, acknowledged: subject.clients.attempts.filter((attempt) => isAcknowledged(attempt) && attempt.id !== undefined).length };
  };
  const stopLoad = saturate(options.load);
  return evidence.during(subject, () => run().finally(stopLoad));
};

const rolesOf = (cluster: ExistingCluster): string =>
  (['primary', 'holder', 'grantor'] as const).map((role) => `${role} ${nodeIn(cluster, role).address}`).join(', ');

const runRound = async (subject: Subject, round: Round, evidence: Evidence): Promise<void> => {
  const before = await subject.healed();
  const mark = await subject.mark();
  const roles = `${rolesOf(before)}, active ${subject.servers.leader ?? 'here'}`;
  evidence.append('schedule.jsonl', { ...round, roles });
  evidence.say(`Round ${round.number}: ${describeRound(round)} (${roles})`);
  await inflict(subject, before, round, (line) => evidence.say(`  ${line}`));
  const after = await subject.healed();
  const endMs = performance.now();
  const { violations, missing } = await subject.verdict(mark);
  if (violations.length > 0) throw new Error(`Round ${round.number}: ${violations.map(({ message }) => message).join('\n')}`);
  await subject.expectNoCrash();
  const operations = Object.values(after.operations).filter(({ id }) => before.operations[id] === undefined);
  const report = [
    `healed after ${Math.round((endMs - mark.atMs) / 1000)} s`,
    `longest pause ${subject.clients.pauseMs(mark.atMs, endMs)} ms`,
    ...(missing > 0 ? [`${missing} unconfirmed writes lost so far`] : []),
    `load ${Math.round(loadavg()[0] ?? 0)}`,
    operations.map(({ kind, outcome }) => `${kind} ${outcome}`).join(', ') || 'no operation',
  ];
  evidence.say(`  ${report.join('; ')}`);
};

const replicasAgree = async (subject: Subject): Promise<void> => {
  const { clients } = subject;
  await clients.stop();
  const cluster = await subject.state();
  await subject.until('the replicas to have the rows of the primary', async () => {
    const rows = await clients.rowsAt(servingPrimaryOf(cluster));
    const differences = await Promise.all(replicasOf(cluster).map(async (node) => checkReplica(node.name, await clients.rowsAt(node), rows)));
    return differences.flat()[0]?.message;
  });
};
