// What suites and benchmarks need of an engine whose servers are peers. Each engine has a folder here, with a `client.ts` that imports nothing of jest.
import type { Socket } from 'node:net';
import type { ClusterMode } from '@holdfast/domain';

export interface PeersTarget {
  readonly mode: ClusterMode;
  readonly seeds: readonly { readonly host: string; readonly port: number }[];
  readonly user: string;
  readonly password: string;
  readonly database: string;
  /** The CA certificate, PEM. Without it, the client does not encrypt. */
  readonly authority?: string | undefined;
}

/** An application that uses the engine's official client, with no retries but the client's own. */
export interface PeersClient {
  /** Creates a table, index or topic that is spread over the members, with so many copies where the mode keeps any. */
  create(name: string, copies: number): Promise<void>;
  drop(name: string): Promise<void>;
  /** Returns when the write is acknowledged at the engine's safe setting. */
  write(name: string, id: number): Promise<void>;
  /** Every id, in any order. Throws if the table, index or topic does not exist. */
  read(name: string): Promise<number[]>;
  close(): Promise<void>;
}

export interface PeersSubject {
  readonly engine: string;
  readonly version: string;
  /** Its tested mode with the most nodes. */
  readonly mode: ClusterMode;
  /** Throws within seconds if the login or the connection is refused. */
  connect(target: PeersTarget): Promise<PeersClient>;
  /** A valid parameter that is not the default. */
  readonly parameter: { readonly name: string; readonly value: string };
  /** False if the build that is tested has no TLS. */
  readonly encrypts: boolean;
  /** For a protocol that begins unencrypted: does what precedes the TLS handshake. */
  readonly askForTls?: (socket: Socket) => Promise<void>;
  /** Names of the folders that its packages leave when they are purged. */
  readonly leftByPackages?: readonly string[];
  /** Ports that a stand-in opens for itself, and the real server does not. */
  readonly portsOfStandIn?: readonly number[];
}
