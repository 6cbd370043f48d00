import { setTimeout as sleep } from 'node:timers/promises';
import {
  type EngineNode,
  type LiveUpgrader,
  type MigrationComparison,
  MigrationRefused,
  type OnTables,
  type Precheck,
  type ReplicationReading,
  type UpgradeCall,
  type UpgradeJob,
  type UpgradeNodes,
  type UpgradeSide,
} from '@holdfast/domain';
import { allEnded, waitFor } from '@holdfast/infra/waiting';
import { onNodes, opposite } from '../../kit/upgrade-sides.js';
import { hasReached, positionOf } from '../info.js';
import { FLAVOURS, NOBODY, type RedisFlavour, replicaOf, saveRole } from '../layout.js';
import { followRelay, progressOf } from '../migration/copy.js';
import { closeIn, closeTarget, follows } from '../migration/links.js';
import { RedisMigrator } from '../migration/migrator.js';
import { ask, onTarget, type SideState } from '../migration/sides.js';
import { endClients, waitForPosition } from '../primary.js';
import { waitUntilCaughtUp } from '../replica.js';
import { Server } from '../server.js';
import { messageOf, type Session } from '../session.js';
import { waitUntilOnDisk } from '../unclean-stop.js';
import { checkNewNodes, checkOldNodes, memoryCheck } from './checks.js';
import { asTarget, FAILED_WRITES, into, readLink, RECONNECT_MS, startRelay, stateIn, stateOn, waitUntilLevel, whyIncomplete } from './link.js';
import { carryUsers } from './users.js';

const CATCH_UP_MS = 15_000;
const POLL_MS = 100;

/** Treats the side that takes no writes as the target of a migration from the other. See docs/how-to/upgrade-a-cluster.md#valkey-and-redis. */
export class RedisUpgrader implements LiveUpgrader {
  readonly check = checkOldNodes;
  readonly checkNewNodes = (job: UpgradeJob): Promise<Precheck[]> => checkNewNodes(this.server, job);
  private readonly server: Server;
  private readonly migrator: RedisMigrator;

  constructor(flavour: RedisFlavour) {
    this.server = new Server(FLAVOURS[flavour]);
    this.migrator = new RedisMigrator(this.server);
  }

  async copy(job: UpgradeJob, onTables: OnTables): Promise<void> {
    const [{ server }, { credentials, signal }, { primary, replicas }] = [this, job, job.new];
    const old = await stateOn(job, job.old.primary);
    if (old.role !== 'primary') throw new MigrationRefused(`${job.old.primary.name} no longer takes writes, so it is not copied.`);
    await carryUsers(job, 'old');
    await startRelay(job, 'new', { allowsFullCopy: true });
    await followRelay(server, into(job, 'new'), old, onTables);
    await waitUntilOnDisk(primary, credentials, signal);
    const onProgress = (): void => onTables(progressOf(old, () => ({ state: 'done' })));
    await allEnded(replicas.map((node) => waitUntilCaughtUp({ server, node, upstream: primary, credentials, signal, onProgress })));
    onProgress();
  }

  async observe(job: UpgradeJob, writer: UpgradeSide): Promise<ReplicationReading> {
    try {
      for (const deadline = performance.now() + RECONNECT_MS; ; await sleep(POLL_MS, undefined, { signal: job.signal })) {
        const { writing, reading, ...link } = await readLink(job, writer);
        const isReconnecting = follows(into(job, opposite(writer)), 'target', reading) && reading.replid === writing.replid2;
        if (!isReconnecting || performance.now() > deadline) return link;
      }
    } catch (error) {
      job.signal.throwIfAborted();
      return { problem: messageOf(error), messages: [] };
    }
  }

  async compare(job: UpgradeJob, writer: UpgradeSide, onTables: OnTables): Promise<MigrationComparison> {
    await waitUntilLevel(job, writer, CATCH_UP_MS);
    return this.migrator.compare(into(job, opposite(writer)), 'source', onTables);
  }

  async prepare(job: UpgradeJob, from: UpgradeSide, { reverse }: { readonly reverse: boolean }): Promise<void> {
    const to = opposite(from);
    // From here on neither side may be emptied for a full copy.
    await startRelay(job, to);
    if (reverse) await startRelay(job, from);
    await carryUsers(job, from);
    if ((await stateOn(job, job[from].primary)).number(FAILED_WRITES) > 0) await ask(into(job, from), 'target', [['CONFIG', 'RESETSTAT']]);
    await waitUntilOnDisk(job[to].primary, job.credentials, job.signal);
    const reached = await waitUntilLevel(job, from, CATCH_UP_MS);
    const { found, fix } = memoryCheck(reached, reached);
    if (fix !== undefined) throw new MigrationRefused(`${job[to].primary.name} would refuse writes. ${found} ${fix}`);
    await onNodes(job, job[to], (node) => waitForNode(job, node, reached));
    const { minReplicasToWrite, replicas } = await stateOn(job, job[to].primary);
    if (minReplicasToWrite && replicas.length === 0) {
      throw new MigrationRefused(`${job[to].primary.name} would refuse writes: it is synchronous, and has no replica. Bring one back, and try again.`);
    }
  }

