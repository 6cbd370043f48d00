import type { Backend } from './endpoint.js';
import type { EngineCredentials, LogPosition, ServerAddress } from './engine.js';
import type { Machine } from './machine.js';

export interface LagDiagnosis {
  /** Why the server does not apply, as part of a sentence: `replay is paused`. Holds no data and no statement. Absent if nothing is in its way. */
  readonly reason?: string;
  /** The position to count as applied, if the server will never report that it has reached the goal and yet lacks nothing that it could apply. */
  readonly position?: LogPosition;
}

/** What the watcher needs from an engine to measure and explain the lag of a replica or a member of a group. Changes nothing. */
export interface LagGauge {
  /** Reports whether a server at `position` has applied everything up to `goal`. True if they belong to different histories. */
  readonly hasReached: (position: LogPosition, goal: LogPosition) => boolean;
  /** Opens a connection of its own, and throws if the server does not answer. @param goals the newest positions of the servers that it follows */
  diagnose(server: ServerAddress, superuser: EngineCredentials['superuser'], goals: readonly LogPosition[]): Promise<LagDiagnosis>;
}

/** Lets the watcher take replicas out of the read-only address without changing the routing, and so without the cluster's lock. */
export interface ReaderGate {
  /**
   * Sends no readers to exactly these replicas and closes their readers' connections, unless no other server answers. Lasts until the next call or
   * a restart of the endpoint. Does nothing while the endpoint does not run.
   */
  withhold(machine: Machine, replicas: readonly Pick<Backend, 'host' | 'port'>[]): Promise<void>;
}
