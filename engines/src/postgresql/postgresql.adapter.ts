import type {
  ChangeCapture, Configured, CopyProgress, EngineBackups, EngineCredentials, EngineExtensions,
  EngineNode, EngineTuning, InPlaceUpgrader, Inspection,
  LogPosition, Migrator, NodeProbe, NodeSettings, OwnHealth, Rejoined, ReplicatedEngine, RowRestorer,
  RowComparison, ServerAddress, ServerIdentity, StandbyDriver,
} from '@holdfast/domain';
import { copyForInspection, endInspection } from '../kit/kept-data.js';
import { postgresqlBackups } from './backups.js';
import { catchUpFrom } from './catch-up.js';
import { postgresqlCapture } from './change-capture/capture.js';
import { disconnectConsumers } from './change-capture/consumers.js';
import { POSTGRESQL_SLOTS } from './change-capture/keeper.js';
import { refuseUnlimitedSlots } from './change-capture/refusals.js';
import { certify, configure, setSyncPolicy } from './settings.js';
import { prepareRestart } from './settings-limits.js';
import { compareRows } from './compare-rows.js';
import { cloneFrom, COPY_STALL_TIMEOUT_MS } from './copy.js';
import { Editions } from './editions.js';
import { postgresqlExtensions } from './extensions/index.js';
import { ensureOverlay } from './extensions/overlay.js';
import { health, probe, releaseIdle, releaseReplica, reserveReplica, tablesLostBySwitchover } from './streaming.js';
import { postgresqlInPlace } from './in-place/index.js';
import { serveReadOnly } from './inspection.js';
import { FLAVOURS, LAYOUT, type PostgresqlFlavour } from './layout.js';
import { postgresqlMigrator } from './migration/index.js';
import { admitPool, dismissPool, PASSWORDS } from './passwords.js';
import { followUpstream, startAsPrimary, waitUntilCaughtUp } from './start.js';
import { condemnData, findDivergence, rejoinAsReplica, requireRoomForCopy } from './rejoin.js';
import { postgresqlRows } from './rows/index.js';
import { Server } from './server.js';
import { postgresqlStandby } from './standby.js';
import { connectAhead, hasMore, prepareSwitchover, promote, stopCleanly, waitForPosition } from './switchover.js';
import { postgresqlTuning } from './tuning.js';
import { postgresqlUpgrader } from './upgrade/index.js';

type OnProgress = (progress: CopyProgress) => void;

/** How long a server that is being halted may take to send its remaining WAL to the replicas. */
const HALT_TIMEOUT_MS = 10_000;

export interface PostgresqlOptions {
  /** Default: PostgreSQL itself. */
  readonly flavour?: PostgresqlFlavour;
  /** A copy fails after this long without progress. */
  readonly copyStallTimeoutMs?: number;
}

/**
 * PostgreSQL 13 and newer with physical streaming replication, on any machine. It works by commands and files on the machine and
 * by SQL as the superuser, and keeps no state but where programs are. See the functions it calls for what each does and throws.
 */
export class PostgresqlEngine implements ReplicatedEngine {
  readonly passwords = PASSWORDS;
  readonly backups: EngineBackups;
  readonly extensions: EngineExtensions;
  readonly migrator: Migrator;
  readonly upgrader: ReturnType<typeof postgresqlUpgrader>;
  readonly changeCapture: ChangeCapture;
  readonly tuning: EngineTuning;
  readonly rows: RowRestorer;
  readonly inPlace: InPlaceUpgrader;
  readonly standby: StandbyDriver;
  readonly slots = POSTGRESQL_SLOTS;
  readonly reserveReplica = reserveReplica;
  readonly releaseIdle = releaseIdle;
  readonly releaseReplica = releaseReplica;
  readonly setSyncPolicy = setSyncPolicy;
  readonly health = health;
  readonly prepareRestart = prepareRestart;
  readonly tablesLostBySwitchover = tablesLostBySwitchover;
  readonly admitPool = admitPool;
  readonly dismissPool = dismissPool;
  readonly connectAhead = connectAhead;
  readonly waitForPosition = waitForPosition;
  readonly hasMore = hasMore;
  readonly catchUpFrom = catchUpFrom;
  readonly findDivergence = findDivergence;
  readonly requireRoomForCopy = requireRoomForCopy;
  readonly condemnData = condemnData;
  private readonly server: Server;
  private readonly editions: Editions | undefined;

