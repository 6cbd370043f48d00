import type { ClusterPool, PoolMode, Told } from '@holdfast/domain';
import type { RoutingChange, StepContext } from './activity-context.js';
import type { ConversionActivities } from './conversion-activities.js';
import type { KeyActivities } from './key-activities.js';
import type { ResizeActivities } from './resize-activities.js';
import type { UpdateActivities } from './update-activities.js';

export interface CloudActivities {
  /** Orders the cluster's floating address. Fact EndpointChosen. */
  reserveAddress(context: StepContext): Promise<void>;
  /** Undoes `reserveAddress`, unless the endpoint has moved to that address. */
  releaseAddress(context: StepContext): Promise<void>;
  /** For machines that have started with another public address. Facts MachineAddressChanged and NodeCertified. */
  updateAddresses(context: StepContext): Promise<Told>;
  /** Gives the cloud's firewall the recorded allowlist. Returns a notice instead of waiting for a cloud that is slow or down. */
  updateFirewall(context: StepContext): Promise<Told>;
  /** Returns a notice if one of these nodes shares a physical host with another of the cluster. */
  checkSpread(context: StepContext, nodeIds: readonly string[]): Promise<Told>;
}

/** Machines of a cluster. Node ids name reserved nodes of the cluster's state; destroying what does not exist is no error. */
export interface MachineActivities extends ResizeActivities, UpdateActivities, CloudActivities, KeyActivities {
  /** Fact NodeProvisioned. */
  provisionNode(context: StepContext, nodeId: string, pace?: 'on-cloud'): Promise<void>;
  /** The machine of the endpoint. Fact EndpointProvisioned. */
  provisionEndpoint(context: StepContext, pace?: 'on-cloud'): Promise<void>;
  /** Returns when the machine is up, or with a notice if it stays unreachable. A repeated call reboots it again. Fact NodeRebooted. */
  rebootNode(context: StepContext, nodeId: string): Promise<{ notice?: string }>;
  /** Replaces the endpoint's machine unless it responds soon. Fact EndpointProvisioned if the address changes. */
  replaceEndpoint(context: StepContext, pace?: 'on-cloud'): Promise<Told>;
  destroyNode(context: StepContext, nodeId: string): Promise<void>;
  /** Fact EndpointClosed. */
  destroyEndpoint(context: StepContext): Promise<void>;
  /**
   * Applies the recorded allowlist, plus the cluster's own addresses, to all nodes and the endpoint. Call it after a machine is added or
   * removed. Unreachable nodes are skipped; a repair updates them when they are back. Fact AllowlistEnforced.
   * @param allowlist instead of the recorded one
   */
  enforceAllowlist(context: StepContext, allowlist?: readonly string[]): Promise<{ readonly notice?: string }>;
}

export interface EndpointMove {
  /** Ids of nodes that must have neither role afterwards. */
  readonly awayFrom?: readonly string[];
  /** Ids of nodes that get no clients. */
  readonly without?: readonly string[];
  /** The id of the node that gets the address. Default: the primary, where the address follows it. */
  readonly to?: string;
  /** If that node does not answer, another gets it, and a notice says so. */
  readonly orElsewhere?: true;
}

/** The two addresses of a cluster. Their routing is derived from the facts, only in `activities/src/lib/endpoints/routing.ts`. */
export interface EndpointActivities extends PoolActivities, ConversionActivities {
  /** Installs the proxy. On nodes: prepares all that answer for both roles; `installEngine` prepares a new one. */
  installEndpoint(context: StepContext): Promise<void>;
  /** Fails unless these nodes, or else all, could take the moving address. */
  checkAddress(context: StepContext, nodeIds?: readonly string[]): Promise<void>;
  /**
   * On nodes: opens the addresses and the pool on the holder, and closes those of former holders. The holder and the grantor stay unless they must
   * give way or do not answer. Facts EndpointMoved, EndpointReleased and EndpointRouted.
   */
  moveEndpoint(context: StepContext, move: EndpointMove): Promise<Told>;
  /** As `moveEndpoint`, but only what waiting clients need: it leaves the leases and the pool alone, and the endpoint pending. */
  takeOverAddress(context: StepContext, move: EndpointMove & Pick<RoutingChange, 'writesTo'>): Promise<Told>;
  /** Begins a switchover's pause: the floating address goes to this node, where new writers wait. It leaves the endpoint pending. Fact EndpointMoved. */
  handAddressOver(context: StepContext, nodeId: string): Promise<Told>;
  /** On nodes: takes the leases off these machines. The primary serves without if no other replica can grant them. */
  moveLeases(context: StepContext, move: Pick<EndpointMove, 'awayFrom'>): Promise<Told>;
  /**
   * Opens the addresses, then installs and starts the pool. Returns a notice if leases or the pool could not be set up. Fact EndpointRouted.
   * @param how first gives an older cluster's health check its login. Fact EndpointCheckSecured.
   */
  openEndpoint(context: StepContext, how?: 'secure-check'): Promise<Told>;
  /** Fact EndpointRouted, unless `writesTo` is NOBODY. */
  routeEndpoint(context: StepContext, change?: RoutingChange): Promise<Told>;
  /**
   * Stops routing new clients to the node, and waits up to `graceMs` for its connections to end. The next routeEndpoint closes
   * the remaining connections. The notice gives their number.
   */
  drainNode(context: StepContext, nodeId: string, graceMs: number): Promise<{ readonly notice?: string }>;
  /** Waits, up to a limit, for pooled transactions to end, then removes the read-write backend. The pool is resumed before this returns. */
  holdPooledWrites(context: StepContext): Promise<Told>;
  /** Lets the primary serve without a lease; on nodes only if the grantor is lost. Returns a notice if it does not answer. Fact EndpointRouted. */
  waiveLeases(context: StepContext): Promise<Told>;
  closeEndpoint(context: StepContext): Promise<void>;
}

/** The pooled address. They record no facts. */
export interface PoolActivities {
  installPool(context: StepContext): Promise<void>;
  /** Makes the pool's role on the primary, starts or updates the pool, and checks that it can look up users. Without `mode`, it keeps the recorded one. */
  openPool(context: StepContext, mode?: PoolMode): Promise<ClusterPool & { readonly notice?: string }>;
  /** Renews the pool's certificate without disconnecting clients. Returns null if the machine is unreachable. */
  certifyPool(context: StepContext): Promise<ClusterPool | null>;
  /** Stores a public certificate for the name. Unless `isForced`, a stored one that is not due for renewal will do. */
  orderCertificate(context: StepContext, name: string, isForced: boolean): Promise<void>;
  /** Makes the pool show the stored public certificate, or one of the cluster's CA. Clients stay connected. */
  showCertificate(context: StepContext, isPublic: boolean): Promise<ClusterPool>;
  closePool(context: StepContext): Promise<{ notice: string } | undefined>;
}
