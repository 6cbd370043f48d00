import type { IncomingHttpHeaders } from 'node:http';
import type { CloudCredentials, CloudLabels, CloudRef } from '@holdfast/domain';
import type { CloudTime } from '../../../infra/src/providers/cloud/cloud-access.js';

export type CloudName = 'hetzner' | 'digitalocean' | 'aws';

export interface TestMachine {
  readonly publicAddress: string;
  readonly privateAddress: string;
  readonly privateMac: string;
  /** Where a floating address arrives: DigitalOcean's anchor address, or the second private address at AWS. */
  readonly secondAddress?: string;
  /** The power is on. Booting goes on after that. */
  readonly started: Promise<void>;
  power(state: 'on' | 'off'): Promise<void>;
  /** Drops what comes from outside to other ports. */
  setFirewall(open: { tcp: readonly number[]; udp: readonly number[] }): Promise<void>;
  remove(): Promise<void>;
}

/** What stands behind a front, wired as that cloud wires it: containers, or mere records for tests of the API alone. */
export interface TestMachines {
  create(order: { name: string; userData: string }): TestMachine;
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

export interface TestCloud {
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
