// Lets @grpc/grpc-js reach an IP address over TLS. It sends every host as the server's name, and Node.js refuses an address there.
import { isIP } from 'node:net';
import { type ConnectionOptions, createSecureContext } from 'node:tls';
import { credentials } from '@grpc/grpc-js';

/** Internals of the library, which the clients of Temporal and KurrentDB give no other way to reach. */
interface SecureCredentials {
  _createSecureConnector: (this: SecureCredentials, ...parameters: unknown[]) => { readonly connectionOptions: ConnectionOptions };
}

let isCorrected = false;

/** Call it before a client connects. The certificate is still checked against the address. */
export const allowTlsToAddresses = (): void => {
  if (isCorrected) return;
  isCorrected = true;
  const prototype = Object.getPrototypeOf(credentials.createFromSecureContext(createSecureContext({ ca: [] }))) as SecureCredentials;
  const create = prototype._createSecureConnector;
  prototype._createSecureConnector = function (...parameters) {
    const connector = create.apply(this, parameters);
    if (isIP(connector.connectionOptions.servername ?? '') !== 0) delete connector.connectionOptions.servername;
    return connector;
  };
};
