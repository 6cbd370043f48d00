import { X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { cleanPem, readTextFile } from '@holdfast/domain/grammar';
import { Client, Connection, isGrpcServiceError, type ConnectionOptions } from '@temporalio/client';
import type { DataConverter } from '@temporalio/common';
import { loadClientConnectConfig, type ClientConnectConfig } from '@temporalio/envconfig';
import { ConfigurationError } from '../configuration/index.js';
import { allowTlsToAddresses } from '../networks/tls-addresses.js';

/** Where Temporal is, how to log in, and how payloads are read: see `createDataConverter`. */
export interface TemporalPlace {
  /** host:port */
  readonly address: string;
  readonly namespace: string;
  /** Temporal's standard variables for TLS, the API key and gRPC headers. */
  readonly variables?: Readonly<Record<string, string>>;
  readonly dataConverter: DataConverter;
}

/** A client that also carries what is needed for another connection to the same server, such as the worker's. Holds secrets: never to be logged. */
export type TemporalClient = Client & { readonly access: () => ClientConnectConfig['connectionOptions'] };

const CONNECT_TIMEOUT_MS = 3_000;
/** gRPC's default backoff grows to two minutes, during which a recovered Temporal would still appear to be down. */
const RECONNECT_MS_MAX = 2_000;

/** Connects lazily, so that a process can start while Temporal is down. Close it with `client.connection.close()`. Throws ConfigurationError. */
export const connectTemporal = ({ address, namespace, variables = {}, dataConverter }: TemporalPlace): TemporalClient => {
  const access = { ...readAccess(variables), address };
  allowTlsToAddresses();
  const connection = lazily(access, { connectTimeout: CONNECT_TIMEOUT_MS, channelArgs: { 'grpc.max_reconnect_backoff_ms': RECONNECT_MS_MAX } });
  return Object.assign(new Client({ connection, namespace, dataConverter }), { access: () => access });
};

/** Copies the headers, because a connection adds its own to them. */
const lazily = (access: ReturnType<TemporalClient['access']>, options: ConnectionOptions): Connection => Connection.lazy({ ...access, metadata: { ...access.metadata }, ...options });

/** Also refuses the mistakes that the SDK would answer by silently connecting with less security, or without the certificate. */
const readAccess = (variables: Readonly<Record<string, string>>): ClientConnectConfig['connectionOptions'] => {
  const has = (name: string): boolean => `TEMPORAL_TLS_${name}_PATH` in variables || `TEMPORAL_TLS_${name}_DATA` in variables;
  const { TEMPORAL_TLS: isOn = 'true', TEMPORAL_TLS_DISABLE_HOST_VERIFICATION: isUnverified = 'false' } = variables;
  if (!['true', '1', 'false', '0'].includes(isOn)) throw new ConfigurationError(`TEMPORAL_TLS is ${JSON.stringify(isOn)}; use true or false.`);
  if (!['false', '0'].includes(isUnverified)) throw new ConfigurationError('TEMPORAL_TLS_DISABLE_HOST_VERIFICATION is not supported; set TEMPORAL_TLS_SERVER_NAME to a name in the certificate instead.');
  if (has('CLIENT_CERT') !== has('CLIENT_KEY')) throw new ConfigurationError('A client certificate for Temporal needs its key: set both TEMPORAL_TLS_CLIENT_CERT_PATH and TEMPORAL_TLS_CLIENT_KEY_PATH.');
  // gRPC would quote the value in its error.
  const [garbled] = Object.entries(variables).find(([name, value]) => /^TEMPORAL_(API_KEY|GRPC_META_)/.test(name) && /[^ -~]/.test(value)) ?? [];
  if (garbled !== undefined) throw new ConfigurationError(`${garbled} contains a character that is not printable ASCII, such as a line break. Remove it.`);
  try {
    const { connectionOptions } = loadClientConnectConfig({ disableFile: true, overrideEnvVars: variables });
    const { tls } = connectionOptions;
    if (typeof tls !== 'object' || tls === null) return connectionOptions;
    const authority = tls.serverRootCACertificate && pemOf(tls.serverRootCACertificate);
    const pair = tls.clientCertPair && { crt: pemOf(tls.clientCertPair.crt), key: pemOf(tls.clientCertPair.key) };
    if (authority !== undefined) new X509Certificate(authority);
    if (pair !== undefined) createSecureContext({ cert: pair.crt, key: pair.key });
    return { ...connectionOptions, tls: { ...tls, serverRootCACertificate: authority, clientCertPair: pair } };
  } catch (error) {
    throw new ConfigurationError(`The certificates for Temporal cannot be used (${(error as Error).message}); check that the TEMPORAL_TLS_… variables name readable PEM files, and that the key belongs to the certificate.`);
  }
};

/** The SDK passes the bytes of a file on as they are: see docs/reference/input.md for what they may be. */
const pemOf = (bytes: Uint8Array): Buffer => {
  const { value, problem } = readTextFile(bytes);
  if (problem !== undefined) throw new Error('one is not UTF-8 or UTF-16 text');
  return Buffer.from(cleanPem(value));
};

/** Temporal cannot be used. The message is one sentence that says why, and what to do. */
export class TemporalProblem extends Error {
  override readonly name = 'TemporalProblem';
  constructor(
    message: string,
    /** Waiting does not help: a setting is wrong, here or in Temporal. */
    readonly needsPerson: boolean,
  ) {
    super(message);
  }
}

/** Status codes of gRPC. */
export const GRPC = { invalidArgument: 3, notFound: 5, permissionDenied: 7, unimplemented: 12, unauthenticated: 16 } as const;

/** Reports whether Temporal answered with one of these codes. The SDK wraps some of these errors. */
export const hasStatus = (error: unknown, ...codes: readonly number[]): boolean =>
  [error, (error as Error | undefined)?.cause].some((each) => isGrpcServiceError(each) && codes.includes(each.code));

/** Temporal answers within milliseconds when it is available. */
const CHECK_TIMEOUT_MS = 2_000;

/**
 * Throws TemporalProblem unless Temporal lets this client use its namespace. Opens a connection of its own, without retries: the client's
 * connection retries until the deadline, and then reports only the deadline.
 */
export const checkTemporal = async (client: TemporalClient, timeoutMs = CHECK_TIMEOUT_MS): Promise<void> => {
  const connection = lazily(client.access(), { interceptors: [], channelArgs: { 'grpc.use_local_subchannel_pool': 1 } });
  try {
    await connection.withDeadline(Date.now() + timeoutMs, () => connection.workflowService.describeNamespace({ namespace: client.options.namespace }));
  } catch (error) {
    throw explain(error, client);
  } finally {
    await connection.close();
  }
};

/** gRPC passes on only the text of a TLS error. The first pattern that matches counts. */
const TLS_PROBLEMS: readonly (readonly [RegExp, string])[] = [
  [/does not match certificate's altnames/, 'has a certificate for another name; set TEMPORAL_TLS_SERVER_NAME to a name in its certificate'],
  [/alert certificate required/, 'requires a client certificate; set TEMPORAL_TLS_CLIENT_CERT_PATH and TEMPORAL_TLS_CLIENT_KEY_PATH'],
  [/alert certificate expired/, 'refuses the client certificate, which has expired; renew the one in TEMPORAL_TLS_CLIENT_CERT_PATH and restart'],
  [/alert (unknown ca|\w+ certificate|certificate \w+|decrypt error)/, 'refuses the client certificate; set TEMPORAL_TLS_CLIENT_CERT_PATH and TEMPORAL_TLS_CLIENT_KEY_PATH to one from a CA that it trusts'],
  [/certificate has expired|certificate is not yet valid/, "has a certificate that is not valid now; renew it, or correct this host's clock"],
  [/unable to (verify|get)|self.signed certificate|certificate signature failure/, 'has a certificate from an untrusted CA; set TEMPORAL_TLS_SERVER_CA_CERT_PATH to the certificate of that CA'],
  [/wrong version number|packet length too long/, 'does not use TLS; correct TEMPORAL_ADDRESS, or set TEMPORAL_TLS=false'],
];

const explain = (error: unknown, { access, options: { namespace } }: TemporalClient): TemporalProblem => {
  const { address = '', apiKey, tls } = access();
  const needsPerson = (what: string): TemporalProblem => new TemporalProblem(`Temporal at ${address} ${what}.`, true);
  if (hasStatus(error, GRPC.notFound)) return needsPerson(`has no namespace ${namespace}; run "temporal operator namespace create --namespace ${namespace}", or correct TEMPORAL_NAMESPACE`);
  if (hasStatus(error, GRPC.unauthenticated, GRPC.permissionDenied)) {
    return needsPerson(`${apiKey === undefined ? 'refuses access without an API key' : 'refuses the API key'} for namespace ${namespace}; check TEMPORAL_NAMESPACE, and set TEMPORAL_API_KEY to a key that may write there`);
  }
  const details = isGrpcServiceError(error) ? error.details : String(error);
  const known = TLS_PROBLEMS.find(([pattern]) => pattern.test(details));
  if (known !== undefined) return needsPerson(known[1]);
  // Without times, so that the same problem is logged once.
  const reason = details.replace(/^.*Last error: (Error: )?/s, '').replace(/ \(\d{4}-[\dT:.-]+Z\)|\.?\s*Resolution note:.*$/gs, '').replace(/^Deadline exceeded.*/s, 'no answer in time').trim();
  const doubt = /ECONNREFUSED|resolution failed|no answer/.test(reason) ? '' : tls ? ', and that it accepts the client certificate' : ', and set TEMPORAL_TLS=true if it uses TLS';
  return new TemporalProblem(`Temporal at ${address} cannot be reached (${reason}); check that it is running there${doubt}.`, false);
};
