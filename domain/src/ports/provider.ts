import type { HostRefusalCode } from '../host/host.decide.js';
import type { HostAssignment, HostCheck, RegisteredHost } from '../host/host.state.js';
import type { Refusal } from '../kernel/decision.js';
import type { Machine } from './machine.js';

/** What a machine is for; carried as labels, so that a machine without a fact can be found. */
export interface MachineRequest {
  /** The node's id (or the endpoint's): creation is idempotent by it. */
  readonly machineId: string;
  readonly clusterId: string;
  /**
   * The operation that orders it. A machine that another operation has ordered under this id is never given: it holds a database that the
   * facts have forgotten, as after a restore of the event store.
   */
  readonly operationId?: string;
  /** The name people see. */
  readonly name: string;
  /** Ports that must be free on the machine's address. */
  readonly ports: readonly number[];
  readonly cpuCount: number;
  readonly memoryBytes: number;
  readonly diskBytes: number;
}

export interface MachineListing {
  readonly machineId: string;
  readonly clusterId: string;
  /** The operation that ordered it, where the machine tells. */
  readonly operationId?: string;
  readonly name: string;
  readonly address: string;
  readonly createdAt: string;
  readonly state: 'present' | 'quarantined';
  readonly quarantinedAt?: string;
}

/** What a provider can still give that makes no machines and only has some. */
export interface MachineSupply {
  /** So many can be had now. */
  readonly free: number;
  /** So many serve a node or an endpoint. */
  readonly inUse: number;
  /** Those that serve nobody and cannot be used, each with the reason in a sentence or more. */
  readonly unusable: readonly { readonly id: string; readonly reason: string }[];
  /** How more are had, as a sentence. */
  readonly remedy: string;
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
   * The computer that its machines are part of, where only workers on that computer reach them. Absent where any worker does. All machines of a
   * cluster are on one such computer, and activities for them run on that computer's task queue.
   */
  readonly workerHost?: string;
  /** Creates the machine, or answers the one that has this id. A call killed half-way is completed by the next. Throws MachineExists. */
  create(request: MachineRequest): Promise<Machine>;
  /**
   * The machine with this id; throws MachineUnreachable when there is none, MachineGone where that is sure. With a fencing token,
   * the answered handle may only change the machine while no newer token has been used there.
   */
  get(machineId: string, options?: FencingOptions): Promise<Machine>;
  /**
   * Stops everything on it and removes it with its data. Nothing to do when it does not exist, or when `orderedBy` is given and another
   * operation has ordered it: an undo takes back only what its own operation has made. `isLost`: it does not answer, and another one is to be made under this
   * id. What cannot be removed is left.
   */
  destroy(machineId: string, options?: { readonly orderedBy?: string; readonly isLost?: true }): Promise<void>;
  /** Restarts it: services that were not stopped on purpose run again afterwards. */
  reboot(machineId: string): Promise<void>;
  /** Everything that carries our labels, also what was created half-way. */
  list(): Promise<MachineListing[]>;
  /** Stops a machine that no fact knows, keeps its data and marks it with the time. */
  quarantine(machineId: string): Promise<void>;
  /** Versions of a software that its machines can get, newest first. */
  softwareVersions(software: string): Promise<string[]>;
  /**
   * What it can give now to a node or an endpoint that needs these ports; looked at and not remembered, and changes nothing. Absent:
   * it makes as many as are wanted.
   */
  supply?(ports: readonly number[]): Promise<MachineSupply>;
}

/** Another operation has ordered a machine of this id, and the facts do not know it. It is left as it is. */
export class MachineExists extends Error {
  override readonly name = 'MachineExists';
  constructor(readonly machineId: string) {
    super(
      `There is a machine ${machineId} already, which another operation has made. The event store was probably restored from a backup, and the machine holds a database that it does not know. ` +
        'See: holdfast machines list',
    );
  }
}

/** Throws MachineExists unless the machine was ordered by the operation that asks; one of a version before 0.2 does not say by whom it was. */
export const requireOrderedBy = (machineId: string, orderedBy: string | undefined, operationId: string | undefined): void => {
  if (isOfAnother(orderedBy, operationId)) throw new MachineExists(machineId);
};

/** Whether a machine was ordered by another operation than this one. */
export const isOfAnother = (orderedBy: string | undefined, operationId: string | undefined): boolean =>
  orderedBy !== undefined && operationId !== undefined && orderedBy !== operationId;

/** The machine is part of another computer than this worker's: here it is neither found nor known to be gone. Workers on that computer can do it. */
export class WrongWorkerHost extends Error {
  override readonly name = 'WrongWorkerHost';
  constructor(provider: string, wanted: string, actual: string) {
    super(`The cluster's machines of provider ${provider} are on worker host ${wanted}, and this worker is on ${actual}. Start a worker there.`);
  }
}

/** @param workerHost where the cluster's machines are, as facts tell. Throws WrongWorkerHost. */
export const requireWorkerHost = (provider: Pick<Provider, 'name' | 'workerHost'>, workerHost: string | undefined): void => {
  if (workerHost === undefined || provider.workerHost === undefined || provider.workerHost === workerHost) return;
  throw new WrongWorkerHost(provider.name, workerHost, provider.workerHost);
};

/** A port that the machine needs is taken by somebody else. */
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
 * The servers that were brought, as facts tell. Every change is decided on the host's own stream, so that two workers never give one
 * host to two machines. Changes throw HostRefused when the rules forbid them, and may be repeated.
 */
export interface HostRegistry {
  /** All that are registered now, in the order of their ids. */
  list(): Promise<readonly RegisteredHost[]>;
  /** Undefined when it was never registered, or is removed. */
  find(hostId: string): Promise<RegisteredHost | undefined>;
  /** The private key, in the OpenSSH or PEM format; never to be written anywhere. */
  privateKey(host: RegisteredHost): Promise<string>;
  /** What this installation writes on hosts to tell its machines from those of another. */
  owner(): Promise<string>;
  /** Accepts the key that the host shows, or throws HostRefused `host-key-changed`; another than before only when a person has `agreed` to it. */
  pinKey(hostId: string, fingerprint: string, agreed?: string): Promise<void>;
  recordCheck(hostId: string, check: HostCheck): Promise<void>;
  assign(hostId: string, assignment: HostAssignment): Promise<void>;
  free(hostId: string, machineId: string): Promise<void>;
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
