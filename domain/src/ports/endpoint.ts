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
 * A health check that decides whether clients are routed to a server. The endpoint runs it every second, even while Holdfast is down.
 * The engine driver creates the account. If the check cannot log in (no free connection, unknown account), a listening server
 * counts as healthy: the check must not take a working server out of service.
 */
export type MemberCheck = SqlCheck | RedisCheck;

interface Check {
  /** May only run the check. */
  readonly account: string;
}

interface Question extends Check {
  /** A query that returns one row with one value. */
  readonly question: string;
  /** The value that means healthy. It must not occur in any other result or in a column name. */
  readonly yes: string;
  /** Set per cluster (see `EngineCredentials`); absent in the catalogue. */
  readonly password?: string;
  /** During a rotation a server may have this one instead. */
  readonly otherPassword?: string;
  /** The check answers the server's challenge. If absent it sends fixed bytes: no password to MySQL, and a cleartext one to PostgreSQL. */
  readonly provesPassword?: true;
}

export interface MysqlCheck extends Question {
  readonly protocol: 'mysql';
  /** Authentication plugin. Neither one sends a further challenge to an account without a password. */
  readonly plugin: 'caching_sha2_password' | 'mysql_native_password';
  /** An empty result also means healthy. */
  readonly orNoRow?: true;
}

export interface PostgresqlCheck extends Question {
  readonly protocol: 'postgresql';
  readonly database: string;
}

export type SqlCheck = MysqlCheck | PostgresqlCheck;

/** Valkey and Redis: whether it is a primary, or a replica with a link to one (ROLE). */
export interface RedisCheck extends Check {
  readonly protocol: 'redis';
  /** The servers require TLS. Otherwise the check is unencrypted, since it contains no secret. */
  readonly encrypted?: true;
}

/**
 * The backends of the two addresses. Readers go to the read-write backend while `readOnly` is empty or all its backends fail the `check`.
 * If the read-write backend is down too, readers go to stale replicas.
 */
export interface Routing {
  /** If absent, new connections wait briefly and are then refused. Existing connections stay until their server closes them. */
  readonly readWrite?: Backend;
  readonly readOnly: readonly Backend[];
  /** All backends are writable: while the read-write backend is down, writers go to the first healthy one of the others. */
  readonly allTakeWrites?: true;
  /**
   * The health check; a TCP check if absent. Fixed when the endpoint is opened: an endpoint opened without a check
   * does not get one later, since its servers may lack the account.
   */
  readonly check?: MemberCheck;
}

/** What happens to existing connections to servers that leave the routing. */
export interface RouteOptions {
  /** Read-only connections to this server stay open until the next call. */
  readonly leaving?: Backend;
  /** Closes the connections to the read-write backend even if no other one takes its place. */
  readonly disconnect?: boolean;
}

/**
 * The addresses clients use, served by a program on a machine of its own so that they work while Holdfast is away.
 * Every call may be repeated, and each sets the whole state.
 */
export interface EndpointDriver {
  /** Installs the proxy. `open` also does so if needed. */
  install(machine: Machine): Promise<void>;
  /** Installs and starts the proxy. Returns when it accepts connections. */
  open(machine: Machine, ports: { readWrite: number; readOnly: number }, routing: Routing): Promise<void>;
  /**
   * Changes the routing of new connections, immediately and persistently. Existing connections to servers that are still in use stay open.
   */
  route(machine: Machine, routing: Routing, options?: RouteOptions): Promise<void>;
  /** Gives an open endpoint's check these passwords, if it `provesPassword`. Changes no route, and closes no connection. */
  setCheckPasswords(machine: Machine, passwords: Pick<SqlCheck, 'password' | 'otherPassword'>): Promise<void>;
  /** How many connections clients have to this server. */
  connectionsTo(machine: Machine, server: Backend): Promise<number>;
  /**
   * Allows only clients with these addresses (canonical form); an empty list allows all. May be called before `open`, and persists
   * across restarts. Closes only the connections of clients that are no longer allowed.
   */
  admit(machine: Machine, clients: readonly string[]): Promise<void>;
  /** Stops accepting and ends the connections. */
  close(machine: Machine): Promise<void>;
  /** The routing of the running program. */
  inspect(machine: Machine): Promise<{ running: boolean; routing: Routing }>;
}

