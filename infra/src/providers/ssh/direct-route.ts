import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, isIPv6 } from 'node:net';
import { PassThrough } from 'node:stream';
import type { HostProblem } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { LEASE_PORT } from '../debian/debian-leases.js';
import { LeaseProbe } from '../debian/lease-probe.js';
import type { SshTransport } from './ssh-transport.js';

const CONNECT_MS = 3_000;
const UDP_TRIES = 3;
const ANSWER_UDP = readScript(import.meta.url, 'scripts/answer-udp.pl');

const problem = (what: string): HostProblem => ({
  code: 'host-no-direct-route',
  detail:
    `SSH works through the jump host, but ${what}. Only SSH uses the jump host: Holdfast connects directly to the database's ports and to UDP port ${LEASE_PORT}. ` +
    `Allow that from the hosts that run the API and the workers, or run them in the hosts' network.`,
});

/** Nothing listens on a free host, so a refused connection shows that packets get there and back. */
export const blockedTcpPort = async (address: string, ports: readonly number[]): Promise<HostProblem | undefined> => {
  const answers = await Promise.all(ports.map((port) => answersTcp(address, port)));
  const blocked = ports.filter((_, at) => !answers[at]);
  return blocked.length === 0 ? undefined : problem(`TCP port ${blocked.join(', ')} of ${address} cannot be reached from here`);
};

const answersTcp = (host: string, port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_MS });
    const done = (isReached: boolean): void => {
      socket.destroy();
      resolve(isReached);
    };
    socket.once('connect', () => done(true)).once('timeout', () => done(false));
    socket.once('error', ({ code }: NodeJS.ErrnoException) => done(code === 'ECONNREFUSED'));
  });

/** Listens on the lease port of a free host for a moment, and sends to it from here. Throws TransportFailed. */
export const blockedLeasePort = async (transport: SshTransport, address: string, timeoutMs: number): Promise<HostProblem | undefined> => {
  const stdin = new PassThrough();
  let errors = '';
  let onReady: (state: 'ready') => void = () => undefined;
  const ready = new Promise<'ready'>((resolve) => (onReady = resolve));
  const listening = transport.execAsUser({
    argv: ['perl', '-e', ANSWER_UDP, address, String(LEASE_PORT)],
    stdin,
    onOutput: (stream, piece) => (stream === 'stdout' ? onReady('ready') : void (errors += Buffer.from(piece).toString())),
    signal: AbortSignal.timeout(timeoutMs + CONNECT_MS),
  });
  const probe = new LeaseProbe(address);
  try {
    if ((await Promise.race([ready, listening])) !== 'ready')
      return problem(`the host cannot listen on UDP port ${LEASE_PORT} of ${address} (${errors.trim().slice(-200)})`);
    for (let tries = 0; tries < UDP_TRIES; tries += 1) if ((await probe.look()) !== undefined) return undefined;
    return problem(`UDP port ${LEASE_PORT} of ${address} cannot be reached from here`);
  } catch (error) {
    if ((error as Error).name !== 'TimeoutError') throw error;
    return { code: 'host-unreachable', detail: `${address} did not answer within ${timeoutMs} ms.` };
  } finally {
    probe.close();
    stdin.end();
  }
};

/** The address from which this computer reaches another directly; undefined without a route. Sends nothing. */
export const ownAddressTowards = async (address: string): Promise<string | undefined> => {
  const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4');
  try {
    socket.connect(LEASE_PORT, address);
    return await once(socket, 'connect').then(
      () => socket.address().address,
      () => undefined,
    );
  } finally {
    socket.close();
  }
};
