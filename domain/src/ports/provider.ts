import type { HostOffer, HostWish, SupplyScope } from '../host/host-offer.js';
import type { HostRefusalCode } from '../host/host.decide.js';
import type { HostAssignment, HostCheck, RegisteredHost } from '../host/host.state.js';
import type { Refusal } from '../kernel/decision.js';
import type { Told } from '../operation/notices.js';
import type { Machine } from './machine.js';

/** What a machine is for; carried as labels, so that a machine without a fact can be found. */
export interface MachineRequest {
  /** The node's id (or the endpoint's): creation is idempotent by it. */
  readonly machineId: string;
  readonly clusterId: string;
  /**
   * The requesting operation. A machine that another operation created under this id is never reused: it holds a database that
   * no fact records, as after a restore of the event store.
   */
  readonly operationId?: string;
  /** The name people see. */
  readonly name: string;
  /** Ports that must be free on the machine's address. */
  readonly ports: readonly number[];
  readonly cpuCount: number;
  readonly memoryBytes: number;
  readonly diskBytes: number;
  /** Only for a provider with hosts. */
  readonly host?: HostWish;
  /** Only for a cloud. */
  readonly cloud?: CloudWish;
}

export interface CloudWish {
  readonly accountId: string;
  readonly region: string;
  /** The cloud's own name for it. */
  readonly size: string;
  /** The TCP ports that clients and Holdfast may ever use on any machine of the cluster. Others are reachable only in the private network. */
  readonly publicPorts: readonly number[];
  /** The machines with copies of the same data, whose zones it should avoid most. */
  readonly apartFrom?: readonly string[];
}

export type NewSize = Pick<MachineRequest, 'cpuCount' | 'memoryBytes'> & Pick<CloudWish, 'size'>;

/** `off`: quarantined, and seen without power. `gone`: certainly deleted. Only these two rule out that its server takes writes. */
export type Presence = 'present' | 'off' | 'gone' | 'unknown';

export interface MachineListing {
  readonly machineId: string;
  readonly clusterId: string;
  /** The operation that created the machine, if known. */
  readonly operationId?: string;
  readonly name: string;
  readonly address: string;
  /** Absent if all equal `address`. */
  readonly addresses?: Machine['addresses'];
  readonly createdAt: string;
  readonly state: 'present' | 'quarantined';
  readonly quarantinedAt?: string;
}

/** The capacity of a provider with a fixed set of machines. */
export interface MachineSupply {
  readonly free: number;
  /** Machines that serve a node or an endpoint. */
  readonly inUse: number;
  /** Unassigned machines that cannot be used, each with the reason. */
  readonly unusable: readonly { readonly id: string; readonly reason: string }[];
  /** A sentence that says how to add machines. */
  readonly remedy: string;
  /** Present if a plan chooses the hosts. */
  readonly hosts?: HostOffer;
}

export interface FencingOptions {
  /** A safe integer that only grows within a cluster: the version of the fact that ordered the change. See `Machine`. */
  readonly fencingToken?: number;
  /** The control plane's epoch; 0 before its first recovery. Every token of an epoch is higher than all tokens of earlier ones. */
  readonly epoch?: number;
}

export const CONTROL_PLANE_STREAM = 'control-plane';

/** A restored control plane has taken over. The facts between `backupAt` and this one are lost. */
export interface ControlPlaneRecovered {
  type: 'ControlPlaneRecovered';
  data: { epoch: number; backupAt: string; differences: readonly RecoveryDifference[] };
}

/** Where restored facts disagree with machines and servers, or cannot be compared with them. */
export interface RecoveryDifference {
  readonly kind: string;
  readonly clusterId: string;
  readonly cluster: string;
  /** The name of a machine or provider, or the id of an operation. */
  readonly subject: string;
  readonly detail: string;
}

