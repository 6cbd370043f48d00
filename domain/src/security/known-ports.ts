// What may listen on Holdfast's machines. scripts/generate-ports.mjs writes these tables into the manual.

/** A listening socket. */
export interface Listener {
  readonly protocol: 'tcp' | 'udp';
  readonly address: string;
  readonly port: number;
  /** Whether one of Holdfast's programs holds it. */
  readonly isOwn: boolean;
}

export interface KnownPort {
  /** `free` stands for ports that the system chooses, of 127.0.0.1 or of loopback's broadcast address, to which nobody can connect. */
  readonly ports: readonly number[] | 'free';
  /** By default TCP. */
  readonly protocol?: 'udp';
  readonly purpose: string;
  /** Who may connect. */
  readonly from: string;
  /** The program applies the allowlist, so the packet filter does not. */
  readonly filtersItself?: true;
  /** How they authenticate. */
  readonly login: string;
}

/** The `login` of a port that only its packet filter guards. */
export const NO_LOGIN = 'none';

export const isLoopback = (address: string): boolean => /^(?:::ffff:)?127\./.test(address) || address === '::1';

export const findKnownPort = (known: readonly KnownPort[], { protocol, address, port }: Listener): KnownPort | undefined => {
  const candidates = known.filter((each) => (each.protocol ?? 'tcp') === protocol);
  const isFree = /^(?:::ffff:)?127\.(?:0\.0\.1|255\.255\.255)$/.test(address);
  return candidates.find(({ ports }) => ports !== 'free' && ports.includes(port)) ?? candidates.find(({ ports }) => ports === 'free' && isFree);
};

export const describeListener = ({ protocol, address, port }: Listener): string =>
  `${address.includes(':') ? `[${address}]` : address}:${port}${protocol === 'udp' ? ' (UDP)' : ''}`;

/** On every host, container and cloud machine, whatever the engine. */
export const PORTS_OF_MACHINES: readonly KnownPort[] = [
  { ports: [22], purpose: 'SSH, unless you chose another port', from: 'any address', login: "Holdfast's key; Holdfast pins the host key" },
  { ports: [4747], protocol: 'udp', purpose: 'leases', from: 'any address; floods are limited', login: 'each packet is signed' },
];

/** On each of three servers. */
export const PORTS_OF_MEMBERS: readonly KnownPort[] = [
  { ports: [7443], purpose: 'API and dashboard', from: 'any address', login: 'TLS, and a token or session' },
  { ports: [7444], purpose: "Temporal's web UI, read-only, with the histories of 30 days", from: 'any address', login: 'TLS and a password' },
  {
    ports: [7412, 7413, 7414, 7415, 7416],
    purpose: "gateway, store, Patroni, etcd's clients, etcd's peers",
    from: 'members',
    login: 'mutual TLS; the store also asks for its password',
  },
  { ports: [741, 742, 743, 744, 745, 746, 747, 748, 7417], purpose: 'Temporal and its UI', from: 'loopback', login: 'mutual TLS' },
  { ports: [740], purpose: 'the API', from: 'loopback', login: 'a token or session' },
];
