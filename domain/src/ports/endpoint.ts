import type { Identity } from './secrets.js';
import type { Machine } from './machine.js';

/** host and port of a node's server. */
export interface Backend {
  /** The node's name; letters, digits and hyphens. */
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

/**
 * A question that tells whether clients may be led to a server: asked each second by the endpoint itself, so also while Holdfast is away.
 * The server's driver makes the account. A server that cannot be asked, since it is full or does not know the account, is treated as one
 * that is only known to listen: a check must not take away what works.
 */
export type MemberCheck = SqlCheck | RedisCheck;

interface Check {
  /** It may do nothing but ask. Programs that check say the same words each time, and so log in without a password where servers take none in clear. */
  readonly account: string;
}

interface Question extends Check {
  /** A statement that answers one row with one value. */
  readonly question: string;
  /** The value that says yes; in no other answer, nor in the names of its columns. */
  readonly yes: string;
}

export interface MysqlCheck extends Question {
  readonly protocol: 'mysql';
  /** How the server recognises the account. With neither is anything asked of one that has no password. */
  readonly plugin: 'caching_sha2_password' | 'mysql_native_password';
  /** An answer without a row says yes, too. */
  readonly orNoRow?: true;
}

export interface PostgresqlCheck extends Question {
  readonly protocol: 'postgresql';
  readonly database: string;
  /** The cluster's own; see `EngineCredentials`. Absent in what is known of every cluster. */
  readonly password?: string;
}

export type SqlCheck = MysqlCheck | PostgresqlCheck;

/** Valkey and Redis: whether it is a primary, or a replica with a link to one (ROLE). */
export interface RedisCheck extends Check {
  readonly protocol: 'redis';
  /** The servers take encrypted connections only. Others are asked in clear: nothing of a check is secret. */
  readonly encrypted?: true;
}

/**
 * Where the two addresses lead. Readers are led to the read-write backend while `readOnly` is empty or, with a `check`, while it says no of all
 * of them; and to replicas that are behind while the read-write backend does not answer either.
 */
export interface Routing {
  /** Absent: new connections wait for a short time and are then refused; those that are there stay until their server ends them. */
  readonly readWrite?: Backend;
  readonly readOnly: readonly Backend[];
  /** All of them take writes: while the read-write backend does not answer, writers are led to the first of the others that does. */
  readonly allTakeWrites?: true;
  /**
   * How a server is asked that is checked; absent: whether it listens. It holds from the endpoint's opening: one that was opened
   * without it goes on as it was, since its servers may not know the account.
   */
  readonly check?: MemberCheck;
}

/**
 * The addresses clients use, served by a program on a machine of its own so that they work while Holdfast is away.
 * Every call may be repeated, and each sets the whole state.
 */
export interface EndpointDriver {
  /** Installs its program. `open` does the same where it is missing. */
  install(machine: Machine): Promise<void>;
  /** Installs and starts it on the machine; answers once it accepts connections. */
  open(machine: Machine, ports: { readWrite: number; readOnly: number }, routing: Routing): Promise<void>;
  /**
   * Changes where new connections go, at once and also after a restart. Existing connections to servers that are still in use stay. Those of readers to
   * `leaving`, which the routing no longer has, stay until the next call.
   */
  route(machine: Machine, routing: Routing, options?: { readonly leaving?: Backend }): Promise<void>;
  /** How many connections clients have to this server. */
  connectionsTo(machine: Machine, server: Backend): Promise<number>;
  /**
   * Lets only clients with these addresses in, in canonical form; none given: everybody. Holds until it is called again, also before `open` and
   * after a restart. Ends the connections of others, and leaves the rest alone.
   */
  admit(machine: Machine, clients: readonly string[]): Promise<void>;
  /** Stops accepting and ends the connections. */
  close(machine: Machine): Promise<void>;
  /** The routing of the running program. */
  inspect(machine: Machine): Promise<{ running: boolean; routing: Routing }>;
}

/** PgBouncer's customary port. */
export const POOL_PORT = 6432;

/** The role by which a pool looks up the password verifiers of its clients, and the function that it calls in the client's database. */
export const POOL_LOOKUP = { user: 'holdfast_pool', routine: 'pg_catalog.holdfast_pool_login' } as const;

/** How long a switchover waits for running transactions of pooled clients. All other pooled clients wait as long. */
export const POOL_DRAIN_SECONDS = 5;

export interface PoolSettings {
  readonly port: number;
  /** The pool reaches the primary through the read-write address on the same machine, so it has no routing of its own. */
  readonly readWritePort: number;
  /** Of `POOL_LOOKUP.user`. */
  readonly password: string;
  /** What it shows to clients, and the authority by which it knows the servers. Absent where the servers do not encrypt. */
  readonly identity?: Identity & { readonly authority: string };
  /** As for `admit`. */
  readonly clients: readonly string[];
}

/** `timed-out`: it is paused, and some transactions still run. */
export type PoolPause = 'idle' | 'timed-out' | 'not-running';

/** The pooled address: a program on the endpoint's machine that lends each transaction a connection to the primary. Every call may be repeated. */
export interface PoolDriver {
  install(machine: Machine): Promise<void>;
  /** Starts it, or gives the running one these settings while its clients stay connected. */
  open(machine: Machine, settings: PoolSettings): Promise<void>;
  /** Throws unless it reaches the primary and can look up users there. */
  verify(machine: Machine): Promise<void>;
  /** Lets only clients with these addresses in; none given: everybody. Without a firewall, it ends all connections if one of them is no longer allowed. */
  admit(machine: Machine, clients: readonly string[]): Promise<void>;
  /**
   * Lets new transactions wait, waits for running ones for POOL_DRAIN_SECONDS, closes the connections to the primary, calls `work`, and resumes.
   * The machine resumes by itself after some seconds if the caller dies.
   */
  whilePaused(machine: Machine, work: () => Promise<void>): Promise<PoolPause>;
  /** Ends the connections of all clients, so that they must log in again. */
  disconnect(machine: Machine): Promise<void>;
  /** Ends all connections, and removes its key and password from the machine. */
  close(machine: Machine): Promise<void>;
}
