import type { Configured, EngineCredentials, EngineNode, KeptData, MoveOptions, NodeSettings, RowComparison, ServerIdentity, Shard, ShardedEngine } from '@holdfast/domain';
import { RedisBackups } from './backups.js';
import { announceAddress, certify } from './settings.js';
import { attachReplica, failOverWithinShard, forgetLostNodes, forgetNode, formCluster, joinCluster, replaceLostPrimary } from './cluster-forming.js';
import { probe, shardHealth } from './cluster-view.js';
import { adoptLibraries } from './functions.js';
import { FLAVOURS, LAYOUT, type RedisFlavour, roleOf } from './layout.js';
import { findRival } from './most-advanced.js';
import { saveRequired, setSyncPolicy } from './primary.js';
import { compareRows, configure } from './redis.adapter.js';
import { matchRelease, runningRelease } from './releases.js';
import { discardShardData, requireRoomForCopy } from './replica.js';
import { Server } from './server.js';
import { ensureShardKeeper } from './shard-keeper.js';
import { moveToEvenShares } from './slot-moves.js';
import { adoptUsers } from './users.js';

/**
 * Valkey and Redis 7 and newer in cluster mode: data spread over shards by slots, moved while clients write. The servers keep the
 * cluster's state themselves and promote a replica when its primary is down.
 */
export class RedisShardedEngine implements ShardedEngine {
  readonly backups: RedisBackups;
  readonly setSyncPolicy = setSyncPolicy;
  readonly shardHealth = shardHealth;
  readonly requireRoomForCopy = requireRoomForCopy;
  readonly forgetLostNodes = forgetLostNodes;
  readonly probe = probe;
  readonly replaceLostPrimary = replaceLostPrimary;
  readonly findRival = findRival;
  private readonly server: Server;

  constructor(private readonly flavour: RedisFlavour) {
    this.server = new Server(FLAVOURS[flavour]);
    this.backups = new RedisBackups(this.server, FLAVOURS[flavour], true);
  }

  async install(node: EngineNode): Promise<void> {
    await this.server.install(node);
  }

  /** Clients must be redirected to an address that the certificate names. */
  async certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    const isCertified = await certify(this.server, node, identity, credentials);
    if (credentials === undefined) return isCertified;
    await announceAddress(this.server, node, credentials);
    // For nodes that an earlier release has started.
    await ensureShardKeeper(node);
    return isCertified;
  }

  async startEmpty(node: EngineNode, required: number, credentials: EngineCredentials, member?: EngineNode): Promise<void> {
    await saveRequired(node, required);
    if ((await roleOf(node)) === undefined) {
      if (member !== undefined) await matchRelease(this.server, node, await runningRelease(member, credentials), { isEmpty: true });
      await this.server.startAs(node, { role: 'member' }, credentials);
    }
    await this.start(node, credentials);
    if (member !== undefined) await adoptUsers(node, member, credentials);
  }

  formCluster(shards: readonly Shard[], credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return formCluster(shards, { server: this.server, credentials, signal });
  }

  attachReplica(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return attachReplica(node, primary, { server: this.server, credentials, signal });
  }

  async addShard(primary: EngineNode, primaries: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void> {
    const others = primaries.filter((other) => other.name !== primary.name);
    await joinCluster(primary, others, { server: this.server, credentials, signal: options.signal });
    await adoptLibraries(primary, others, credentials);
    await moveToEvenShares({ primaries: [...others, primary], takesPart: () => true, credentials, options, together: this.movesTogether(primary) });
  }

  drainShard(primary: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void> {
    const rest = others.filter((other) => other.name !== primary.name);
    return moveToEvenShares({ primaries: [primary, ...rest], takesPart: (node) => node.name !== primary.name, credentials, options, together: this.movesTogether(primary) });
  }

  forgetNode(node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void> {
    return forgetNode(node, others.filter((other) => other.name !== node.name), credentials);
  }

  spreadEvenly(primaries: readonly EngineNode[], credentials: EngineCredentials, options: MoveOptions): Promise<void> {
    return moveToEvenShares({ primaries, takesPart: () => true, credentials, options, together: this.movesTogether(primaries[0]) });
  }

  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison> {
    return compareRows({ server: this.server, node, upstream: primary, credentials, signal }, 'sharded');
  }

  discardData(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<KeptData | undefined> {
    return discardShardData({ server: this.server, node, upstream: primary, credentials });
  }

  async configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> {
    await ensureShardKeeper(node);
    return configure(node, settings, credentials);
  }

  async failOverWithinShard(replica: EngineNode, primary: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    const before = await shardHealth(replica, credentials);
    await failOverWithinShard(replica, primary, credentials, timeoutMs);
    // An ordered takeover leaves no write behind, unlike an election that has preceded this call.
    if (before.reachable && before.streaming) await primary.machine.removePath(LAYOUT.held);
  }

  stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return this.server.stopCleanly(node, credentials, timeoutMs);
  }

  async start(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    await ensureShardKeeper(node);
    await this.server.start(node, credentials);
  }

  private movesTogether(node: EngineNode | undefined): boolean {
    const { movesSlotsFrom } = FLAVOURS[this.flavour];
    return movesSlotsFrom !== undefined && Number(node?.engineVersion) >= movesSlotsFrom;
  }
}