/** Where machines come from. */
export interface Provider {
  readonly name: string;
  /**
   * The computer that hosts the machines, if only its workers can reach them. Absent if any worker can. All machines of a
   * cluster are on one such computer, and activities for them run on that computer's task queue.
   */
  readonly workerHost?: string;
  /** Creates the machine, or returns the existing one with this id. The next call completes an interrupted one. Throws MachineExists. */
  create(request: MachineRequest): Promise<Machine>;
  /**
   * Returns the machine. Throws MachineUnreachable if it is not found, or MachineGone if it certainly does not exist. With a fencing token,
   * the handle can change the machine only until a newer token is used there.
   */
  get(machineId: string, options?: FencingOptions): Promise<Machine>;
  /**
   * Stops the machine and removes it with its data. Does nothing if it does not exist, or if an operation other than `orderedBy` created it:
   * an undo removes only what its own operation created. `isLost`: the machine is unreachable and will be replaced under the same
   * id, so whatever cannot be removed is left behind.
   */
  destroy(machineId: string, options?: { readonly orderedBy?: string; readonly isLost?: true }): Promise<void>;
  /** Restarts it: services that were not stopped on purpose run again afterwards. */
  reboot(machineId: string): Promise<void>;
  /** Absent if the provider sets no limits. A cloud's machine loses its power meanwhile, and may be left off by an error or by `signal`. */
  resize?(machineId: string, size: NewSize, signal: AbortSignal): Promise<Told>;
  /** Clouds: starts a machine whose resize was interrupted, with its former size if the new one cannot be had. Returns the size that it has. */
  recoverFromResize?(machineId: string, formerSize: string): Promise<string>;
  /** Clouds: grows the disk and its file system while the machine runs, also if they are full. */
  growDisk?(machineId: string, diskBytes: number): Promise<Told>;
  /** Lists all machines with this installation's labels, including partly created ones. */
  list(wanted?: { /** The provider may leave others out; a cloud lists its cluster's, from the facts. */ readonly machineId: string }): Promise<MachineListing[]>;
  /** Stops a machine that no fact knows, keeps its data and marks it with the time. */
  quarantine(machineId: string): Promise<void>;
  /** Only with hosts, like the next two. Replaces the files in OWNER_FOLDER, which only root can read. Without files, removes the folder. */
  leaveFiles?(machineId: string, files: Readonly<Record<string, string>>): Promise<void>;
  /** Removes leases from the host, and marks it so that no version of Holdfast runs a command there again. Its services go on. */
  handOver?(machineId: string): Promise<void>;
  /** Unregisters the machine's host and destroys its key, without contacting it. */
  forget?(machineId: string): Promise<void>;
  /** Versions of a software that its machines can get, newest first. */
  softwareVersions(software: string): Promise<string[]>;
  /**
   * Returns the current capacity for nodes or endpoints that need these ports. Uncached and read-only.
   * Absent if the provider can create any number of machines.
   */
  supply?(ports: readonly number[], scope?: SupplyScope): Promise<MachineSupply>;
  /** Answers within a second, also while the provider's API is down, and may be polled. Absent if `list` is certain and as cheap. */
  presence?(machineId: string): Promise<Presence>;
  /** Cuts the power, and returns once the machine was seen off or is gone. Only `powerOn` and `reboot` turn it on again. */
  powerOff?(machineId: string): Promise<void>;
  /** Undoes `powerOff`. Does nothing to a machine that runs. */
  powerOn?(machineId: string): Promise<void>;
  /** Returns the machine's address. If it is silent, the cloud is asked (rarely) for a new one, which `get` and `list` use once it is verified. */
  locate?(machineId: string): Promise<string>;
  /** Returns the floating address of a cluster that has machines, and orders it at the first call. It is released with the last machine. */
  reserveAddress?(clusterId: string): Promise<string>;
  /** Undoes `reserveAddress`, also one that still runs. Returns within seconds: `sweep` finishes it if the cloud is slow or down. */
  releaseAddress?(clusterId: string): Promise<void>;
  /** Clouds: replaces the SSH login key and the host keys of a cluster's machines. A later call finishes an interrupted one. Throws KeysNotReplaced. */
  rotateKeys?(clusterId: string): Promise<Told>;
  /** Hosts: those of these addresses that are in the networks which the host's last check has recorded. Absent if machines have only their recorded addresses. */
  amongNetworksOf?(machineId: string, addresses: readonly string[]): Promise<readonly string[]>;
  /** Clouds: gives the cloud's firewall the recorded allowlist. If the cloud is slow or down it returns a notice within seconds, and `sweep` finishes it. */
  updateFirewall?(clusterId: string): Promise<Told>;
  /** Clouds: as `Firewall.admitHoldfast`, for the cloud's firewall. Returns within seconds, and never throws. */
  admitHoldfast?(machineId: string): Promise<void>;
  /** From the facts, so also of a machine that is down. */
  zoneOf?(machineId: string): Promise<string | undefined>;
  /** The names of the cluster's other machines on the same physical host, as far as the provider is told. */
  neighbours?(machineId: string): Promise<string[]>;
  /** For the reaper, in place of `list`: finishes interrupted removals, and lists the machines without asking about those that the facts know. */
  sweep?(): Promise<MachineListing[]>;
}

