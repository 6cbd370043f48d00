// Where members reach each other.
import type { Address } from '../../kit/members.js';

/** The group communication port from MySQL's manual; the catalogue reserves it. */
export const GROUP_PORT = 33_061;

/**
 * Local machines have loopback addresses, but the plugin accepts only addresses assigned to an interface, which leaves 127.0.0.1.
 * Each local member therefore gets its own port, below the ephemeral range
 * (https://www.kernel.org/doc/html/latest/networking/ip-sysctl.html, ip_local_port_range).
 */
const LOOPBACK = { host: '127.0.0.1', firstPort: 10_000, ports: 20_000 } as const;

/** A member's address for group communication. One that logs in to the others has its admin port there, which clients cannot fill. */
export const groupAddress = ({ host }: Pick<Address, 'host'>): Address => {
  if (!host.startsWith('127.')) return { host, port: GROUP_PORT };
  const number = host.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0);
  return { host: LOOPBACK.host, port: LOOPBACK.firstPort + (number % LOOPBACK.ports) };
};
