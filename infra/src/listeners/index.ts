// Finds what listens on a machine, from the kernel's tables: https://www.kernel.org/doc/Documentation/networking/proc_net_tcp.txt
import { SocketAddress } from 'node:net';
import type { Listener, MachineExposure } from '@holdfast/domain';
import { readScript } from '../scripts/index.js';

const SCRIPT = readScript(import.meta.url, 'listeners.sh');
/** The output comes from a node, which is not trusted. */
const LISTENERS_MAX = 500;

/** @param pids the processes whose sockets count as held; by default those that run in the command's directory */
export const listenersCommand = (pids: readonly number[] = []): [string, ...string[]] => ['sh', '-c', SCRIPT, 'sh', ...pids.map(String)];

/**
 * Reads that command's output.
 *
 * @param scope `machine`: all sockets, of which those of the command's account are Holdfast's. `held`: on a shared computer, only the held ones.
 */
export const parseListeners = (output: string, scope: 'machine' | 'held'): Pick<MachineExposure, 'listeners' | 'isDiskEncrypted'> => {
  const valuesOf = (key: string): string[] => [...output.matchAll(new RegExp(`^${key} (\\w+)$`, 'gm'))].map(([, value]) => String(value));
  const [[account], [ephemeralMin], devices] = [valuesOf('account'), valuesOf('ephemeral'), valuesOf('device')];
  const listeners = new Map<string, Listener>();
  for (const [, protocol, host = '', hexPort = '', owner, held] of output.matchAll(/^socket (tcp|udp) ([\dA-F]{8}|[\dA-F]{32}):([\dA-F]{4}) (\d+) ([01])$/gm)) {
    const port = Number.parseInt(hexPort, 16);
    // A client's UDP socket looks like a server's.
    if ((protocol === 'udp' && port >= Number(ephemeralMin)) || (scope === 'held' && held === '0')) continue;
    const isOwn = held === '1' || owner === account;
    listeners.set(`${protocol}${host}${port}`, { protocol: protocol as Listener['protocol'], address: addressOf(host), port, isOwn });
  }
  return { listeners: [...listeners.values()].slice(0, LISTENERS_MAX), ...(devices.length > 0 && { isDiskEncrypted: devices.includes('crypt') }) };
};

/** The tables have words of 32 bits in the processor's order, which is little-endian wherever Holdfast runs. */
const addressOf = (hex: string): string => {
  const bytes = Buffer.from(hex, 'hex').swap32();
  if (bytes.length === 4) return bytes.join('.');
  return new SocketAddress({ family: 'ipv6', address: bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:') }).address;
};
