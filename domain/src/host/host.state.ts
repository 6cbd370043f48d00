import { RELEASED_HOST, RELEASED_OWNER } from '../cluster/release.js';
import { GIB } from '../grammar/quantities.js';
import type { StateFold } from '../ports/event-store.js';
import type { HostPlace } from './host-place.js';

/** Events of one user-provided server, in stream `host-{id}`. The stream is also the lock for assigning the host. */
export type HostEvent =
  | HostRotationEvent
  /** The private key is stored in Secrets under `keyReference`. No fact contains the key or anything derived from it. */
  | { type: 'HostRegistered'; data: { hostId: string; address: string; port: number; user: string; keyReference: string } & HostSetup }
  /** Its zone and all its labels from now on. */
  | { type: 'HostLabelled'; data: HostPlace & { hostId: string } }
  /** What its name resolves to. Holdfast and its clusters use only this address. */
  | { type: 'HostAddressPinned'; data: { hostId: string; ipAddress: string } }
  /** The host key that its jump host must present from now on. */
  | { type: 'HostJumpKeyPinned'; data: { hostId: string; fingerprint: string } }
  /** An operation's plan names it, and no other plan may while that operation runs. */
  | { type: 'HostReserved'; data: HostReservation & { hostId: string } }
  /** The operation was not accepted. */
  | { type: 'HostReservationEnded'; data: { hostId: string; operationId: string } }
  /** The host key (`SHA256:…`) that the server must present from now on. `replaced`: the previous key, if a user accepted a change. */
  | { type: 'HostKeyPinned'; data: { hostId: string; fingerprint: string; replaced?: string } }
  /** The host is usable if `problems` is empty. */
  | { type: 'HostChecked'; data: { hostId: string; problems: readonly HostProblem[]; measured: HostMeasures } }
  /** It serves one machine from now on, until HostFreed. */
  | { type: 'HostAssigned'; data: HostAssignment & { hostId: string } }
  /** Nothing of the machine is left on it. */
  | { type: 'HostFreed'; data: { hostId: string; machineId: string } }
  | { type: 'HostRemoved'; data: { hostId: string; /** What stayed on it when it was given up. */ left?: Pick<HostAssignment, 'machineId' | 'clusterId'> } };

export type HostRotationEvent =
  /** `jumpKeyReference`: where the key for its jump host is stored from now on. */
  | { type: 'HostKeyRotationBegun'; data: { hostId: string; jumpKeyReference?: string } }
  /** The secret has another value, under the same reference. */
  | { type: 'HostLoginKeyReplaced'; data: { hostId: string; of: 'host' | 'jump' } }
  /** The server may also present this host key, until the next HostKeyPinned. */
  | { type: 'HostKeyAnnounced'; data: { hostId: string; fingerprint: string } };

/** What a user may say when registering a host, besides the login. */
export interface HostSetup extends HostPlace {
  /** The server through which SSH reaches it. */
  readonly jump?: { readonly address: string; readonly port: number; readonly user: string; readonly keyReference: string };
  /** Where the data is kept, if not under /var/lib. */
  readonly dataDirectory?: string;
}

export interface HostReservation {
  readonly operationId: string;
  /** By the event store's clock. */
  readonly reservedAt: string;
}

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

export interface RegisteredHost extends HostSetup {
  readonly status: 'registered';
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly user: string;
  readonly keyReference: string;
  /** The host key that it must show; absent until it was reached for the first time. */
  readonly fingerprint?: string;
  /** Also accepted, while a rotation replaces the host key. */
  readonly nextFingerprint?: string;
  readonly jumpFingerprint?: string;
  /** Of a host that is registered by name. Read it with `ipAddressOf`. */
  readonly ipAddress?: string;
  /** The deepest mount point on which a check has found `dataDirectory`. */
  readonly dataMount?: string;
  /** Those of the last check that has reached it. */
  readonly networks?: readonly string[];
  readonly reservation?: HostReservation;
  /** The cluster of the last machine that it was freed of. */
  readonly formerClusterId?: string | undefined;
  /** Only in a listing: that cluster has borrowed it, and no other may take it. */
  readonly keptFor?: string;
  /** Absent until the first check. */
  readonly check?: HostCheck;
  /** The machine it serves. */
  readonly assignment?: HostAssignment;
}

export type Host = { readonly status: 'absent' } | { readonly status: 'removed'; readonly id: string; readonly keyReference: string } | RegisteredHost;

/** The address that Holdfast and clusters use. It is a name only before the first check, or if an earlier release assigned the host. */
export const ipAddressOf = ({ ipAddress, address }: RegisteredHost): string => ipAddress ?? address;

export const ABSENT_HOST: Host = { status: 'absent' };

