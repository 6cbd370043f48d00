import type {
  Configured,
  CopyProgress,
  DatabaseUser,
  Divergence,
  EngineCredentials,
  EngineNode,
  LogPosition,
  NodeHealth,
  NodeProbe,
  NodeSettings,
  OwnHealth,
  Rejoined,
  Reopened,
  ReopenOptions,
  ReplicatedEngine,
  RowComparison,
  ServerAddress,
  ServerIdentity,
  SyncPolicy,
} from '@holdfast/domain';
import { RedisBackups } from './backups.js';
import { certify } from './certify.js';
import { compareRows } from './compare-rows.js';
import { health, probe } from './info.js';
import { FLAVOURS, LAYOUT, type RedisFlavour } from './layout.js';
import { setParameters } from './parameters.js';
import { fence, prepareSwitchover, promote, setSyncPolicy, startAsPrimary, unfence, waitForPosition } from './primary.js';
import { cloneFrom, condemnData, findDivergence, followUpstream, rejoinAsReplica, requireRoomForCopy, waitUntilCaughtUp } from './replica.js';
import { Server } from './server.js';
import { hasMore } from './lost-primary.js';
import { reopenPrimary } from './unclean-stop.js';
import { ensureOwnUsers, PASSWORDS, releaseReplica, removeUser, reserveReplica, setUser } from './users.js';

/** Users and parameters are no data here: each node has its own. All parameters that are open take effect at once. */
export const configure = async (node: EngineNode, { parameters = {}, resetPasswords = [] }: NodeSettings, credentials: EngineCredentials): Promise<Configured> => {
  await setParameters(node, parameters, credentials);
  return { restartNeeded: [], changedPasswords: await ensureOwnUsers(node, resetPasswords, credentials) };
};

type OnProgress = (progress: CopyProgress) => void;

/**
 * Valkey and Redis 7 and newer with asynchronous replication, on any machine. It uses files on the machine and the servers'
 * own protocol as the superuser, and keeps no state of its own. See the functions it calls for what each does and throws.
 */
export class RedisEngine implements ReplicatedEngine {
  readonly passwords = PASSWORDS;
  readonly backups: RedisBackups;
  private readonly server: Server;

  constructor(flavour: RedisFlavour) {
    this.server = new Server(FLAVOURS[flavour]);
    this.backups = new RedisBackups(this.server, FLAVOURS[flavour], false);
  }

  async install(node: EngineNode): Promise<void> {
    await this.server.install(node);
  }

  certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    return certify(this.server, node, identity, credentials);
  }

  startAsPrimary(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return startAsPrimary(this.server, node, credentials);
  }

  reserveReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> {
    return reserveReplica(upstream, replicaName, credentials);
  }

  releaseReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> {
    return releaseReplica(upstream, replicaName, credentials);
  }

  cloneFrom(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: OnProgress): Promise<void> {
    return cloneFrom({ server: this.server, node, upstream, credentials, signal, onProgress });
  }

  followUpstream(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> {
    return followUpstream(this.server, node, upstream, credentials);
  }

  waitUntilCaughtUp(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return waitUntilCaughtUp({ server: this.server, node, upstream, credentials, signal });
  }

  setSyncPolicy(node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void> {
    return setSyncPolicy(node, policy, credentials);
  }

  health(node: EngineNode, credentials: EngineCredentials): Promise<NodeHealth> {
    return health(node, credentials);
  }

  probe(node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth> {
    return probe(node, superuser, onBroken);
  }

  setUser(nodes: readonly EngineNode[], user: DatabaseUser, credentials: EngineCredentials): Promise<void> {
    return setUser(nodes, user, credentials);
  }

  removeUser(nodes: readonly EngineNode[], name: string, credentials: EngineCredentials): Promise<void> {
    return removeUser(nodes, name, credentials);
  }

  configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> {
    return configure(node, settings, credentials);
  }

  prepareSwitchover(primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials): Promise<void> {
    return prepareSwitchover(primary, candidate, credentials);
  }

  fence(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<LogPosition> {
    return fence(this.server, node, credentials, timeoutMs);
  }

  unfence(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return unfence(this.server, node, credentials);
  }

  waitForPosition(node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return waitForPosition(node, position, credentials, timeoutMs);
  }

  stopCleanly(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return this.server.stopCleanly(node, credentials, timeoutMs);
  }

  hasMore(replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> {
    return hasMore(replica, other, credentials);
  }

  halt(node: EngineNode): Promise<void> {
    return this.server.stopInAnyCase(node);
  }

  start(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return this.server.start(node, credentials);
  }

  reopenPrimary(node: EngineNode, replicas: readonly EngineNode[], credentials: EngineCredentials, options: ReopenOptions): Promise<Reopened> {
    return reopenPrimary(this.server, node, replicas, credentials, options);
  }

  findDivergence(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<Divergence | undefined> {
    return findDivergence(node, primary, credentials);
  }

  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison> {
    return compareRows({ server: this.server, node, upstream: primary, credentials, signal });
  }

  requireRoomForCopy(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void> {
    return requireRoomForCopy(node, primary, credentials);
  }

  condemnData(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void> {
    return condemnData(node, primary, credentials);
  }

  async hasCompleteData({ machine }: EngineNode): Promise<boolean> {
    return (await machine.fileExists(LAYOUT.data)) && !(await machine.fileExists(LAYOUT.unfinished));
  }

  promote(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return promote(node, credentials);
  }

  rejoinAsReplica(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: OnProgress): Promise<Rejoined> {
    return rejoinAsReplica({ server: this.server, node, upstream, credentials, signal, onProgress });
  }
}
