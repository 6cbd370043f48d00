// Where members reach each other.
import type { Address } from '../../kit/members.js';
import { adminPortOf } from '../layout.js';

/** The group communication port from MySQL's manual; the catalogue reserves it. */
export const GROUP_PORT = 33_061;

/**
 * Local machines have loopback addresses, but the plugin accepts only addresses assigned to an interface, which leaves 127.0.0.1.
 * Each local member therefore gets its own port, below the ephemeral range
 * (https://www.kernel.org/doc/html/latest/networking/ip-sysctl.html, ip_local_port_range).
 */
const LOOPBACK = { host: '127.0.0.1', firstPort: 10_000, ports: 20_000 } as const;

/** Undefined unless the machine is a local one. A member that logs in to the others has its admin port there. */
export const localGroupAddress = (host: string): Address | undefined => {
  if (!host.startsWith('127.')) return undefined;
  const number = host.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0);
  return { host: LOOPBACK.host, port: LOOPBACK.firstPort + (number % LOOPBACK.ports) };
};

/**
 * A member's address for group communication. Logins use the admin port, which clients cannot fill.
 * @param logsIn see `Membership`
 */
export const groupAddress = ({ host, port }: Address, logsIn: boolean = false): Address =>
  localGroupAddress(host) ?? { host, port: logsIn ? adminPortOf(port) : GROUP_PORT };
