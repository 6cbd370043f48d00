// New nodes while a rolling upgrade is half done. An older server cannot copy the data of a newer one.
import { shardPrimariesOf, topologyOf, type ClusterNode, type ClusterShape, type Refusal } from '@holdfast/domain';
import { conflict } from '../../lib/plan-operation.js';

export const refuseWhileMixed = (cluster: ClusterShape): Refusal | undefined => {
  const ahead = cluster.nodes.find(({ version = cluster.version }) => version !== cluster.version);
  if (ahead === undefined) return undefined;
  const ifLost = topologyOf(cluster).hasShardPrimaries
    ? 'A lost replica can be replaced with nodes add --replace.'
    : 'Before that, remove any lost node with --lost.';
  return conflict(
    'versions-mixed',
    `${ahead.name} already runs version ${ahead.version}, whose data a new node of version ${cluster.version} cannot copy. ` +
      `First run ./holdfast clusters upgrade ${cluster.name} --version ${ahead.version} again. ${ifLost}`,
  );
};

/** The version for the successor of a lost node. A shard's last replica cannot be removed, so the upgrade could not go on without one. */
export const versionToReplace = (cluster: ClusterShape, { shard }: ClusterNode): string =>
  shardPrimariesOf(cluster).find((primary) => primary.shard === shard)?.version ?? cluster.version;
