/** A command as an argument list: never a string that a shell would read. */
export interface Command {
  readonly argv: readonly [string, ...string[]];
  /** Written to standard input, then closed. */
  readonly stdin?: string | Uint8Array;
  readonly env?: Readonly<Record<string, string>>;
  /** Directory to run in; default is the machine's data directory. */
  readonly cwd?: string;
  /** The whole process group is killed after this. */
  readonly timeoutMs: number;
  /** Ends the command's whole process group. */
  readonly signal?: AbortSignal;
  /** Called with each piece of output as it comes. */
  readonly onOutput?: (piece: { stream: 'stdout' | 'stderr'; text: string }) => void;
}

export interface CommandResult {
  readonly exitCode: number;
  /** At most the last 1 MiB. */
  readonly stdout: string;
  /** At most the last 64 KiB. */
  readonly stderr: string;
}

/** A long-running program that outlives Holdfast and is started again when it dies. It runs in the machine's data directory. */
export interface ServiceSpec {
  /** Lower-case letters, digits and hyphens. */
  readonly name: string;
  readonly argv: readonly [string, ...string[]];
  readonly env?: Readonly<Record<string, string>>;
  /** Signal that asks it to stop in good order. */
  readonly stopSignal: 'SIGTERM' | 'SIGINT' | 'SIGQUIT' | 'SIGUSR1';
  /** Signal that makes it read its configuration again. */
  readonly reloadSignal?: 'SIGHUP' | 'SIGUSR2';
}

export interface ServiceStatus {
  readonly state: 'running' | 'stopped' | 'absent';
  readonly pid?: number;
}

/** Bytes unless the name says otherwise. */
export interface MachineMetrics {
  readonly diskTotalBytes: number;
  readonly diskFreeBytes: number;
  readonly memoryTotalBytes: number;
  readonly memoryAvailableBytes: number;
  readonly cpuCount: number;
  readonly loadAverage1m: number;
}

/** Where one machine is reached. They are the same on most machines; a cloud server often has another one for each. */
export interface MachineAddresses {
  /** Its servers listen here: an address of the machine's own. */
  readonly bind: string;
  /** The other nodes of the cluster and the endpoint connect here. */
  readonly peers: string;
  /** Clients, and Holdfast itself, connect here. */
  readonly clients: string;
}

/** Of a machine that is reached in one way by everybody. */
export const sameAddresses = (address: string): MachineAddresses => ({ bind: address, peers: address, clients: address });

/**
 * A place where commands run and files lie, with an address. All paths are absolute on the machine, or relative to
 * `dataDirectory`. Every `ensure…`, `stop…` and `remove…` may be repeated.
 *
 * Fencing: a machine keeps the highest fencing token that it has seen, on its disk. With a handle that carries a token (see
 * `Provider.get`), `exec`, `run`, `exchange`, `writeFile`, `upload`, `removePath` and all changes of services throw StaleFencingToken once the
 * machine has seen a higher one. The first use of a higher token records it and then ends what commands with lower tokens still
 * do, so that nothing of an older operation acts after a newer one has begun. Handles without a token are never refused.
 */
export interface Machine {
  readonly id: string;
  /** As `addresses.clients`. */
  readonly address: string;
  readonly addresses: MachineAddresses;
  /** Absolute path that belongs to this machine alone and survives its reboot. */
  readonly dataDirectory: string;
  /** Absent where the machine has no packet filter of its own. */
  readonly leases?: MachineLeases;

  /**
   * Records this handle's fencing token on the machine, or throws StaleFencingToken. For a change that is made over the database's own
   * protocol: call it right before. It does not cover a pause between the call and the change; a change that must never be late
   * has to run on the machine, with `run` or `exchange`. Does nothing without a token.
   */
  assertFencingToken(): Promise<void>;

