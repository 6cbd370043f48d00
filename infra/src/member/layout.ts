// Where things are on a member of a highly available control plane. No name matches those that a node removes when it leaves the same server.
import { MEMBER_PROGRAMS, MEMBER_PROGRAMS_PARENT } from '../toolchain/member-pins.js';

export { MEMBER_PROGRAMS };

const [SETTINGS, STATE] = ['/etc/holdfastcp', '/var/lib/holdfastcp'];

export const MEMBER = {
  account: 'holdfastcp',
  programs: MEMBER_PROGRAMS_PARENT,
  /** Runs the command line as the account, with the member's environment. */
  command: `${MEMBER_PROGRAMS_PARENT}/holdfast`,
  /** Holds MEMBER_RESERVE_BYTES, for a node on the same server. */
  reserve: `${MEMBER_PROGRAMS_PARENT}/reserved-memory`,
  settings: SETTINGS,
  configuration: `${SETTINGS}/member.json`,
  /** Every certificate of this authority is a member's credential. */
  authority: `${SETTINGS}/ca.crt`,
  /** For the member's address, 127.0.0.1 and localhost. */
  certificate: `${SETTINGS}/member.crt`,
  key: `${SETTINGS}/member.key`,
  /** Optional: the chain and key that clients of the API see. */
  apiCertificate: `${SETTINGS}/api.pem`,
  /** A running `control-plane` command touches it every few seconds, and empties it at its end; see on-server.sh. */
  commandLock: '/run/holdfastcp-command.lock',
  state: STATE,
  home: `${STATE}/home`,
  tools: `${STATE}/tools`,
  store: `${STATE}/store`,
  etcd: `${STATE}/etcd`,
} as const;

/** Any member can become the active one, so each reserves this much memory. */
export const MEMBER_RESERVE_BYTES = 1536 * 1024 * 1024;

/** A command that is silent for so long loses its lock. */
export const COMMAND_LOCK_SECONDS = 90;

export const MEMBER_PORTS = {
  gateway: 7443,
  temporalUi: 7444,
  /** From the gateways to the active member. */
  relay: 7412,
  store: 7413,
  patroni: 7414,
  etcd: 7415,
  etcdPeer: 7416,
  /** On loopback. Privileged, so that no other account can listen there and be sent the clients' tokens. */
  api: 740,
  /** On loopback, with the seven ports after it. Privileged, so that no other account can take them while this member stands by. */
  temporal: 741,
} as const;

export const MEMBER_UNITS = {
  etcd: 'holdfastcp-etcd.service',
  store: 'holdfastcp-store.service',
  gateway: 'holdfastcp-gateway.service',
  services: 'holdfastcp-services.service',
} as const;

/** The program that sets a member up, within a checkout or package. */
export const MEMBER_MAIN = 'services/cli/dist/member/main.js';

export const hostAndPort = (host: string, port: number): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;
