// grpc-js and https-proxy-agent send every host as the TLS server name, and have no option against it. Node.js refuses an IP address there.
import { isIP } from 'node:net';
import tls, { type ConnectionOptions, type TLSSocket } from 'node:tls';

let isCorrected = false;

/** On a socket that is connected already, `host` is only what the certificate must name. */
const withoutAddress = (first: unknown): unknown => {
  const { socket, servername = '' } = Object(first) as ConnectionOptions;
  return socket !== undefined && isIP(servername) !== 0 ? { ...(first as ConnectionOptions), host: servername, servername: undefined } : first;
};

/** Call it before a client that uses one of those libraries connects. */
export const allowTlsToAddresses = (): void => {
  if (isCorrected) return;
  isCorrected = true;
  const connect = tls.connect as (...parameters: unknown[]) => TLSSocket;
  tls.connect = (first: unknown, ...rest: unknown[]): TLSSocket => connect(withoutAddress(first), ...rest);
};