/** Another operation has ordered a machine of this id, and the facts do not know it. It is left as it is. */
export class MachineExists extends Error {
  override readonly name = 'MachineExists';
  constructor(readonly machineId: string) {
    super(
      `Machine ${machineId} already exists, and was created by another operation. The event store was probably restored from a backup, and the machine holds a database that it does not know. ` +
        'See: holdfast machines list',
    );
  }
}

/** Throws MachineExists if another operation created the machine. Machines from before version 0.2 have no operation label and pass. */
export const requireOrderedBy = (machineId: string, orderedBy: string | undefined, operationId: string | undefined): void => {
  if (isOfAnother(orderedBy, operationId)) throw new MachineExists(machineId);
};

/** Whether a machine was ordered by another operation than this one. */
export const isOfAnother = (orderedBy: string | undefined, operationId: string | undefined): boolean =>
  orderedBy !== undefined && operationId !== undefined && orderedBy !== operationId;

/** The machine is on another computer, so this worker cannot reach it or tell whether it exists. A worker on that computer can. */
export class WrongWorkerHost extends Error {
  override readonly name = 'WrongWorkerHost';
  constructor(provider: string, wanted: string, actual: string) {
    super(`The cluster's machines of provider ${provider} are on worker host ${wanted}, and this worker is on ${actual}. Start a worker there.`);
  }
}

/** Throws WrongWorkerHost if this worker is on another computer. @param workerHost the recorded host of the cluster's machines */
export const requireWorkerHost = (provider: Pick<Provider, 'name' | 'workerHost'>, workerHost: string | undefined): void => {
  if (workerHost === undefined || provider.workerHost === undefined || provider.workerHost === workerHost) return;
  throw new WrongWorkerHost(provider.name, workerHost, provider.workerHost);
};

/** A port that the machine needs is already in use. */
export class PortTaken extends Error {
  override readonly name = 'PortTaken';
  constructor(
    readonly address: string,
    readonly port: number,
    /** Name and pid of the process that holds it, where it can be found out. */
    readonly holder: string,
  ) {
    super(`Port ${port} of ${address} is taken by ${holder}.`);
  }
}

/**
 * The user-provided servers, read from facts. Every change is decided on the host's own stream, so that two workers never give one
 * host to two machines. Changes throw HostRefused when the rules forbid them, and may be repeated.
 */
export interface HostRegistry {
  /** All that are registered now, in the order of their ids. A free host has a reservation only while that holds. */
  list(): Promise<readonly RegisteredHost[]>;
  /** Undefined when it was never registered, or is removed. */
  find(hostId: string): Promise<RegisteredHost | undefined>;
  /** The private key, in the OpenSSH or PEM format; never to be written anywhere. */
  privateKey(host: Pick<RegisteredHost, 'keyReference'>): Promise<string>;
  /** What this installation writes on hosts to tell its machines from those of another. */
  owner(): Promise<string>;
  /** Pins the host key. Throws HostRefused `host-key-changed` if it differs from the pinned key, unless a user has `agreed` to it. */
  pinKey(hostId: string, fingerprint: string, agreed?: string): Promise<void>;
  /** The same for its jump host. */
  pinJumpKey(hostId: string, fingerprint: string, agreed?: string): Promise<void>;
  /** Records what the host's name resolves to, unless the host is in use. */
  pinAddress(hostId: string, ipAddress: string): Promise<void>;
  recordCheck(hostId: string, check: HostCheck): Promise<void>;
  assign(hostId: string, assignment: HostAssignment): Promise<void>;
  free(hostId: string, machineId: string): Promise<void>;
  /** Removes a host whose machine stays on it, and destroys its keys. */
  forget(host: RegisteredHost): Promise<void>;
}

/** A rule forbids it; the message says what would be allowed. */
export class HostRefused extends Error {
  override readonly name = 'HostRefused';
  readonly code: HostRefusalCode;
  constructor(readonly refusal: Refusal<HostRefusalCode>) {
    super(refusal.detail);
    this.code = refusal.code;
  }
}
