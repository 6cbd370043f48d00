import type { SlotReading } from '../health/node-reading.js';
import type { EngineCredentials, EngineNode, PasswordLogin, ServerAddress } from './engine.js';

export interface SlotServers {
  readonly primary: ServerAddress;
  /** The active replicas. They may be down. */
  readonly replicas: readonly ServerAddress[];
}

/** Keeps the slots of one cluster ready for a failover. Needs no lock of the cluster. */
export interface SlotTending {
  /**
   * To be called every few seconds; calls must not overlap. Lets consumers wait for exactly those replicas that follow, and has their slots copied there.
   * Returns undefined, and changes nothing, if the server is no primary or capture is not set up on it.
   */
  tend(servers: SlotServers, superuser: PasswordLogin): Promise<readonly SlotReading[] | undefined>;
}

/** For engines whose servers keep the positions of change data capture consumers in slots. */
export interface SlotKeeper {
  /** @param absenceMs how long consumers wait for a replica that does not follow; the driver has a default */
  begin(absenceMs?: number): SlotTending;
  /** Returns, for each slot that the candidate lacks, its name and a sentence that says why. Waits up to 20 s for slots that are about to arrive. */
  lostBySwitchover(primary: EngineNode, candidate: EngineNode, credentials: EngineCredentials): Promise<readonly string[]>;
}