  exec(command: Command): Promise<CommandResult>;
  /** Like exec, but throws CommandFailed (with the output's last lines) when the exit code is not 0. */
  run(command: Command): Promise<CommandResult>;
  writeFile(path: string, content: string | Uint8Array, options?: { mode?: number }): Promise<void>;
  readFile(path: string): Promise<string>;
  /**
   * Writes a file of any size from a stream, in constant memory: whole or not at all, and on the disk when it answers. A source
   * that fails, or `signal`, ends it and leaves the file as it was. The folder must exist.
   */
  upload(path: string, source: AsyncIterable<Uint8Array>, options?: { mode?: number; signal?: AbortSignal }): Promise<void>;
  /** A file of any size as a stream, in constant memory; ended when its reader stops. Rejects with the code ENOENT when it is not there. */
  download(path: string): AsyncIterable<Uint8Array>;
  fileExists(path: string): Promise<boolean>;
  removePath(path: string): Promise<void>;

  /**
   * Makes a program set available, e.g. ('postgresql', '18'), and answers the directory that holds its programs.
   * Throws SoftwareNotAvailable when the machine's sources do not have it.
   */
  ensureSoftware(software: string, version: string): Promise<{ binDirectory: string }>;

  /** Writes the definition and starts it; when it runs already with the same definition, does nothing. */
  ensureService(spec: ServiceSpec): Promise<void>;
  /**
   * Asks the service to stop, with `signal` instead of its stopSignal if given, and waits. It stays stopped over reboots.
   * Past the limit: kills its whole process group when `killAfterTimeout`, else throws CommandFailed and leaves it running
   * (and enabled).
   */
  stopService(name: string, options: { timeoutMs: number; killAfterTimeout: boolean; signal?: ServiceSpec['stopSignal'] }): Promise<void>;
  reloadService(name: string): Promise<void>;
  removeService(name: string): Promise<void>;
  serviceStatus(name: string): Promise<ServiceStatus>;
  /** The newest lines of the service's output, oldest first. */
  serviceLog(name: string, lines: number): Promise<string[]>;

  /**
   * Sends a text to a Unix socket on the machine, closes that direction, and answers what came until the other side closed.
   * The path may be longer than a socket's address can be. Rejects with the code ENOENT or ECONNREFUSED where nobody listens.
   */
  exchange(socketPath: string, text: string, timeoutMs: number): Promise<string>;

  metrics(): Promise<MachineMetrics>;

  /** Absent where the machine shares its network with others, and cannot shut its ports. */
  readonly firewall?: Firewall;
}

/** A command ended with another code than 0, or was killed at its time limit. Secrets never stand in argv, so it can be shown. */
export class CommandFailed extends Error {
  override readonly name = 'CommandFailed';
  constructor(
    readonly machineId: string,
    readonly argv: readonly string[],
    readonly exitCode: number | 'timeout' | 'cancelled',
    /** The last lines of what it printed. */
    readonly outputTail: string,
  ) {
    super(`On ${machineId}: ${argv.join(' ')} ended with ${exitCode}. ${outputTail}`.trim());
  }
}

/** A newer operation has used the machine, or the clock was set back since the last one. Final: only the holder of the cluster's lock gets a newer token. */
export class StaleFencingToken extends Error {
  override readonly name: string = 'StaleFencingToken';
  readonly code: string = 'stale-fencing-token';
  constructor(
    readonly machineId: string,
    readonly fencingToken: number,
    /** The one that the machine has seen. */
    readonly highestToken: number,
  ) {
    super(`Machine ${machineId} refuses fencing token ${fencingToken}: it has seen ${highestToken}, so a newer operation has taken over. Trying again cannot help.`);
  }
}

/** A recovered control plane has taken the machine over. No token of an earlier epoch is accepted again, however high. */
export class ControlPlaneSuperseded extends StaleFencingToken {
  override readonly name = 'ControlPlaneSuperseded';
  override readonly code = 'control-plane-superseded';
  constructor(machineId: string, fencingToken: number, highestToken: number, readonly epoch: number) {
    super(machineId, fencingToken, highestToken);
    this.message = `Machine ${machineId} was taken over by a recovered control plane (epoch ${epoch}). Stop this one with ./holdfast down, and see docs/disaster-recovery.md.`;
  }
}

