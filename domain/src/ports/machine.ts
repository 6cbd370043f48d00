import type { MachineUpdates } from './machine-updates.js';
import type { MovingAddress } from './moving-address.js';
import type { AddOn } from './package-recipe.js';

/** A command as an argument list: never a string that a shell would read. */
export interface Command {
  readonly argv: readonly [string, ...string[]];
  /** Written to standard input, then closed. */
  readonly stdin?: string | Uint8Array | AsyncIterable<Uint8Array>;
  readonly env?: Readonly<Record<string, string>>;
  /** Directory to run in; default is the machine's data directory. */
  readonly cwd?: string;
  /** The whole process group is killed after this. */
  readonly timeoutMs: number;
  /** It has no input, ends at once, leaves no process, and may be repeated. A remote machine starts such a command sooner. */
  readonly isShort?: true;
  /** Ends the command's whole process group. */
  readonly signal?: AbortSignal;
  /** Called with each piece of output as it comes. If it returns a promise, no more is read until that is settled. */
  readonly onOutput?: (piece: { stream: 'stdout' | 'stderr'; text: string }) => unknown;
}

export interface CommandResult {
  readonly exitCode: number;
  /** At most the last 1 MiB. */
  readonly stdout: string;
  /** At most the last 64 KiB. */
  readonly stderr: string;
}

/**
 * A long-running program that outlives Holdfast and is started again when it dies. It runs in the machine's data directory.
 * When a host with systemd shuts down, a service that has `PidFiles` first runs `stop-NAME.sh` there, if that exists, with its pid in MAINPID.
 */
export interface ServiceSpec {
  /** Lower-case letters, digits and hyphens. */
  readonly name: string;
  readonly argv: readonly [string, ...string[]];
  readonly env?: Readonly<Record<string, string>>;
  /** Signal for a clean shutdown. */
  readonly stopSignal: 'SIGTERM' | 'SIGINT' | 'SIGQUIT' | 'SIGUSR1';
  /** Signal that makes it read its configuration again. */
  readonly reloadSignal?: 'SIGHUP' | 'SIGUSR2';
}

export interface ServiceStatus {
  readonly state: 'running' | 'stopped' | 'absent';
  readonly pid?: number;
}

export interface ServiceLogLine {
  /** Opaque. It finds the line again until the log is rotated. */
  readonly id: string;
  readonly text: string;
  /** When it was written, by the machine's clock, if that is known. */
  readonly atMs?: number;
  /** On the first line of a read, if it does not follow the line that was named: about how many lines lie between. */
  readonly missed?: number | 'unknown';
}

/** The lines after or before the one with this id, or beginning with it; the oldest lines; or the newest, of which `afterId` leaves only the later ones. */
export type LogPlace =
  | { readonly side: 'after' | 'before' | 'from'; readonly id: string }
  | { readonly side: 'start' }
  | { readonly side: 'end'; readonly afterId?: string };

/** Bytes unless the name says otherwise. */
export interface MachineMetrics {
  readonly diskTotalBytes: number;
  readonly diskFreeBytes: number;
  readonly memoryTotalBytes: number;
  readonly memoryAvailableBytes: number;
  readonly cpuCount: number;
  readonly loadAverage1m: number;
}

/** What a node uses of its machine. Seconds and traffic are counters, which may start again from zero. NaN stands for unknown. */
export interface MachineUsage extends Pick<MachineMetrics, 'diskTotalBytes' | 'diskFreeBytes' | 'memoryTotalBytes' | 'cpuCount'> {
  readonly cpuSeconds: number;
  readonly memoryUsedBytes: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** These four are of the device that holds the data. */
  readonly diskReadBytes: number;
  readonly diskWrittenBytes: number;
  readonly diskOperations: number;
  readonly diskBusySeconds: number;
}

/** The addresses of a machine. Usually identical, but they often differ on a cloud server. */
export interface MachineAddresses {
  /** Its servers listen here: an address of the machine's own. */
  readonly bind: string;
  /** The other nodes of the cluster and the endpoint connect here. */
  readonly peers: string;
  /** Clients, and Holdfast itself, connect here. */
  readonly clients: string;
}

/** For a machine with a single address. */
export const sameAddresses = (address: string): MachineAddresses => ({ bind: address, peers: address, clients: address });

/** Where a cluster's other machines reach a machine or a recorded node. Empty for a node without a machine. */
export const peerAddressOf = ({ address = '', addresses }: Partial<Pick<Machine, 'address' | 'addresses'>>): string => addresses?.peers ?? address;