  constructor(options: PostgresqlOptions = {}) {
    this.server = new Server(FLAVOURS[options.flavour ?? 'postgresql'], options.copyStallTimeoutMs ?? COPY_STALL_TIMEOUT_MS);
    this.rows = postgresqlRows(this.server);
    this.editions = this.server.flavour.hasEditions && new Editions(this.server);
    const backups = postgresqlBackups(this.server);
    this.backups = this.editions?.around(backups) ?? backups;
    this.extensions = postgresqlExtensions(this.server);
    this.changeCapture = postgresqlCapture(this.server);
    this.inPlace = postgresqlInPlace(this.server, this.editions);
    this.standby = postgresqlStandby(this.server);
    this.tuning = postgresqlTuning(this.server);
    this.upgrader = postgresqlUpgrader(this.server);
    this.migrator = postgresqlMigrator(this.server);
  }

  async install(node: EngineNode): Promise<void> {
    const binDirectory = await this.server.install(node);
    // Otherwise nothing has to be installed, and the overlay is made later, while initdb or the copy runs.
    if ((node.extensions ?? []).length > 0) await ensureOverlay(node, `${binDirectory}/postgres`);
  }

  certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    return certify(this.server, node, identity, credentials);
  }

  async startAsPrimary(node: EngineNode, credentials: EngineCredentials): Promise<{ readonly notice: string } | undefined> {
    const told = await this.editions?.preferMakers(node);
    await startAsPrimary(this.server, node, credentials);
    await this.editions?.record(node);
    return told;
  }

  async cloneFrom(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: OnProgress): Promise<void> {
    await this.editions?.match(node, upstream);
    await this.editions?.requireLibraries(node, upstream, credentials);
    return cloneFrom({ server: this.server, node, upstream, credentials, signal, onProgress });
  }

  followUpstream(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, options?: { readonly isProvisional: boolean }): Promise<void> {
    return followUpstream(this.server, node, upstream, credentials, options);
  }

  waitUntilCaughtUp(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return waitUntilCaughtUp(this.server, node, upstream, credentials, signal);
  }

  async configure(node: EngineNode, settings: NodeSettings, credentials: EngineCredentials): Promise<Configured> {
    refuseUnlimitedSlots(node, settings);
    return configure(this.server, node, settings, credentials);
  }

  probe(node: ServerAddress, superuser: EngineCredentials['superuser'], onBroken?: () => void): NodeProbe<OwnHealth> {
    return probe(node, superuser, onBroken);
  }

  prepareSwitchover(primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials, others: readonly ServerAddress[] = []): Promise<void> {
    return prepareSwitchover(primary, candidate, credentials, others);
  }

  /** Fences by a clean shutdown, which sends all WAL to the connected replicas first. */
  async fence(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<LogPosition> {
    await disconnectConsumers(node, credentials);
    return stopCleanly(this.server, node, timeoutMs);
  }

  unfence(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return this.server.start(node, credentials);
  }

  async stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    await this.fence(node, credentials, timeoutMs);
  }

  async startInspection(inspection: Inspection): Promise<{ readonly statements?: string }> {
    await serveReadOnly(this.server, await copyForInspection(inspection, LAYOUT.data));
    return {};
  }

  endInspection(node: EngineNode): Promise<void> {
    return endInspection(node);
  }

  halt(node: EngineNode): Promise<void> {
    return this.server.stopInAnyCase(node, HALT_TIMEOUT_MS);
  }

  start(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return this.server.start(node, credentials);
  }

  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison> {
    return compareRows({ server: this.server, node, upstream: primary, credentials, signal });
  }

  async hasCompleteData({ machine }: EngineNode): Promise<boolean> {
    return (await machine.fileExists(LAYOUT.data)) && !(await machine.fileExists(LAYOUT.condemned));
  }

  promote(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return promote(this.server, node, credentials);
  }

  async rejoinAsReplica(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: OnProgress): Promise<Rejoined> {
    await this.editions?.match(node, upstream);
    return rejoinAsReplica({ server: this.server, node, upstream, credentials, signal, onProgress });
  }
}
