import { accept, refuse, type Decision } from '../kernel/decision.js';
import { changedPlace, hostPlaceFaults } from './host-place.js';
import { hostIdOf, type Host, type HostAssignment, type HostCheck, type HostEvent, type HostSetup, type RegisteredHost } from './host.state.js';

/** What is needed to reach a server. */
export interface HostAddress extends HostSetup {
  readonly address: string;
  readonly port: number;
  readonly user: string;
  /** Reference of the private key. Unique per registration, so that a refused registration cannot overwrite an existing key. */
  readonly keyReference: string;
}

/** A name of RFC 1123 or an IP address; the adapter's library resolves it. */
export const HOST_ADDRESS = /^(?!-)[A-Za-z0-9.:-]{1,253}$/;
/** User names as in useradd(8). */
const USER = /^[a-z_][a-z0-9_-]{0,31}$/;
const PORT_MAX = 65_535;

export type HostRefusalCode = 'host-known' | 'unknown-host' | 'host-in-use' | 'host-key-changed' | 'host-key-unproven' | 'host-refused' | 'invalid-host';

/** No character that a systemd unit or a shell would read, and no part that begins with a dot. */
const DATA_PATH = /^(\/[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}){1,16}$/;
/** Holdfast's own folder, and folders that the system empties or makes up. */
const NOT_FOR_DATA = /^\/(var\/lib\/holdfast|dev|proc|sys|run|tmp|var\/tmp)(\/|$)/;

const loginFault = ({ address, port, user }: Pick<HostAddress, 'address' | 'port' | 'user'>, whose: string): string | undefined => {
  if (!HOST_ADDRESS.test(address)) return `${whose} address is neither a host name nor an IP address.`;
  if (!Number.isInteger(port) || port < 1 || port > PORT_MAX) return `${whose} port is not between 1 and ${PORT_MAX}.`;
  return USER.test(user) ? undefined : `${whose} user is not a valid Linux user name.`;
};

const directoryFault = (path: string | undefined): string | undefined => {
  if (path === undefined) return undefined;
  if (!DATA_PATH.test(path)) return 'The data directory must be an absolute path of letters, digits and ._-, such as /mnt/data. Use a disk’s mount point.';
  return NOT_FOR_DATA.test(path) ? `Data cannot be kept in ${path}. Name a directory on a disk, such as /mnt/data.` : undefined;
};

export const decideRegisterHost = (host: Host, given: HostAddress): Decision<HostEvent, HostRefusalCode> => {
  const { address, port, user, keyReference, jump } = given;
  const dataDirectory = given.dataDirectory?.replace(/(?<=.)\/$/, '');
  const fault = loginFault(given, 'The') ?? (jump && loginFault(jump, "The jump host's")) ?? directoryFault(dataDirectory) ?? hostPlaceFaults(given)[0]?.detail;
  if (fault !== undefined) return refuse('invalid', 'invalid-host', fault);
  const setup = { ...changedPlace(given, {}), ...(jump && { jump }), ...(dataDirectory !== undefined && { dataDirectory }) };
  const hostId = hostIdOf(address, port);
  if (host.status === 'registered') return refuse('conflict', 'host-known', `Host ${host.id} is already registered. Remove it first to change its user or key.`, { hostId });
  return accept<HostEvent>({ type: 'HostRegistered', data: { hostId, address: address.toLowerCase(), port, user, keyReference, ...setup } });
};

/**
 * Pins the first host key that the server presents. A different key is refused unless a user has accepted exactly that key.
 * @param agreed the fingerprint that a person has read on the server itself
 */
export const decidePinHostKey = (host: Host, fingerprint: string, agreed?: string): Decision<HostEvent, HostRefusalCode> => {
  if (host.status !== 'registered') return unknownHost();
  if (agreed !== undefined && agreed !== fingerprint) {
    return refuse('conflict', 'host-key-unproven', `Host ${host.id} shows the key ${fingerprint}, not ${agreed}.`, { shown: fingerprint });
  }
  if (host.fingerprint === fingerprint || (host.nextFingerprint === fingerprint && agreed === undefined)) return accept();
  if (host.fingerprint === undefined) return accept<HostEvent>({ type: 'HostKeyPinned', data: { hostId: host.id, fingerprint } });
  if (agreed === undefined) return refuse('conflict', 'host-key-changed', hostKeyChanged(host.id, host.fingerprint, fingerprint), { pinned: host.fingerprint, shown: fingerprint });
  return accept<HostEvent>({ type: 'HostKeyPinned', data: { hostId: host.id, fingerprint, replaced: host.fingerprint } });
};