/**
 * A machine that runs commands, stores files and has an address. All paths are absolute on the machine, or relative to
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
  /** Absent where the machine shares its network with others. */
  readonly movingAddress?: MovingAddress;
  /** Absent where Holdfast cannot update programs. */
  readonly updates?: MachineUpdates;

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
   * Writes a file of any size from a stream, in constant memory. The write is atomic, and durable on return. If the source
   * fails or `signal` is aborted, the file is unchanged. The folder must exist.
   */
  upload(path: string, source: AsyncIterable<Uint8Array>, options?: { mode?: number; signal?: AbortSignal }): Promise<void>;
  /** A file of any size as a stream, in constant memory; ended when its reader stops. Rejects with the code ENOENT when it is not there. */
  download(path: string): AsyncIterable<Uint8Array>;
  fileExists(path: string): Promise<boolean>;
  removePath(path: string): Promise<void>;

  /**
   * Installs software, e.g. ('postgresql', '18'), and returns the directory of its programs.
   * The version `any` takes what is at hand; `newest` may add a package source to get a current one.
   * Throws SoftwareNotAvailable when the machine's sources do not have it.
   */
  ensureSoftware(software: string, version: string, addOn?: AddOn): Promise<{ binDirectory: string }>;
  /** Fetches what `ensureSoftware` would install. Absent where one version never replaces another. */
  downloadSoftware?(software: string, version: string): Promise<void>;
  /** Also unpacks all packages that `ensureSoftware` would install or upgrade into this folder of the data directory, which the caller removes. */
  unpackSoftware?(software: string, version: string, folder: string): Promise<void>;

  /** Writes the definition and starts it; when it runs already with the same definition, does nothing. */
  ensureService(spec: ServiceSpec): Promise<void>;
  /**
   * Asks the service to stop, with `signal` instead of its stopSignal if given, and waits. It stays stopped over reboots.
   * Past the limit: kills its whole process group when `killAfterTimeout`, else throws CommandFailed and leaves it running
   * (and enabled).
   */
  stopService(name: string, options: { timeoutMs: number; killAfterTimeout: boolean; signal?: ServiceSpec['stopSignal'] | 'SIGKILL' }): Promise<void>;
  reloadService(name: string): Promise<void>;
  removeService(name: string): Promise<void>;
  serviceStatus(name: string): Promise<ServiceStatus>;
  /** The newest lines of the service's output, oldest first. */
  serviceLog(name: string, lines: number): Promise<string[]>;
  /** As many adjacent lines of the service's output as one short read gives, oldest first. Empty only if there are none at that place. */
  readServiceLog(name: string, place: LogPlace): Promise<ServiceLogLine[]>;

  /**
   * Sends text to a Unix socket on the machine, half-closes it, and returns everything received until the peer closes.
   * The path may exceed the length limit of socket addresses. Rejects with ENOENT or ECONNREFUSED if nothing is listening, and ETIME at the timeout.
   */
  exchange(socketPath: string, text: string, timeoutMs: number): Promise<string>;

  metrics(): Promise<MachineMetrics>;
  /** Only finds out whether the machine takes commands. Absent where `metrics` is as quick. */
  ping?(): Promise<void>;
  /** True only on proof that no process of its services is left, and that nothing will restart them. Absent where only silence shows that. */
  hasCrashed?(): Promise<boolean>;
  /** A machine that shares its computer with others reports the processor time and memory of this service, and the computer's disk and network. */
  usage(service: string): Promise<MachineUsage>;

  /** Absent if the machine shares its network with others and cannot filter its ports. */
  readonly firewall?: Firewall;
}