/** Folds one fact into the state. Unknown types (of a newer version) change nothing. */
export const evolveHost = (host: Host, event: HostEvent): Host => {
  if (event.type === 'HostRegistered') {
    const { hostId, ...rest } = event.data;
    return { status: 'registered', id: hostId, ...rest };
  }
  if (host.status !== 'registered') return host;
  switch (event.type) {
    case 'HostKeyPinned': {
      const { nextFingerprint: _, ...rest } = host;
      return { ...rest, fingerprint: event.data.fingerprint };
    }
    case 'HostKeyAnnounced':
      return { ...host, nextFingerprint: event.data.fingerprint };
    case 'HostKeyRotationBegun': {
      const { jumpKeyReference: keyReference } = event.data;
      return host.jump === undefined || keyReference === undefined ? host : { ...host, jump: { ...host.jump, keyReference } };
    }
    case 'HostJumpKeyPinned':
      return { ...host, jumpFingerprint: event.data.fingerprint };
    case 'HostAddressPinned':
      return { ...host, ipAddress: event.data.ipAddress };
    case 'HostLabelled': {
      const [{ zone: _, labels: __, ...rest }, { hostId: ___, ...place }] = [host, event.data];
      return { ...rest, ...place };
    }
    case 'HostChecked': {
      const { problems, measured } = event.data;
      const { dataMount = '', networks } = measured;
      return { ...host, check: { problems, measured }, ...(networks && { networks }), ...(dataMount.length > (host.dataMount ?? '').length && { dataMount }) };
    }
    case 'HostReserved':
      return { ...host, reservation: { operationId: event.data.operationId, reservedAt: event.data.reservedAt } };
    case 'HostReservationEnded':
      return withoutReservation(host);
    case 'HostAssigned': {
      const { hostId: _, ...assignment } = event.data;
      return { ...withoutReservation(host), assignment };
    }
    case 'HostFreed': {
      const { assignment, ...free } = host;
      return { ...free, formerClusterId: assignment?.clusterId };
    }
    case 'HostRemoved':
      return { status: 'removed', id: host.id, keyReference: host.keyReference };
    default:
      return host;
  }
};

export const withoutReservation = ({ reservation: _, ...host }: RegisteredHost): RegisteredHost => host;

export const foldHost = (events: Iterable<HostEvent>): Host => {
  let host: Host = ABSENT_HOST;
  for (const event of events) host = evolveHost(host, event);
  return host;
};

/** Raise `shape` when a stored event is folded differently. */
export const HOST_FOLD: StateFold<Host> = {
  name: 'host',
  shape: 4,
  initial: ABSENT_HOST,
  evolve: (host, fact) => evolveHost(host, fact as unknown as HostEvent),
};

/** The status shown to users. */
export type HostStatusWord = 'unchecked' | 'refused' | 'free' | 'in-use';

export const hostStatusWord = (host: RegisteredHost): HostStatusWord => {
  if (host.assignment !== undefined) return 'in-use';
  if (host.check === undefined) return 'unchecked';
  return host.check.problems.length > 0 ? 'refused' : 'free';
};

/** Measurements of a host. A value is absent if the check ended before reaching it. */
export interface HostMeasures {
  /** `ID` and `VERSION_ID` of os-release(5): `debian`, `12`. */
  readonly system?: string;
  readonly systemVersion?: string;
  /** Whether commands can be run as root without a password: as root itself, or by `sudo -n`. */
  readonly becomesRoot?: boolean;
  /** Free space on the data file system. */
  readonly diskFreeBytes?: number;
  /** The mount point of the data directory that the user named; absent if that directory does not exist. */
  readonly dataMount?: string;
  /** A mount point above that directory which /etc/fstab lists, and on which nothing is mounted. */
  readonly unmounted?: string;
  /** Its addresses, each with the length of its network's prefix. */
  readonly networks?: readonly string[];
  /** The host's clock minus the local clock, and the uncertainty: half the round-trip time. */
  readonly clockOffsetMs?: number;
  readonly clockUncertaintyMs?: number;
  readonly cpuCount?: number;
  readonly memoryBytes?: number;
  /** The machine whose marker it carries. */
  readonly marker?: { readonly machineId: string; readonly clusterId: string; readonly owner: string };
  /** Whether process 1 is systemd. */
  readonly hasSystemd?: boolean;
  /** A control plane on it has files of the account that nodes run as. */
  readonly sharesAccount?: true;
}

export type HostProblemCode =
  | 'host-unreachable'
  | 'host-login-refused'
  | 'host-key-changed'
  | 'host-system-unsupported'
  | 'host-without-systemd'
  | 'host-without-root'
  | 'host-disk-too-small'
  | 'host-disk-missing'
  | 'host-name-unresolved'
  | 'host-name-ambiguous'
  | 'host-name-moved'
  | 'host-no-direct-route'
  | 'host-clock-off'
  | 'host-taken';

/** Why it cannot be used: a stable code, and a sentence that says what would be allowed. */
export interface HostProblem {
  readonly code: HostProblemCode;
  readonly detail: string;
}

/** Systems that packages and services are made for, by their id in os-release(5). */
export const HOST_SYSTEMS: readonly string[] = ['debian', 'ubuntu'];

/** Beyond this, times in logs, certificates and tokens are wrong. */
export const HOST_CLOCK_OFFSET_MS_MAX = 30_000;

/** Where a host carries the labels of its machine. */
export const MARKER_PATH = '/var/lib/holdfast/machine.json';

