import type { Backup } from '../backup/backups.state.js';
import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { findNode } from '../cluster/cluster.state.js';
import { topologyOf } from '../cluster/topology.js';
import type { DataOrigin, SupplyScope } from './host-offer.js';

/** The fields of an addition that say which data the new node gets. */
export interface Addition {
  readonly shard?: number | undefined;
  readonly newShard?: true;
  readonly replace?: string;
  /** Of an upgrade, whose nodes get another major version. */
  readonly version?: string;
}

/** A new node copies the data of its shard, or of the whole cluster. A new shard begins empty. */
export const scopeOfAddition = (spec: EngineSpec, cluster: ClusterShape, { shard, newShard, replace = '', version }: Addition): SupplyScope => {
  const lost = findNode(cluster, replace);
  const sources = cluster.nodes.filter((node) => node !== lost && node.status === 'active' && node.shard === (lost?.shard ?? shard));
  const files = newShard === true ? undefined : spec.traits.dataFiles;
  const writers = (sources.length > 0 ? sources : cluster.nodes).filter(({ role }) => !role.endsWith('replica'));
  const origin = version === undefined && scopeOfLoading(spec, cluster.version, { machineIds: writers.map(({ id }) => id) });
  const borrower = cluster.borrowing && { borrowerId: cluster.id };
  return { address: cluster.endpointOnNodes?.address, ...origin, ...borrower, ...(files && { copies: { machineIds: sources.map(({ id }) => id), files } }) };
};

export const scopeOfBorrowing = ({ nodes }: ClusterShape, { borrowServers }: { readonly borrowServers?: true }): SupplyScope =>
  borrowServers === true ? { borrows: nodes.map(({ id }) => id) } : {};

/** A backup has one part for each shard. Any host may get the largest. */
export const scopeOfRestore = (spec: EngineSpec, { parts, shape }: Pick<Backup, 'parts'> & Partial<Pick<Backup, 'shape'>>): SupplyScope => {
  const { traits } = spec;
  if (traits.peers?.needsBucket === true) return {};
  // Servers that place data spread the one part over all nodes, so this is the least that one of them gets.
  const nodes = shape !== undefined && topologyOf({ engine: spec.id, mode: shape.mode }).dataPlacedBy === 'servers' ? shape.nodes : 1;
  const bytes = Math.ceil(Math.max(0, ...parts.map(({ dataBytes }) => dataBytes)) / nodes);
  const origin = shape && scopeOfLoading(spec, shape.version, { versions: parts.flatMap(({ serverVersion }) => serverVersion ?? []) });
  return { restores: { bytes, isInMemory: traits.dataFiles?.isInMemory === true }, ...origin };
};

export const scopeOfLoading = ({ id: software, traits: { oldestReaderOf } }: EngineSpec, version: string, from: DataOrigin['from']): SupplyScope =>
  oldestReaderOf === undefined ? {} : { loads: { software, version, oldestReaderOf, from } };