/** PgBouncer's customary port. */
export const POOL_PORT = 6432;

/** The role, function and database by which a pool looks up the password verifiers of its clients. PgBouncer 1.18 uses the client's database instead. */
export const POOL_LOOKUP = { user: 'holdfast_pool', routine: 'pg_catalog.holdfast_pool_login', database: 'postgres' } as const;

/** How long a client keeps a connection to the primary. */
export const POOL_MODES = ['session', 'transaction'] as const;
export type PoolMode = (typeof POOL_MODES)[number];

/** Connections to the primary for each user and database. */
export const POOL_SIZES: Readonly<Record<PoolMode, number>> = { session: 90, transaction: 20 };

/** How long a switchover waits for running transactions of pooled clients. All other pooled clients wait as long. */
export const POOL_DRAIN_SECONDS = 5;

export interface PoolSettings {
  readonly port: number;
  /** The pool reaches the primary through the read-write address on the same machine, so it has no routing of its own. */
  readonly readWritePort: number;
  /** Of the user that `poolUserOf` names. */
  readonly password: string;
  /** The pool's certificate, and the authority with which it verifies servers. Absent if the servers do not use TLS. */
  readonly identity?: Identity & { readonly authority: string };
  /** As for `admit`. */
  readonly clients: readonly string[];
  /** `transaction` if absent. */
  readonly mode?: PoolMode;
  /** Restarts a running pool if it has another mode, or is not the installed version. Without this it keeps both, and its clients. */
  readonly update?: boolean;
}

/** `timed-out`: it is paused, and some transactions still run. */
export type PoolPause = 'idle' | 'timed-out' | 'not-running';

/** The pooled address: a program on the endpoint's machine that lends each transaction or session a connection to the primary. Every call may be repeated. */
export interface PoolDriver {
  /** Installs the newest version. If that fails, or takes longer than `patienceMs`, an older one will do. */
  install(machine: Machine, patienceMs?: number): Promise<void>;
  /** Starts the pool, or reconfigures a running pool. Returns a notice if it was restarted, or if its version is too old for some clients. */
  open(machine: Machine, settings: PoolSettings): Promise<string | undefined>;
  /** Gives a running pool another password for its lookups. Its clients stay connected. */
  setPassword(machine: Machine, password: string): Promise<void>;
  /** Throws unless it reaches the primary and can look up users there. */
  verify(machine: Machine): Promise<void>;
  /** Allows only clients with these addresses; an empty list allows all. Without a firewall, closes all connections if any is no longer allowed. */
  admit(machine: Machine, clients: readonly string[]): Promise<void>;
  /**
   * Lets new transactions wait, waits for running ones for POOL_DRAIN_SECONDS, closes the connections to the primary, calls `work`, and resumes.
   * In session mode this also disconnects the clients that have a session.
   * The machine resumes by itself after some seconds if the caller dies.
   */
  whilePaused(machine: Machine, work: () => Promise<void>): Promise<PoolPause>;
  /** Ends the connections of all clients, so that they must log in again. */
  disconnect(machine: Machine): Promise<void>;
  /** Ends all connections at once, until the next `open`. In a pause, transactions that wait are never begun. */
  stop(machine: Machine): Promise<void>;
  /** Ends all connections, and removes its key and password from the machine. */
  close(machine: Machine): Promise<void>;
}

/** Lets the watcher check a pool without the cluster's lock. */
export interface PoolProbe {
  /** Returns why the pool cannot look up a new client on the primary, or undefined if it can. It does not end a pause. */
  whyNotServing(machine: Machine, port: number): Promise<string | undefined>;
}