export const SHARED_ACCOUNT = {
  /** In a control plane's home. Even one that root runs gives its event store to the account. */
  folders: ['keys', 'event-store'],
  risk: 'Holdfast itself uses the account of nodes on this host, so a terminal or a compromised server there can take over every cluster.',
  remedy: 'Give Holdfast its own account: see docs/how-to/add-servers.md.',
} as const;

/** The smallest plan's disk is 10 GiB; a system and an engine's packages take about half of what is left below it. */
export const HOST_DISK_FREE_BYTES_MIN = 5 * GIB;

export interface ExpectedMachine {
  readonly machineId: string;
  readonly owner: string;
}

/** Returns all problems that make a reachable host unusable. `expected` is the machine of this installation that the host's marker may name. */
export const judgeHost = (measured: HostMeasures, expected?: ExpectedMachine, disk: HostDisk = {}): readonly HostProblem[] => [
  ...judgeSystem(measured),
  ...judgeRoot(measured),
  ...(judgeMount(measured, disk) ?? judgeDisk(measured, disk)),
  ...judgeClock(measured),
  ...(measured.marker?.owner === RELEASED_OWNER ? [RELEASED_HOST] : judgeMarker(measured, expected)),
];

const judgeSystem = ({ system, systemVersion, hasSystemd }: HostMeasures): HostProblem[] => {
  if (system === undefined || !HOST_SYSTEMS.includes(system)) {
    const found = system === undefined ? 'Its /etc/os-release names no operating system' : `It runs ${[system, systemVersion].filter((word) => word !== undefined).join(' ')}`;
    return [{ code: 'host-system-unsupported', detail: `${found}; Debian or Ubuntu is needed.` }];
  }
  if (hasSystemd === false) return [{ code: 'host-without-systemd', detail: 'Its init system is not systemd, which is needed to keep the servers running.' }];
  return [];
};

const judgeRoot = ({ becomesRoot }: HostMeasures): HostProblem[] =>
  becomesRoot === true ? [] : [{ code: 'host-without-root', detail: 'Its user is not root, and sudo asks for a password or is missing. Allow it: USER ALL=(ALL) NOPASSWD: ALL.' }];

type HostDisk = Pick<RegisteredHost, 'dataDirectory' | 'dataMount'>;

const judgeMount = ({ dataMount, unmounted }: HostMeasures, { dataDirectory, dataMount: before = '' }: HostDisk): HostProblem[] | undefined => {
  if (dataDirectory === undefined) return undefined;
  const missing = unmounted ?? (dataMount !== undefined && dataMount.length < before.length ? before : undefined);
  if (missing !== undefined) return [{ code: 'host-disk-missing', detail: `No disk is mounted on ${missing}, where its data directory is. Mount it.` }];
  if (dataMount !== undefined) return undefined;
  return [{ code: 'host-disk-missing', detail: `Its data directory ${dataDirectory} does not exist. Mount its disk, or create it.` }];
};

const judgeDisk = ({ diskFreeBytes }: HostMeasures, { dataDirectory: place = '/var/lib' }: HostDisk): HostProblem[] =>
  diskFreeBytes !== undefined && diskFreeBytes >= HOST_DISK_FREE_BYTES_MIN
    ? []
    : [{ code: 'host-disk-too-small',
      detail: `${gib(diskFreeBytes ?? 0)} GiB are free under ${place}; at least ${gib(HOST_DISK_FREE_BYTES_MIN)} GiB are needed.` }];

const judgeClock = ({ clockOffsetMs, clockUncertaintyMs = 0 }: HostMeasures): HostProblem[] => {
  if (clockOffsetMs === undefined) {
    const detail = 'Its clock cannot be read, because `date +%s%N` does not print nanoseconds. Backups and timeouts need that. Install GNU coreutils on it.';
    return [{ code: 'host-clock-off', detail }];
  }
  // Allow for the uncertainty of the measurement.
  if (Math.abs(clockOffsetMs) - clockUncertaintyMs <= HOST_CLOCK_OFFSET_MS_MAX) return [];
  const measured = `${seconds(Math.abs(clockOffsetMs))} s ${clockOffsetMs > 0 ? 'ahead' : 'behind'} (measured within ${seconds(clockUncertaintyMs)} s)`;
  return [{ code: 'host-clock-off', detail: `Its clock is ${measured}; at most ${HOST_CLOCK_OFFSET_MS_MAX / 1000} s are allowed. Run a time service on it, such as systemd-timesyncd.` }];
};

const judgeMarker = ({ marker }: HostMeasures, expected: ExpectedMachine | undefined): HostProblem[] =>
  marker === undefined || (marker.machineId === expected?.machineId && marker.owner === expected.owner)
    ? []
    : [{ code: 'host-taken', detail: `It carries the marker of machine ${marker.machineId} of cluster ${marker.clusterId}. A host serves one machine; remove that node first; if its control plane is permanently lost, remove ${MARKER_PATH} on the host.` }];

const gib = (bytes: number): string => (bytes / GIB).toFixed(1);
const seconds = (ms: number): string => (ms / 1000).toFixed(1);
