import type {
  ClientPasswords, Configured, CopyProgress, Divergence, EngineCredentials, EngineNode, Inspection, LogPosition, NodeHealth, NodeProbe, NodeSettings,
  OwnHealth, Rejoined, ReplicatedEngine, RowComparison, ServerAddress, ServerIdentity, SyncPolicy,
} from '@holdfast/domain';
import { endInspection } from '../kit/kept-data.js';
import { releaseReplica, reserveReplica } from './accounts.js';
import { MysqlBackups } from './backups/backups.js';
import { catchUpFrom } from './catch-up.js';
import { certify, fence, prepareSwitchover, promote, setSyncPolicy, startAsPrimary, unfence, waitForPosition } from './primary.js';
import { compareRows } from './compare-rows.js';
import { configure, Server } from './server.js';
import { requireRoom } from './data-directory.js';
import type { Dialect } from './dialect.js';
import { startInspection } from './inspection.js';
import { LAYOUT } from './layout.js';
import { MysqlMigrator } from './migration/migrator.js';
import { mayHaveLostLog } from './relay-log.js';
import { cloneFrom, condemnReplica, dropLog, findDivergence, followUpstream, hasMore, rejoinAsReplica, setConfirming, waitUntilCaughtUp } from './replica.js';
import { withSession } from './session.js';
import { health, killConnection, listConnections, probe } from './state.js';
import { noticeOfMissingZones } from './zoneinfo.js';

/**
 * MariaDB or MySQL with replication by transaction identifiers, on any machine: one driver, and a dialect for what they do differently. It works by files and programs on the machine
 * and by SQL as the superuser, and keeps no state but where programs are. See the functions it calls for what each does and throws.
 */
export class MysqlEngine implements ReplicatedEngine {
  readonly backups: MysqlBackups;
  readonly migrator: MysqlMigrator;
  readonly noticeOfFirstStart = noticeOfMissingZones;
  private readonly server: Server;

  constructor(private readonly dialect: Dialect) {
    this.server = new Server(dialect);
    this.backups = new MysqlBackups(this.server, 'primary-replica');
    this.migrator = new MysqlMigrator(this.server);
  }

  async install(node: EngineNode): Promise<void> {
    await this.server.install(node);
  }

  certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    return certify(this.server, node, identity, credentials);
  }

  startAsPrimary(node: EngineNode, credentials: EngineCredentials): Promise<{ readonly notice: string } | undefined> {
    return startAsPrimary(this.server, node, credentials);
  }

  reserveReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> {
    return reserveReplica(this.dialect, upstream, replicaName, credentials);
  }

  releaseReplica(upstream: EngineNode, replicaName: string, credentials: EngineCredentials): Promise<void> {
    return releaseReplica(this.dialect, upstream, replicaName, credentials);
  }

  cloneFrom(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: (progress: CopyProgress) => void): Promise<void> {
    return cloneFrom({ server: this.server, node, upstream, credentials, signal, onProgress });
  }

  followUpstream(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> {
    return followUpstream(this.server, node, upstream, credentials);
  }

  waitUntilCaughtUp(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return waitUntilCaughtUp(this.dialect, node, upstream, credentials, signal);
  }

  setSyncPolicy(node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void> {
    return setSyncPolicy(this.server, node, policy, credentials);
  }

  health(node: EngineNode, credentials: EngineCredentials, patienceMs?: number): Promise<NodeHealth> {
    return health(this.dialect, node, credentials, patienceMs);
  }

  get passwords(): ClientPasswords {
    return passwordsOf(this.dialect);
  }

  configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> {
    return configure(this.server, node, settings, credentials);
  }

  probe(node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth> {
    return probe(this.dialect, node, superuser, onBroken);
  }

  prepareSwitchover(primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials, others: readonly ServerAddress[] = []): Promise<void> {
    return prepareSwitchover(this.dialect, primary, candidate, credentials, others);
  }

  fence(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, members?: readonly ServerAddress[]): Promise<LogPosition> {
    return fence(this.server, node, credentials, timeoutMs, members);
  }

  unfence(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return unfence(this.server, node, credentials);
  }

  waitForPosition(node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return waitForPosition(this.dialect, node, position, credentials, timeoutMs);
  }

  async stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, patience?: 'while-flushing', signal?: AbortSignal): Promise<void> {
    await this.server.prepareStop(node, credentials);
    return this.server.stopCleanly(node, credentials, timeoutMs, patience, signal);
  }

  hasMore(replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> {
    return hasMore(this.server.dialect, replica, other, credentials);
  }

  catchUpFrom(node: EngineNode, donor: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return catchUpFrom(this.server, node, donor, credentials, timeoutMs);
  }

  mayHaveLostLog(replica: EngineNode, credentials: EngineCredentials): Promise<boolean> {
    return withSession(this.dialect, replica, credentials.superuser, (session) => mayHaveLostLog(session, replica));
  }

  startInspection(inspection: Inspection): Promise<{ readonly statements?: string }> {
    return startInspection(this.server, inspection);
  }

  endInspection(node: EngineNode): Promise<void> {
    return endInspection(node);
  }

  halt(node: EngineNode): Promise<void> {
    return this.server.halt(node);
  }

  start(node: EngineNode, credentials: EngineCredentials, signal?: AbortSignal): Promise<void> {
    return this.server.start(node, credentials, signal);
  }

  dropLog(node: EngineNode, others: readonly EngineNode[], credentials: EngineCredentials): Promise<void> {
    return dropLog(this.dialect, node, others, credentials);
  }

  findDivergence(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<Divergence | undefined> {
    return findDivergence(this.dialect, node, primary, credentials);
  }

  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison> {
    return compareRows({ dialect: this.dialect, node, primary, credentials, signal });
  }

  setConfirming(node: EngineNode, confirms: boolean, credentials: EngineCredentials): Promise<void> {
    return setConfirming(this.dialect, node, confirms, credentials);
  }

  requireRoomForCopy(node: EngineNode, primary: EngineNode): Promise<void> {
    return requireRoom(node, primary);
  }

  condemnData(node: EngineNode, primary: EngineNode, credentials: EngineCredentials): Promise<void> {
    return condemnReplica(this.dialect, node, primary, credentials);
  }

  async hasCompleteData({ machine }: EngineNode): Promise<boolean> {
    return (await machine.fileExists(LAYOUT.data)) && !(await machine.fileExists(LAYOUT.unfinished));
  }

  promote(node: EngineNode, credentials: EngineCredentials): Promise<{ readonly notice: string } | undefined> {
    return promote(this.server, node, credentials);
  }

  rejoinAsReplica(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: (progress: CopyProgress) => void): Promise<Rejoined> {
    return rejoinAsReplica({ server: this.server, node, upstream, credentials, signal, onProgress });
  }
}

/** An account has up to two passwords. Replicas and other members of a group get them with the log, as hashes. */
const passwordsOf = (dialect: Dialect): ClientPasswords => {
  const compare: ClientPasswords['compare'] = async (node, account, logins, credentials) => {
    const stored = await withSession(dialect, node, credentials.superuser, (session) => dialect.passwords.storedHashes(session, account));
    // With the stored salt, which may come from a former replication password.
    const has = stored.map((hash) => logins.filter((login) => dialect.passwords.hashOf(login, credentials, hash) === hash));
    return { hasAll: logins.every((login) => has.flat().includes(login)), hasOthers: has.some((matching) => matching.length === 0) };
  };
  return {
    areReplicated: true,
    compare,
    set: async (node, account, logins, credentials) => {
      const { hasAll, hasOthers } = await compare(node, account, logins, credentials);
      if (hasAll && !hasOthers) return;
      await withSession(dialect, node, credentials.superuser, async (session) => {
        for (const clause of dialect.passwords.clauses(logins, credentials)) await session.query(`ALTER USER ${escape(account)}@'%' ${clause}`);
      });
    },
    endSessions: (node, account, { superuser }) =>
      withSession(dialect, node, superuser, async (session) => {
        for (const { id, user } of await listConnections(session)) if (user === account) await killConnection(session, id);
      }),
  };
};
