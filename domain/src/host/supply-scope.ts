import type { Backup } from '../backup/backups.state.js';
import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { findNode } from '../cluster/cluster.state.js';
import type { SupplyScope } from './host-offer.js';

/** The fields of an addition that say which data the new node gets. */
export interface Addition {
  readonly shard?: number | undefined;
  readonly newShard?: true;
  readonly replace?: string;
}

/** A new node copies the data of its shard, or of the whole cluster. A new shard begins empty. */
export const scopeOfAddition = ({ traits }: EngineSpec, cluster: ClusterShape, { shard, newShard, replace = '' }: Addition): SupplyScope => {
  const lost = findNode(cluster, replace);
  const sources = cluster.nodes.filter((node) => node !== lost && node.status === 'active' && node.shard === (lost?.shard ?? shard));
  const files = newShard === true ? undefined : traits.dataFiles;
  return { address: cluster.endpointOnNodes?.address, ...(files && { copies: { machineIds: sources.map(({ id }) => id), files } }) };
};

/** A backup has one part for each shard. Any host may get the largest. */
export const scopeOfRestore = ({ traits }: EngineSpec, { parts, shape }: Pick<Backup, 'parts'> & Partial<Pick<Backup, 'shape'>>): SupplyScope => {
  if (traits.peers?.needsBucket === true) return {};
  // The one part of peers is spread over all nodes, so this is the least that one of them gets.
  const nodes = traits.peers !== undefined && shape !== undefined ? shape.nodes : 1;
  const bytes = Math.ceil(Math.max(0, ...parts.map(({ dataBytes }) => dataBytes)) / nodes);
  return { restores: { bytes, isInMemory: traits.dataFiles?.isInMemory === true } };
};
