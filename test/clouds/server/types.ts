import type { IncomingHttpHeaders } from 'node:http';
import type { CloudCredentials, CloudLabels, CloudRef } from '@holdfast/domain';
import type { CloudTime } from '../../../infra/src/providers/cloud/cloud-access.js';

export type CloudName = 'hetzner' | 'digitalocean' | 'aws';

export interface SourceRule {
  readonly ports: readonly number[];
  readonly sources: readonly string[];
}

export interface TestMachine {
  /** At AWS, a container gets another one when its power is turned on again. */
  readonly publicAddress: string;
  readonly privateAddress: string;
  readonly privateMac: string;
  /** Where a floating address arrives: DigitalOcean's anchor address, or the second private address at AWS. */
  readonly secondAddress?: string;
  /** The power is on. Booting goes on after that. */
  readonly started: Promise<void>;
  power(state: 'on' | 'off'): Promise<void>;
  /** Of a record: what `setFirewall` was given last. */
  readonly firewall?: Parameters<TestMachine['setFirewall']>[0];
  /** Drops what comes from outside to other ports, except from the sources that `tcpFrom` gives for a port. */
  setFirewall(open: { tcp: readonly number[]; udp: readonly number[]; tcpFrom?: readonly SourceRule[] }): Promise<void>;
  remove(): Promise<void>;
}

export interface MachineOrder {
  readonly name: string;
  readonly userData: string;
  /** The private address is taken from it, and its first address is the gateway. Such as `10.0.0.0/16`. */
  readonly privateRange?: string;
  /** Only machines of different private networks reach each other's public addresses. */
  readonly networkId?: number;
}

/** What stands behind a front, wired as that cloud wires it: containers, or mere records for tests of the API alone. */
export interface TestMachines {
  create(order: MachineOrder): TestMachine;
  newFloatingAddress(): string;
  route(floatingAddress: string, to: TestMachine | undefined): Promise<void>;
}

/** Tests change these at any time. Times are of the server's clock. */
export interface Faults {
  // By the server:
  isDown?: boolean;
  /** The next request that matches is carried out, but its connection is closed without an answer. */
  losesAnswer?: (call: Call) => boolean;
  // By the machines:
  privateInterfaceLateMs?: number;
  hasWrongHostKey?: boolean;
  // By the fronts:
  /** New servers are missing from lists for this long, and where the cloud does so, not found by id. */
  lagMs?: number;
  /** Other new resources cannot be used for this long: DigitalOcean does not find them, and AWS's policies do not see their tags. */
  useLagMs?: number;
  /** Entries move between the pages of a list while it is read. */
  shiftsPages?: boolean;
  /** So many of the next changes to existing resources find them locked. */
  locks?: number;
  /** So many of the next requests are throttled, whatever the rate. */
  throttles?: number;
  /** So many of the next servers are accepted, and then fail to be created. */
  failedCreates?: number;
  /** Sizes and zones that are offered, but cannot be had. */
  withoutCapacity?: readonly string[];
  serverQuota?: number;
  addressQuota?: number;
  refusesCredentials?: boolean;
  /** All credentials open another, empty account. */
  isAnotherAccount?: boolean;
  powerOffMs?: number;
  addressMoveMs?: number;
}

export interface FrontRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

export interface FrontAnswer {
  readonly status: number;
  readonly headers?: Record<string, string>;
  readonly body: string;
  /** The request exceeded the vendor's rate limit. */
  readonly isOverLimit?: boolean;
}

export interface Call {
  /** Such as `POST /v1/servers` or `RunInstances`. */
  readonly name: string;
  readonly effect: 'read' | 'create-server' | 'create-address' | 'move-address' | 'change';
}

export interface HeldResource extends Pick<CloudRef, 'kind' | 'id'> {
  readonly name: string;
  readonly labels: CloudLabels;
  readonly zone?: string;
  /** Of a server, or the holder of an address. */
  readonly machine?: TestMachine;
}

export interface FrontContext {
  readonly machines: TestMachines;
  readonly faults: Faults;
  readonly time: CloudTime;
  /** Reports a request or answer that breaks the vendor's document, or a failure of the front itself. It fails the suite. */
  readonly violation: (what: string) => void;
}

/** One vendor's API. */
export interface Front {
  /** `second` opens the same account as `first`. */
  readonly credentials: Record<'first' | 'second' | 'ofAnotherAccount' | 'wrong', CloudCredentials>;
  readonly example: { region: string; size: string; largerSize: string; regionOfSameNetwork?: string; regionOfOtherNetwork: string };
  describe(request: FrontRequest): Call;
  handle(request: FrontRequest): Promise<FrontAnswer>;
  /** All that was created in the account and still exists, whatever the faults. */
  held(): Promise<HeldResource[]>;
  /** As the account's owner would in the vendor's console. */
  deleteServer(id: string): Promise<void>;
  removeLabels(serverId: string): Promise<void>;
  stop(): Promise<void>;
}

export interface TestCloudOptions {
  readonly machines: 'records' | 'containers';
  /** How many times faster than real time the server's clock runs. Default: 1. */
  readonly speed?: number;
  /** An engine, such as `postgresql`, that containers already have in Debian's version, with HAProxy. */
  readonly preinstalled?: string;
  /** The most that each container may use of this computer's cores. Default: all. */
  readonly cpus?: number | undefined;
}

/** Reaches containers past the cloud's API and sshd, each by its public address. */
export interface ContainerControls {
  /** The address of this computer, as machines see and reach it. */
  readonly gateway: string;
  /** A second one. Clients that bind to it are not affected by `partitionFromControlPlane`. */
  readonly clientAddress: string;
  /** Runs a program as root, and returns its output. */
  inside(address: string, ...argv: readonly string[]): Promise<string>;
  /** A crash that the cloud does not notice. The machine stays down until `boot`, or until its power is turned on. */
  kill(address: string): Promise<void>;
  boot(address: string): Promise<void>;
  isRunning(address: string): Promise<boolean>;
  /** Silently drops all its packets, also after a reboot. */
  cutOff(address: string): Promise<void>;
  partition(address: string, other: string): Promise<void>;
  partitionFromControlPlane(address: string): Promise<void>;
  /** Ends its `cutOff` and its partitions. */
  reconnect(address: string): Promise<void>;
}

export interface TestCloud {
  /** Throws if the machines are records. */
  readonly containers: ContainerControls;
  readonly endpoint: string;
  readonly front: Front;
  readonly faults: Faults;
  readonly time: CloudTime;
  readonly calls: (Call & { at: number; status: number; isOverLimit: boolean })[];
  readonly violations: string[];
  /** Points a control plane at this server, with metadata look-ups off. */
  readonly env: Record<string, string>;
  clearFaults(): void;
  /** Throws if there were violations. */
  stop(): Promise<void>;
}
