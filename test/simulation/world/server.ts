import type { AcceptedLogins, EngineNode, Replay, ServerParameters, SyncPolicy } from '@holdfast/domain';
import { CLOSED, type Change, type Data } from './data.js';
import type { Host } from './host.js';

/** A database server. An engine with more state extends it. */
export class Server {
  readonly name: string;
  version: string;
  /** Whether its service is meant to run: it then starts with its machine. */
  isEnabled = false;
  /** Its process has died, and stays down until a driver or a boot starts it. */
  hasCrashed = false;
  /** Absent before the first start or copy. */
  data: Data | undefined;
  parameters: ServerParameters = {};
  /** Parameters that were set and need a restart. */
  readonly pendingRestart = new Set<string>();
  /** What it is tuned for. */
  memoryBytes: number | undefined;
  /** By account, where replication does not carry passwords. */
  readonly logins = new Map<string, AcceptedLogins>();
  certificate: string | undefined;
  role: 'primary' | 'replica' = 'replica';
  upstream: Server | undefined;
  /** Its data is what it has received. This says how much of that it applies. */
  replay: Replay = {};
  /** What it applied under an earlier `replay`: the commits before this time. */
  appliedUntil = 0;
  sync: SyncPolicy = { required: 0, among: [] };
  /** Names of the replicas for which it retains log. */
  readonly reservations = new Set<string>();
  /** Why it refuses clients' writes although it runs as a primary, such as `migration`. */
  readonly closedBy = new Set<string>();
  admitsClients = true;

  constructor(
    readonly host: Host,
    node: Pick<EngineNode, 'name' | 'engineVersion' | 'memoryBytes'>,
  ) {
    this.name = node.name;
    this.version = node.engineVersion;
    this.memoryBytes = node.memoryBytes;
  }

  get isRunning(): boolean {
    return this.isEnabled && !this.hasCrashed && this.host.hasPower;
  }

  /** Whether other machines get an answer from it. */
  get answers(): boolean {
    return this.isRunning && this.host.isReachable && this.host.passesReplies;
  }

  /** Whether it would commit the write of a client that is connected to it. */
  get takesWrites(): boolean {
    return this.isRunning && this.role === 'primary' && this.admitsClients && this.closedBy.size === 0 && this.data?.get(CLOSED) === undefined;
  }

  /** Logs a change that Holdfast makes. An engine whose members all have the data passes it on. */
  commit(change: Change): void {
    this.data?.log.push(change);
  }

  start(): void {
    if (this.isRunning) return;
    this.isEnabled = true;
    this.hasCrashed = false;
    this.onStart();
  }

  stop(): void {
    this.isEnabled = false;
  }

  /** Called whenever a new process begins: by a driver, or after a crash or a boot. */
  onStart(): void {
    this.pendingRestart.clear();
    this.admitsClients = true;
  }
}
