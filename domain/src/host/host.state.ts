import type { HostMeasures, HostProblem } from './host-check.rules.js';

/** Events of one user-provided server, in stream `host-{id}`. The stream is also the lock for assigning the host. */
export type HostEvent =
  /** The private key is stored in Secrets under `keyReference`. No fact contains the key or anything derived from it. */
  | { type: 'HostRegistered'; data: { hostId: string; address: string; port: number; user: string; keyReference: string } }
  /** The host key (`SHA256:…`) that the server must present from now on. `replaced`: the previous key, if a user accepted a change. */
  | { type: 'HostKeyPinned'; data: { hostId: string; fingerprint: string; replaced?: string } }
  /** The host is usable if `problems` is empty. */
  | { type: 'HostChecked'; data: { hostId: string; problems: readonly HostProblem[]; measured: HostMeasures } }
  /** It serves one machine from now on, until HostFreed. */
  | { type: 'HostAssigned'; data: HostAssignment & { hostId: string } }
  /** Nothing of the machine is left on it. */
  | { type: 'HostFreed'; data: { hostId: string; machineId: string } }
  | { type: 'HostRemoved'; data: { hostId: string; /** What stayed on it when it was given up. */ left?: Pick<HostAssignment, 'machineId' | 'clusterId'> } };

/** The machine that a host serves, with the labels that its marker carries. */
export interface HostAssignment {
  readonly machineId: string;
  readonly clusterId: string;
  readonly name: string;
  readonly ports: readonly number[];
  /** RFC 3339, UTC. */
  readonly assignedAt: string;
}

export const HOST_STREAM_PREFIX = 'host-';
export const hostStream = (hostId: string): string => `${HOST_STREAM_PREFIX}${hostId}`;

/**
 * The id of the server at this address and port, so that the same server is the same stream. A colon, of an IPv6 address, becomes an
 * underscore, which no address has.
 */
export const hostIdOf = (address: string, port: number): string => `${address.toLowerCase().replaceAll(':', '_')}-${port}`;

/** Prefix of the host's secrets. Ends in a slash because secrets are destroyed by prefix, and one id may be a prefix of another. */
export const hostSecretsPrefix = (hostId: string): string => `host/${hostId}/`;

/** The result of the latest check of a host. */
export interface HostCheck {
  readonly problems: readonly HostProblem[];
  readonly measured: HostMeasures;
}

export interface RegisteredHost {
  readonly status: 'registered';
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly user: string;
  readonly keyReference: string;
  /** The host key that it must show; absent until it was reached for the first time. */
  readonly fingerprint?: string;
  /** Absent until the first check. */
  readonly check?: HostCheck;
  /** The machine it serves. */
  readonly assignment?: HostAssignment;
}

export type Host = { readonly status: 'absent' } | { readonly status: 'removed'; readonly id: string; readonly keyReference: string } | RegisteredHost;

export const ABSENT_HOST: Host = { status: 'absent' };

/** Folds one fact into the state. Unknown types (of a newer version) change nothing. */
export const evolveHost = (host: Host, event: HostEvent): Host => {
  if (event.type === 'HostRegistered') {
    const { hostId, ...rest } = event.data;
    return { status: 'registered', id: hostId, ...rest };
  }
  if (host.status !== 'registered') return host;
  switch (event.type) {
    case 'HostKeyPinned':
      return { ...host, fingerprint: event.data.fingerprint };
    case 'HostChecked':
      return { ...host, check: { problems: event.data.problems, measured: event.data.measured } };
    case 'HostAssigned': {
      const { hostId: _, ...assignment } = event.data;
      return { ...host, assignment };
    }
    case 'HostFreed': {
      const { assignment: _, ...free } = host;
      return free;
    }
    case 'HostRemoved':
      return { status: 'removed', id: host.id, keyReference: host.keyReference };
    default:
      return host;
  }
};

export const foldHost = (events: Iterable<HostEvent>): Host => {
  let host: Host = ABSENT_HOST;
  for (const event of events) host = evolveHost(host, event);
  return host;
};

/** The status shown to users. */
export type HostStatusWord = 'unchecked' | 'refused' | 'free' | 'in-use';

export const hostStatusWord = (host: RegisteredHost): HostStatusWord => {
  if (host.assignment !== undefined) return 'in-use';
  if (host.check === undefined) return 'unchecked';
  return host.check.problems.length > 0 ? 'refused' : 'free';
};
