// Questions to the brokers during a backup or restore.
import type { BackupJob, Peers, PeerWait } from '@holdfast/domain';
import { BackupRefused } from '../../kit/backup-workspace.js';
import { withCluster, type Cluster } from '../cluster.js';
import { inWords, keyOf, offsetsOf, partitionsOf, type PartitionName } from '../view.js';
import type { Session } from '../wire/session.js';

const STALLED_MS = 120_000;

/** Gives up when the same thing has been awaited for minutes. */
export const waitOf = ({ signal, node }: BackupJob): PeerWait => {
  const firstSeen = new Map<string, number>();
  const onProgress = (awaited: string): void => {
    const since = firstSeen.get(awaited) ?? performance.now();
    firstSeen.set(awaited, since);
    if (performance.now() - since > STALLED_MS) throw new BackupRefused(node.name, `Kafka is not ready. ${awaited} Try again when the cluster is healthy.`);
  };
  return { signal, onProgress };
};

/** Repeats the work while a server is silent. */
export const asking = <T>(job: BackupJob, peers: Peers, work: (cluster: Cluster, session: Session) => Promise<T>): Promise<T> =>
  withCluster(peers, async (cluster) => {
    let found!: T;
    await cluster.until(waitOf(job), async (session) => void (found = await work(cluster, session)));
    return found;
  });

/** Returns each leader's session with those of the partitions that it leads. */
export const byLeader = async <T extends PartitionName>(cluster: Cluster, partitions: readonly T[]): Promise<[Session, T[]][]> => {
  const session = await cluster.any();
  const leaders = new Map((await partitionsOf(session, [])).map((partition) => [keyOf(partition), partition.leader]));
  const leaderOf = (partition: T): number => leaders.get(keyOf(partition)) ?? -1;
  const offline = partitions.filter((partition) => leaderOf(partition) < 0);
  if (offline.length > 0) throw session.silence(`there is no leader for ${inWords(offline)}`);
  const led: [Session, T[]][] = [];
  for (const id of new Set(partitions.map(leaderOf)))
    led.push([await cluster.on(cluster.member(id)), partitions.filter((partition) => leaderOf(partition) === id)]);
  return led;
};

type Bounded<T> = T & { readonly first: number; readonly next: number };

/** Adds each partition's first offset, and the one after its last acknowledged message. */
export const withBounds = async <T extends PartitionName>(cluster: Cluster, partitions: readonly T[]): Promise<Bounded<T>[]> => {
  const bounded = new Map<string, Bounded<T>>();
  for (const [session, own] of await byLeader(cluster, partitions)) {
    const [firsts, nexts] = [await offsetsOf(session, own, 'first'), await offsetsOf(session, own, 'next')];
    for (const partition of own) {
      const [first, next] = [firsts.get(keyOf(partition)), nexts.get(keyOf(partition))];
      if (first === undefined || next === undefined) throw session.silence(`it does not lead ${keyOf(partition)} yet`);
      bounded.set(keyOf(partition), { ...partition, first, next });
    }
  }
  return partitions.flatMap((partition) => bounded.get(keyOf(partition)) ?? []);
};