export const hostKeyChanged = (hostId: string, pinned: string, shown: string): string =>
  `Host ${hostId} shows the key ${shown}, but ${pinned} was pinned: it was reinstalled, or the connection is being intercepted. Nothing was sent to it. ` +
  `Read its key on the server itself (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub), and if it matches: holdfast hosts check ${hostId} --accept-key ${shown}.`;

/**
 * Records a host check; `owner` is this installation. A host that was assigned during the check carries the marker of its new machine.
 * That is not recorded as a problem, because the problem would remain after the host is freed.
 */
export const decideRecordCheck = (host: Host, { problems, measured }: HostCheck, owner: string): Decision<HostEvent, HostRefusalCode> => {
  if (host.status !== 'registered') return unknownHost();
  const { assignment } = host;
  const servesIt = assignment !== undefined && measured.marker?.machineId === assignment.machineId && measured.marker.owner === owner;
  const own = servesIt ? problems.filter(({ code }) => code !== 'host-taken') : problems;
  return accept<HostEvent>({ type: 'HostChecked', data: { hostId: host.id, problems: own, measured } });
};

/** One machine for one host. The same assignment again changes nothing. */
export const decideAssignHost = (host: Host, assignment: HostAssignment): Decision<HostEvent, HostRefusalCode> => {
  if (host.status !== 'registered') return unknownHost();
  if (host.assignment?.machineId === assignment.machineId) return accept();
  if (host.assignment !== undefined) return refuse('conflict', 'host-in-use', servesAlready(host, host.assignment));
  if (host.check === undefined || host.check.problems.length > 0) {
    return refuse('conflict', 'host-refused', `Host ${host.id} cannot be used: ${host.check?.problems.map(({ detail }) => detail).join(' ') ?? 'it has not been checked yet.'}`);
  }
  return accept<HostEvent>({ type: 'HostAssigned', data: { hostId: host.id, ...assignment } });
};

/** Does nothing if the host is not assigned to this machine. */
export const decideFreeHost = (host: Host, machineId: string): Decision<HostEvent, HostRefusalCode> => {
  if (host.status !== 'registered' || host.assignment?.machineId !== machineId) return accept();
  return accept<HostEvent>({ type: 'HostFreed', data: { hostId: host.id, machineId } });
};

/**
 * @param isLost a user declares the server permanently lost, and abandons its data
 * @param isWanted whether the host's machine still belongs to its cluster
 */
export const decideRemoveHost = (host: Host, { isLost, isWanted }: { readonly isLost: boolean; readonly isWanted: boolean }): Decision<HostEvent, HostRefusalCode> => {
  if (host.status !== 'registered') return unknownHost();
  if (host.assignment === undefined) return accept<HostEvent>({ type: 'HostRemoved', data: { hostId: host.id } });
  const { machineId, clusterId } = host.assignment;
  if (isWanted) return refuse('conflict', 'host-in-use', `${servesAlready(host, host.assignment)} Remove the node first.`, { clusterId });
  if (isLost) return accept<HostEvent>({ type: 'HostRemoved', data: { hostId: host.id, left: { machineId, clusterId } } });
  const detail = `${servesAlready(host, host.assignment)} The cluster no longer uses it: it is cleaned up once the host is reachable. If the host is permanently lost, remove it as lost (--lost); its data stays on it.`;
  return refuse('conflict', 'host-in-use', detail, { clusterId });
};

const servesAlready = (host: RegisteredHost, { machineId, clusterId }: HostAssignment): string => `Host ${host.id} serves machine ${machineId} of cluster ${clusterId}.`;
export const unknownHost = (): { accepted: false; refusal: { kind: 'not-found'; code: 'unknown-host'; detail: string } } => ({
  accepted: false,
  refusal: { kind: 'not-found', code: 'unknown-host', detail: 'There is no such host.' },
});
