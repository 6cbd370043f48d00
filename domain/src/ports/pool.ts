import type { Identity } from './certificate-issuer.js';
import type { Machine } from './machine.js';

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