/** For messages. An argument that is a whole program is shown by its first comment. */
export const commandLineOf = (argv: readonly string[]): string => argv.map((word) => word.replace(/^#!.*?\n# ([^\n]*).*/s, '[$1]').replace(/^.*\n.*$/s, '[script]')).join(' ');

/** A command exited with a non-zero code or was killed. `argv` never contains secrets, so it is safe to show. */
export class CommandFailed extends Error {
  override readonly name = 'CommandFailed';
  constructor(
    readonly machineId: string,
    readonly argv: readonly string[],
    readonly exitCode: number | 'timeout' | 'cancelled',
    /** The last lines of what it printed. */
    readonly outputTail: string,
  ) {
    super(`On ${machineId}: ${commandLineOf(argv)} ended with ${exitCode}. ${outputTail}`.trim());
  }
}

/** A newer operation has used the machine, or the clock was set back since the last one. Final: only the holder of the cluster's lock gets a newer token. */
export class StaleFencingToken extends Error {
  override readonly name: string = 'StaleFencingToken';
  readonly code: string = 'stale-fencing-token';
  constructor(
    readonly machineId: string,
    readonly fencingToken: number,
    /** The highest token that the machine has seen. */
    readonly highestToken: number,
  ) {
    super(`Machine ${machineId} refuses fencing token ${fencingToken}: it has seen ${highestToken}, so a newer operation has taken over. Retrying will not help.`);
  }
}

/** A recovered control plane has taken the machine over. No token of an earlier epoch is accepted again, however high. */
export class ControlPlaneSuperseded extends StaleFencingToken {
  override readonly name = 'ControlPlaneSuperseded';
  override readonly code = 'control-plane-superseded';
  constructor(machineId: string, fencingToken: number, highestToken: number, readonly epoch: number) {
    super(machineId, fencingToken, highestToken);
    this.message = `Machine ${machineId} was taken over by a recovered control plane (epoch ${epoch}). Stop this one with ./holdfast down, and see docs/how-to/recover-from-a-disaster.md.`;
  }
}

export class SoftwareNotAvailable extends Error {
  override readonly name = 'SoftwareNotAvailable';
  constructor(
    readonly software: string,
    readonly version: string,
    readonly available: readonly string[],
    why = `Available: ${available.join(', ') || 'none'}.`,
  ) {
    super(`${software} ${version} is not available on this machine. ${why}`);
  }
}

export interface UnreachableOptions extends ErrorOptions {
  /** What was to be run, or was running. */
  readonly command?: string;
  /** A more specific code than `machine-unreachable`, for errors that waiting does not fix. */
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

/** The provider has confirmed that the machine does not exist. Retrying cannot help. */
export class MachineGone extends MachineUnreachable {
  override readonly name = 'MachineGone';
  constructor(message: string) {
    super(message, { code: 'machine-gone' });
  }
}

/**
 * Controls access to the TCP ports of a machine's servers. Leaves the rules of the machine's owner and of other programs
 * unchanged. Every call is idempotent.
 */
export interface MemberPorts {
  readonly ports: readonly number[];
  readonly addresses: readonly string[];
}

export interface Firewall {
  /**
   * Restricts these ports to these addresses and ranges (canonical form), the machine itself, and every computer from which Holdfast has managed it.
   * The rules apply atomically, and are restored before servers start after a reboot. Other connections are closed.
   * @param members these of the ports admit only its addresses in place of `allowed`
   */
  restrict(ports: readonly number[], allowed: readonly string[], members?: MemberPorts): Promise<void>;
  /** Whether the rules cover this port. */
  guards(port: number): Promise<boolean>;
  /** The ports that the loaded rules cover: none if somebody has flushed them. */
  filteredPorts(): Promise<readonly number[]>;
  /** Removes Holdfast's rules, so that any address can connect. */
  open(): Promise<void>;
  /** Ends the connections from this address to these ports, also if it does not answer. It may connect again. */
  disconnect(address: string, ports: readonly number[]): Promise<void>;
  /** Lets the computer where this process runs connect, whatever the rules. */
  admitHoldfast(): Promise<void>;
  /** Returns the source addresses that the machine uses to reach these addresses: at most one for each. */
  sourcesTowards(addresses: readonly string[]): Promise<readonly string[]>;
}

/**
 * Leases prevent an unreachable primary from serving clients alongside its successor. The endpoint's machine grants them to one node at a time.
 * That node's packet filter passes the server's replies only during a lease, and expires the lease by itself. The control plane is not involved in
 * renewals, so its downtime alone does not affect the databases. See decision 0054.
 */
export interface MachineLeases {
  /** On a node that may become the grantor: runs the lease server, which grants nothing until `grant`. Watchers ask it whether the machine is up. */
  serve(): Promise<void>;
  /** On the endpoint's machine: grants leases only to this node from now on. Returns the key for lease requests. Durable on return. */
  grant(nodeId: string): Promise<string>;
  /** Makes a next secret for the last grant, unless there is one, and returns its key, as `grant` will. Both are accepted. Undefined without a secret. */
  prepareKey(): Promise<string | undefined>;
  /** Refuses the secret before this key's. Call it only once `require` has succeeded with the key, or if no primary depends on this machine. */
  retireKeys(key: string): Promise<void>;
  /** The key with which the lease server signs its answers to watchers; `prepareKey` replaces it. Undefined if that server is of an earlier version. */
  watchKey(): Promise<string | undefined>;
  /** On the endpoint's machine: milliseconds since a lease was granted last. */
  grantedMsAgo(): Promise<number>;
  /**
   * On the endpoint's machine: stops granting leases. Returns the milliseconds until the last lease has certainly expired. Throws LeaseHeld,
   * and changes nothing, if a lease was granted within the last `quietMs`.
   */
  end(quietMs: number): Promise<number>;

  /** On a node's machine: installs the programs that `require` needs. May take minutes. */
  install(): Promise<void>;
  /**
   * On the primary's machine: requires a lease for replies from `ports`, also after a reboot. Takes seconds and does not disturb clients. Throws
   * LeaseNotGranted if no lease is obtained; the caller must then call `waive`. With a `second` grantor, a lease from either suffices.
   */
  require(key: string, address: string, ports: readonly number[], second?: LeaseGrant): Promise<void>;
  /** On any machine: stops requiring a lease. */
  waive(): Promise<void>;
}

/** Where a grantor is asked, and the key that its `grant` has returned. */
export interface LeaseGrant {
  readonly key: string;
  readonly address: string;
}

/** A primary renews its lease every half second. After this long without a renewal, it is down or cut off from the endpoint. */
export const LEASE_QUIET_MS = 1_500;

/** The endpoint's machine refused the lease request or did not respond. */
export class LeaseNotGranted extends Error {
  override readonly name = 'LeaseNotGranted';
}

/** The primary still renews its lease, so it is not lost. */
export class LeaseHeld extends Error {
  override readonly name = 'LeaseHeld';
}
