import type { Told } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** The steps of release-cluster. */
export interface ReleaseActivities {
  /** Makes the owner's passwords, and writes them to every node with the keys and the list of backups. Refuses while a node or the endpoint has a fault. */
  leaveOwnerFiles(context: StepContext): Promise<void>;
  /** Undoes that on the nodes that answer. */
  removeOwnerFiles(context: StepContext): Promise<Told>;
  /** Lets the primary serve without leases, and fails unless it confirms that. A routing undoes it. */
  endLeases(context: StepContext): Promise<void>;
  /** Destroys Holdfast's copy of the backups' key and logins. The repositories only get a `RELEASE_NOTE`. */
  forgetBackups(context: StepContext): Promise<Told>;
  /** Replaces the password with which the pool reads the users' password hashes. Call it before `handOverServers`. */
  handOverPool(context: StepContext): Promise<void>;
  /** See `EngineHandOver`. Returns when the replicas stream with the new password. A node that fails does not keep the others from their turn. */
  handOverServers(context: StepContext): Promise<void>;
  /** See `Provider.handOver`. */
  handOverMachines(context: StepContext, machineIds: readonly string[]): Promise<void>;
  /** See `Provider.forget`. Also gives up the DNS name, which stays in its zone. */
  forgetMachines(context: StepContext, machineIds: readonly string[]): Promise<void>;
}
