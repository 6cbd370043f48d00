import type { Simulation } from '../simulation.js';

/** The fields of a request's body. `node` names the node of an operation that is about one. */
export type Fields = Readonly<Record<string, unknown>>;

export type Outcome = 'succeeded' | 'failed' | 'cancelled' | 'undone';

/** One operation in one situation. Without a fault it must succeed. */
export interface Scene {
  readonly operation: string;
  /** Tells the scenes of one operation apart. No spaces. */
  readonly variant: string;
  /** The deployment of the cluster `shop`, over three PostgreSQL nodes on `docker`. Absent: none is deployed. */
  readonly cluster?: Fields;
  /** The name of the cluster that the request is about, if that is not `shop`. */
  readonly on?: string;
  /** Runs without faults, and returns the fields of the request. */
  readonly prepare?: (simulation: Simulation) => Fields | Promise<Fields>;
  /** The watcher requests it, after what `prepare` has done. */
  readonly isByWatcher?: true;
  /** Runs when the operation has ended and the cluster is at rest, before the invariants are checked. Throws if something is wrong. */
  readonly check?: (simulation: Simulation, outcome: Outcome) => void | Promise<void>;
}

/** An operation that a random sequence may request of any cluster at any time. Refusals are expected. */
export interface Move {
  readonly operation: string;
  /** Returns undefined if it makes no sense now. */
  readonly fields?: (simulation: Simulation) => Fields | undefined | Promise<Fields | undefined>;
}
