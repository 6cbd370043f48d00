import type { ClusterPool } from '@holdfast/domain';
import type { RoutingChange, StepContext } from './activity-context.js';

/** Machines of a cluster. Node ids name reserved nodes of the cluster's state; destroying what does not exist is no error. */
export interface MachineActivities {
  /** Fact NodeProvisioned. */
  provisionNode(context: StepContext, nodeId: string): Promise<void>;
  /** The machine of the endpoint. Fact EndpointProvisioned. */
  provisionEndpoint(context: StepContext): Promise<void>;
  /** Answers once the machine is up again; a repeated call restarts it again. Fact NodeRebooted. The notice says that the machine stays silent. */
  rebootNode(context: StepContext, nodeId: string): Promise<{ notice?: string }>;
  /** Another machine for the endpoint, unless the one that there is answers soon. Fact EndpointProvisioned where the address is another one. */
  replaceEndpoint(context: StepContext): Promise<void>;
  destroyNode(context: StepContext, nodeId: string): Promise<void>;
  /** Fact EndpointClosed. */
  destroyEndpoint(context: StepContext): Promise<void>;
  /**
   * Brings every machine of the cluster, and its endpoint, to the facts: who may connect, besides the cluster's own machines. To be called when one has
   * come or gone. Nodes whose machines do not answer are left out, and get it by a repair once they answer. Fact AllowlistEnforced.
   * @param allowlist instead of the recorded one
   */
  enforceAllowlist(context: StepContext, allowlist?: readonly string[]): Promise<{ readonly notice?: string }>;
}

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
