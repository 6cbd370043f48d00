import { confirmsCommits, topologyOf, type ExistingCluster } from '@holdfast/domain';
import type { Simulation } from '../simulation.js';
import type { Host } from '../world/host.js';
import type { Server } from '../world/server.js';

/** Of a write that was acknowledged while the events promised no second copy. */
interface SoleCopy {
  readonly on: Host;
  readonly at: number;
}

/** Writes rows to the clusters, and remembers which were acknowledged. */
export class Client {
  /** Ids of the clusters that must stay empty for a migration. The client only asks whether they would take a write. */
  readonly idle = new Set<string>();
  /** By row. */
  readonly acknowledgedAt = new Map<number, number>();
  private readonly rows = new Map<string, Map<number, SoleCopy | undefined>>();
  /** By the server that acknowledged them: the asynchronous writes that some replica may still lack, oldest first. */
  private readonly inFlight = new Map<Server, { readonly row: number; readonly position: number }[]>();

  constructor(private readonly simulation: Simulation) {}

  /** Writes through every proxy that it reaches, also one that should have been closed. Returns whether the recorded endpoint acknowledged. */
  write(cluster: ExistingCluster): boolean {
    const { world } = this.simulation;
    if (!topologyOf(cluster).hasEndpoint) return this.writeTo(cluster, world.serversOf(cluster.id));
    let isServed = false;
    for (const { id, routing, hasClients, passesReplies } of world.hostsOf(cluster.id)) {
      if (routing?.readWrite === undefined || !hasClients || !passesReplies) continue;
      const backends = [routing.readWrite, ...(routing.allTakeWrites ? routing.readOnly : [])];
      const servers = backends.flatMap(({ host }) => world.hostAt(host)?.server ?? []);
      if (this.writeTo(cluster, servers) && id === cluster.endpoint?.machineId) isServed = true;
    }
    return isServed;
  }

  acknowledged(clusterId: string): number[] {
    return [...this.of(clusterId).keys()];
  }

  /** For rows that an operation is meant to discard. */
  forget(clusterId: string, isDiscarded: (row: number) => boolean): void {
    for (const row of this.acknowledged(clusterId)) if (isDiscarded(row)) this.of(clusterId).delete(row);
  }

  /** For rows that a copy must have. */
  expect(clusterId: string, rows: Iterable<number>): void {
    for (const row of rows) this.of(clusterId).set(row, undefined);
  }

  /** An asynchronous write may be missing only if it had not reached every replica, and a fault has since struck the machine that acknowledged it. */
  lost(cluster: ExistingCluster): number[] {
    const found = new Set(this.simulation.modelOf(cluster).read(cluster));
    return [...this.of(cluster.id)].filter(([row, sole]) => !found.has(row) && (sole === undefined || sole.on.struckAt < sole.at)).map(([row]) => row);
  }

  /** Without the asynchronous writes that a fault has already cost the cluster. */
  owed(cluster: ExistingCluster): number[] {
    const owed = new Set([...this.simulation.modelOf(cluster).read(cluster), ...this.lost(cluster)]);
    return this.acknowledged(cluster.id).filter((row) => owed.has(row));
  }

  private writeTo(cluster: ExistingCluster, servers: readonly Server[]): boolean {
    if (this.idle.has(cluster.id)) return servers.some(({ takesWrites }) => takesWrites);
    const row = this.simulation.world.nextId();
    const server = this.simulation.modelOf(cluster).write(cluster, row, servers);
    if (server === undefined) return false;
    this.acknowledgedAt.set(row, Date.now());
    const isPromised = confirmsCommits(cluster) || ['group', 'peers'].includes(topologyOf(cluster).name);
    this.of(cluster.id).set(row, isPromised ? undefined : { on: server.host, at: Date.now() });
    if (!isPromised) this.followReplication(cluster, server, row);
    return true;
  }

  /** Adds a row to those in flight, and ends the excuse of those that every replica has. */
  private followReplication({ id, nodes }: ExistingCluster, server: Server, newest: number): void {
    const shard = nodes.find(({ name }) => name === server.name)?.shard;
    const copies = nodes.filter((node) => node.shard === shard).map((node) => this.simulation.world.hosts.get(node.id)?.server?.data);
    const writes = this.inFlight.get(server) ?? [];
    this.inFlight.set(server, writes);
    writes.push({ row: newest, position: server.data!.log.length - 1 });
    const last = writes.findLastIndex(({ row, position }) => copies.every((data) => data?.log[position]?.id === row));
    for (const { row, position } of writes.splice(0, last + 1)) {
      if (server.data!.log[position]?.id === row && this.of(id).has(row)) this.of(id).set(row, undefined);
    }
  }

  private of(clusterId: string): Map<number, SoleCopy | undefined> {
    if (!this.rows.has(clusterId)) this.rows.set(clusterId, new Map());
    return this.rows.get(clusterId)!;
  }
}
