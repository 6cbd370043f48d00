import type { ClusterPool } from '@holdfast/domain';
import type { RoutingChange, StepContext } from './activity-context.js';

/** The two addresses of a cluster. Where they lead is derived from the facts, in `activities/src/endpoint.activities.ts` alone. */
export interface EndpointActivities extends PoolActivities {
  /** Installs its program on its machine. */
  installEndpoint(context: StepContext): Promise<void>;
  /** Fact EndpointRouted. As `routeEndpoint`, it tells why the primary has no leases where it should. Then it installs and starts the pool, or tells why it could not. */
  openEndpoint(context: StepContext): Promise<{ readonly notice: string } | undefined>;
  /** Fact EndpointRouted, unless writes go to nobody. */
  routeEndpoint(context: StepContext, change?: RoutingChange): Promise<{ readonly notice: string } | undefined>;
  /**
   * Leads no new client to the node, and waits until the connections to it have ended, or for so long. Those that are left are closed by the next
   * routeEndpoint. The notice says how many there are.
   */
  drainNode(context: StepContext, nodeId: string, graceMs: number): Promise<{ readonly notice?: string }>;
  /** Lets the running transactions of pooled clients end, up to a limit, and then leads writes to nobody. The pool is no longer paused when it answers. */
  holdPooledWrites(context: StepContext): Promise<{ readonly notice: string } | undefined>;
  /** The primary serves without leases. Fact EndpointRouted, where the facts say that it needs them. */
  waiveLeases(context: StepContext): Promise<void>;
  closeEndpoint(context: StepContext): Promise<void>;
}

/** The pooled address. They record no facts. */
export interface PoolActivities {
  installPool(context: StepContext): Promise<void>;
  /** Makes the pool's role on the primary, starts the pool, and checks that it can look up users. */
  openPool(context: StepContext): Promise<ClusterPool>;
  /** Gives it a new certificate while its clients stay connected. Null where its machine does not answer. */
  certifyPool(context: StepContext): Promise<ClusterPool | null>;
  closePool(context: StepContext): Promise<void>;
}