export class SoftwareNotAvailable extends Error {
  override readonly name = 'SoftwareNotAvailable';
  constructor(
    readonly software: string,
    readonly version: string,
    readonly available: readonly string[],
  ) {
    super(`${software} ${version} is not available on this machine. Available: ${available.join(', ') || 'none'}.`);
  }
}

export interface UnreachableOptions extends ErrorOptions {
  /** What was to be run, or was running. */
  readonly command?: string;
  /** A stable code where there is a better one than `machine-unreachable`: waiting alone does not help then. */
  readonly code?: string;
}

/** The machine does not exist, or cannot be reached. */
export class MachineUnreachable extends Error {
  override readonly name: string = 'MachineUnreachable';
  readonly command: string | undefined;
  readonly code: string;
  constructor(message: string, { command, code = 'machine-unreachable', ...options }: UnreachableOptions = {}) {
    super(message, options);
    this.command = command;
    this.code = code;
  }
}

/** There is no such machine, and none will come by itself: asked of who would know, who did answer. */
export class MachineGone extends MachineUnreachable {
  override readonly name = 'MachineGone';
  constructor(message: string) {
    super(message, { code: 'machine-gone' });
  }
}

/**
 * Who may connect to the TCP ports of a machine's servers. Its rules stand beside those of the machine's owner and of other programs, and change
 * nothing about them. Every call may be repeated.
 */
export interface Firewall {
  /**
   * Lets only these addresses and ranges, in canonical form, connect to these ports; besides them the machine itself, and every computer that has
   * worked on it for Holdfast. At once and as a whole, and before servers start after a reboot. Connections of others are ended.
   */
  restrict(ports: readonly number[], allowed: readonly string[]): Promise<void>;
  /** Whether the rules cover this port. */
  guards(port: number): Promise<boolean>;
  /** Lets everybody connect: nothing of the rules is left. */
  open(): Promise<void>;
  /** Lets the computer where this process runs connect, whatever the rules. */
  admitHoldfast(): Promise<void>;
  /** The addresses from which the machine connects to these: it may have several. */
  sourcesTowards(addresses: readonly string[]): Promise<readonly string[]>;
}

/**
 * Leases keep a primary whose machine is silent from serving clients beside its successor. The endpoint's machine grants them to one node at a time.
 * The packet filter of that node's machine lets its server's answers out only during a lease, and ends the lease by itself. Holdfast has no part in
 * granting them, so databases do not notice when it is away. See decision 0054.
 */
export interface MachineLeases {
  /** On the endpoint's machine: from now on this node gets leases, and no other. Answers the key to ask with. On the disk when it answers. */
  grant(nodeId: string): Promise<string>;
  /** On the endpoint's machine: milliseconds since a lease was granted last. */
  grantedMsAgo(): Promise<number>;
  /**
   * On the endpoint's machine: nobody gets another lease. Answers in how many milliseconds the last one is surely over. Throws LeaseHeld, and changes nothing,
   * where one was granted within the last `quietMs`.
   */
  end(quietMs: number): Promise<number>;

  /** On a node's machine: the programs that `require` needs. May take minutes. */
  install(): Promise<void>;
  /**
   * On the primary's machine, within seconds: answers of the server at `ports` need a lease from now on, also after a reboot. Clients notice nothing. Throws
   * LeaseNotGranted where none is had; then `waive` must be called.
   */
  require(key: string, endpointAddress: string, ports: readonly number[]): Promise<void>;
  /** On any machine: answers need no lease. */
  waive(): Promise<void>;
}

/** While a primary has its lease, it asks for the next one after half a second. Without a question for so long, it is silent, or cut off from the endpoint. */
export const LEASE_QUIET_MS = 1_500;

/** The endpoint's machine does not answer the node's questions, or says no. */
export class LeaseNotGranted extends Error {
  override readonly name = 'LeaseNotGranted';
}

/** The primary asks for leases, and gets them: it is not lost. */
export class LeaseHeld extends Error {
  override readonly name = 'LeaseHeld';
}
