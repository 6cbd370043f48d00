import type { WriteReport } from '../../services/cli/src/demo/write-gap.js';
import { localCrashes } from '../chaos/crashes.js';
import { FailoverRounds } from '../chaos/failover-rounds.js';
import { using, type BenchContext, type Benchmark } from './benchmark.js';
import { installPeers, PEERS } from './failover-peers.js';
import { median, type Figure } from './figures.js';
import { withStack } from './real-cluster.js';

const GAP_MS_MAX = 1_000;
/** A failover of a peer takes up to a minute. */
const RUNS = 3;
const KINDS = ['process', 'machine'] as const;

type Kind = (typeof KINDS)[number];
type Measured = { readonly who: string } & Record<Kind, WriteReport[]>;

export const failover: Benchmark = {
  name: 'failover',
  measures: "how long a client of synchronous PostgreSQL cannot write when the primary's process or machine dies, against Patroni and pg_auto_failover.",
  run: async (context) => {
    await installPeers(context.say);
    const ours = await withStack(async (stack) => {
      const rounds = await FailoverRounds.deploy(stack, 'failover', 'local', 'sync');
      return measure('Holdfast', (kind) => rounds.run(localCrashes(stack)[kind]), context);
    });
    // All at once, since they mostly wait for their timers.
    const peers = Object.entries(PEERS).map(([who, make]) =>
      using(async () => make(), (peer) => peer.remove(), async (peer) => {
        await peer.deploy();
        return measure(who, (kind) => peer.crashPrimary(kind), context);
      }),
    );
    // When one fails, the others still remove their servers.
    await Promise.allSettled(peers);
    return figuresOf(ours, await Promise.all(peers));
  },
};

const measure = async (who: string, crash: (kind: Kind) => Promise<WriteReport>, { runs = RUNS, say }: BenchContext): Promise<Measured> => {
  const measured: Measured = { who, process: [], machine: [] };
  for (let run = 1; run <= runs; run += 1) {
    for (const kind of KINDS) {
      const report = await crash(kind);
      measured[kind].push(report);
      say(`${who}, ${kind}, run ${run}: gap ${report.longestGapMs} ms, missing ${report.missingIds.length} of ${report.acknowledgedCount}`);
    }
  }
  return measured;
};

const figuresOf = (ours: Measured, peers: readonly Measured[]): Figure[] => {
  const common = { bench: 'failover', runs: ours.machine.length };
  const gapsOf = (measured: Measured, kind: Kind): number[] => measured[kind].map(({ longestGapMs }) => longestGapMs);
  const lostBy = (measured: Measured): number => KINDS.flatMap((kind) => measured[kind]).flatMap(({ missingIds }) => missingIds).length;
  const gaps = KINDS.flatMap((kind) =>
    peers.map((peer): Figure => {
      const samples = { ours: gapsOf(ours, kind), raw: gapsOf(peer, kind) };
      const [own, raw] = [median(samples.ours), median(samples.raw)];
      return { ...common, what: `write gap when the ${kind} dies, against ${peer.who}`, unit: 'ms', ours: own, raw, ratio: own / raw, goal: `≤ ${GAP_MS_MAX} ms`, met: own <= GAP_MS_MAX, samples };
    }),
  );
  return [...gaps, { ...common, what: 'acknowledged rows missing, against the worst peer', unit: 'rows', ours: lostBy(ours), raw: Math.max(...peers.map(lostBy)), goal: '0', met: lostBy(ours) === 0 }];
};
