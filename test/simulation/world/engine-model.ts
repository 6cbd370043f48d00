import type { ActivityPorts } from '@holdfast/activities';
import type { DriverParts, ExistingCluster, ServerPorts, Topology } from '@holdfast/domain';
import type { Server } from './server.js';

/** The servers of one topology: their driver, and what the client and the checks need to know of them. */
export interface TopologyModel<Name extends Topology = Topology> {
  driver(engine: string): ServerPorts[Name];
  /**
   * Writes a row, and returns the server that acknowledged it, if any.
   * @param routed where the endpoint may send writers, in its order; all servers for a cluster without an endpoint
   */
  write(cluster: ExistingCluster, row: number, routed: readonly Server[]): Server | undefined;
  /** The rows that a client finds in a cluster at rest. */
  read(cluster: ExistingCluster): Iterable<number>;
  /** Servers that would now commit conflicting writes; empty if there are none. Asked very often. */
  rivalWriters(cluster: ExistingCluster): readonly Server[];
  /** Where the servers of a cluster at rest differ from its events. */
  disagreements(cluster: ExistingCluster): string[];
}

/** What is modelled beside machines, the endpoint, and a primary with replicas. */
export interface EngineModels {
  readonly topologies: { readonly [Name in Topology]?: TopologyModel<Name> };
  parts(engine: string, topology: Topology): DriverParts;
  readonly ports: Pick<ActivityPorts, 'backups' | 'migrations'>;
}