  /** Both primaries stay replicas until `open`, so neither leaves the common history, and nothing flows in either direction. */
  handOver(job: UpgradeJob, from: UpgradeSide, { reverse, timeoutMs }: { readonly reverse: boolean; readonly timeoutMs: number }): Promise<void> {
    const [giver, taker] = [into(job, from), into(job, opposite(from))];
    const { name } = taker.target;
    const work = async (giving: Session, taking: Session): Promise<void> => {
      const [own, theirs] = await Promise.all([stateIn(giving), stateIn(taking)]);
      if (theirs.role === 'primary') {
        // An earlier call has finished, and `open` has followed.
        if (own.isMigrating) return;
        throw new MigrationRefused(`${name} was opened to writes, so the two sides may differ. Start the upgrade again.`);
      }
      if (!own.isMigrating) {
        await saveRole(giver.target, { role: 'fenced', position: positionOf(own) });
        await Promise.all([giving.ask(...replicaOf(NOBODY)), endClients(giving)]);
      }
      const last = positionOf(await stateIn(giving));
      const look = (): Promise<SideState | undefined> => stateIn(taking).then((state) => (!state.loading && positionOf(state) === last ? state : undefined));
      const onTimeout = (): Error => new MigrationRefused(`${name} has not received all writes in ${timeoutMs} ms. Try again when the lag is lower.`);
      const drained = await waitFor(look, { timeoutMs, signal: job.signal, onTimeout });
      const incomplete = whyIncomplete(taker.target, drained);
      if (incomplete !== undefined) throw new MigrationRefused(incomplete);
      // A write that WAIT has confirmed must still be on two machines.
      const confirming = drained.minReplicasToWrite ? [waitForAny(job, taker.replicas, drained, timeoutMs)] : [];
      await allEnded([...confirming, closeIn(giving, giver, reverse ? 'relay' : 'nobody')]);
    };
    return onTarget(giver, (giving) => onTarget(taker, (taking) => work(giving, taking)));
  }

  async takeBack(job: UpgradeJob, from: UpgradeSide): Promise<void> {
    const [giver, taker] = [into(job, from), into(job, opposite(from))];
    if ((await stateOn(job, taker.target)).role === 'primary') throw new MigrationRefused(`${taker.target.name} already takes writes, which would be lost.`);
    if (follows(giver, 'target', await stateOn(job, giver.target))) await closeTarget(giver, 'nobody');
    await closeTarget(taker, 'relay');
  }

  async open(call: UpgradeCall, _side: UpgradeSide, nodes: UpgradeNodes): Promise<void> {
    await this.migrator.open(asTarget(call, nodes), 'target');
  }

  async isFenced(call: UpgradeCall, _side: UpgradeSide, { primary }: UpgradeNodes): Promise<boolean> {
    return (await stateOn(call, primary)).isMigrating === true;
  }

  cleanUp(call: UpgradeCall, _side: UpgradeSide, nodes: UpgradeNodes): Promise<void> {
    return this.migrator.cleanUp(asTarget(call, nodes), 'target');
  }
}

const waitForAny = ({ credentials }: UpgradeCall, replicas: readonly EngineNode[], goal: SideState, timeoutMs: number): Promise<void> =>
  Promise.any(replicas.map((node) => waitForPosition(node, positionOf(goal), credentials, timeoutMs))).catch(({ errors }: AggregateError) => {
    throw new MigrationRefused(`No replica of the side that takes over has the last write. Check them, and try again. ${errors.map(messageOf).join(' ')}`);
  });

/** A replica that has missed two promotions would need a full copy. */
const waitForNode = (call: UpgradeCall, node: EngineNode, goal: SideState): Promise<true> =>
  waitFor(
    async () => {
      const state = await stateOn(call, node);
      return (state.linkUp && hasReached(state, positionOf(goal))) || undefined;
    },
    {
      timeoutMs: CATCH_UP_MS,
      intervalMs: POLL_MS,
      signal: call.signal,
      onTimeout: () => new MigrationRefused(`${node.name} has not caught up. See its log, and try again.`),
    },
  );
