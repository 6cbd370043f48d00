import type { Topology } from '../cluster/topology.js';
import type { WriteProber } from '../drill/write-probe.js';
import type { EngineBackups } from './backups.js';
import type { ChangeCapture } from './change-capture.js';
import type { Checker } from './checker.js';
import type { BucketUse } from './data-bucket.js';
import type { DiskKeeper } from './disk-keeper.js';
import type { ClientPasswords, EngineHandOver, ReplicatedEngine } from './engine.js';
import type { EngineExtensions } from './extensions.js';
import type { MultiPrimaryEngine, ShardedEngine } from './group-engines.js';
import type { InPlaceUpgrader } from './in-place-upgrader.js';
import type { InternalPasswords } from './internal-passwords.js';
import type { JobKeeper } from './job-keeper.js';
import type { Migrator } from './migrator.js';
import type { TerminalStartup } from '../node/access.js';
import type { EngineMonitor } from '../node/samples.js';
import type { PeerPasswords } from './peer-passwords.js';
import type { PeersDriver } from './peers.js';
import type { LagGauge } from './replica-lag.js';
import type { RowRestorer } from './row-restorer.js';
import type { SlotKeeper } from './slot-keeper.js';
import type { SqlAdministration } from './sql-administration.js';
import type { StandbyDriver } from './standby.js';
import type { SchemaChanger } from './schema-changer.js';
import type { StatementPlanner } from './statement-planner.js';
import type { EngineTuning } from './tuning.js';
import type { LiveUpgrader } from './upgrader.js';

/** The port that the servers of each topology implement. Each extends `ServerDriver`. */
export interface ServerPorts {
  readonly 'primary-replica': ReplicatedEngine;
  readonly group: MultiPrimaryEngine;
  readonly slots: ShardedEngine;
  readonly peers: PeersDriver;
}

/** What an engine may offer in any topology. An activity that needs an absent part is refused. */
export interface DriverParts {
  readonly passwords?: ClientPasswords;
  readonly internalPasswords?: InternalPasswords;
  readonly peerPasswords?: PeerPasswords;
  readonly handOver?: EngineHandOver;
  readonly monitor?: EngineMonitor;
  readonly disk?: DiskKeeper;
  /** Present in every topology but `peers`. */
  readonly checker?: Checker;
  /** Present where the trait `peers` has `needsBucket`. */
  readonly useBucket?: BucketUse;
  /** If absent, lag is not watched. */
  readonly lag?: LagGauge;
  /** Present in the topology `primary-replica`. */
  readonly writeProber?: WriteProber;
  /** Present where the engine has the trait `standby`. */
  readonly standby?: StandbyDriver;
  readonly backups?: EngineBackups;
  readonly extensions?: EngineExtensions;
  readonly migrator?: Migrator;
  readonly upgrader?: LiveUpgrader;
  readonly planner?: StatementPlanner;
  readonly schema?: SchemaChanger;
  readonly inPlace?: InPlaceUpgrader;
  readonly changeCapture?: ChangeCapture;
  readonly slots?: SlotKeeper;
  readonly jobs?: JobKeeper;
  readonly tuning?: EngineTuning;
  readonly sql?: SqlAdministration;
  readonly rows?: RowRestorer;
  /** If absent, a terminal is a plain shell. */
  readonly terminal?: TerminalStartup;
}

/** The driver of an engine in one topology. */
export type ModeDriver = DriverParts & { [Name in Topology]: { readonly topology: Name; readonly server: ServerPorts[Name] } }[Topology];

/** The drivers of one engine: one for each topology that it has. */
export type EngineDrivers = readonly ModeDriver[];

/** By the catalogue's id of the engine. */
export type EngineRegistry = Readonly<Record<string, EngineDrivers>>;
