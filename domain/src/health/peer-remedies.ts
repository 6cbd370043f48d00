// When the watcher repairs or replaces a peer, and what it advises otherwise.
import type { EngineSpec } from '../catalogue/engine-traits.js';
import type { ClusterNode } from '../cluster/cluster.shape.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { peersModeOf } from '../cluster/peers.rules.js';
import { maintenanceOf, replaceAfterMsOf } from '../cluster/settings.decide.js';
import { hasShardOnEachNode } from '../cluster/topology.js';
import { waitsForDisk } from './disk-health.js';
import { PEER_START_MS } from './node-health.js';
import type { NodeCondition, NodeReading } from './node-reading.js';

/** Somebody works on a drained node, and a fenced one has left the cluster. */
const isInService = ({ status, drained }: ClusterNode): boolean => status === 'active' && drained !== true;

/** Whether a server has not listened for longer than a start takes, although its machine responds. */
export const isPeerLeftDown = (
  { nodes }: ExistingCluster,
  readings: readonly NodeReading[],
  hasLasted: (reading: NodeReading, ms: number) => boolean,
): boolean =>
  readings.some(
    (reading) => reading.isDown === true && hasLasted(reading, PEER_START_MS) && nodes.some((node) => node.id === reading.nodeId && isInService(node)),
  );

/** Returns sentences if a new node cannot take the place of a lost peer. */
export const whyPeerIsIrreplaceable = (spec: EngineSpec, { name, mode }: ExistingCluster): string | undefined => {
  const { keepsCopies, refusals } = { ...peersModeOf(spec, mode) };
  if (keepsCopies === true) return refusals?.replace;
  return ['No other node has its data.', spec.traits.peers?.restoreGives, `Restore a backup: ./holdfast backups restore ${name} --name NAME`].join(' ');
};

/**
 * The peer that shall be replaced now. A replacement gives up the node's data, so all the others must serve, be a majority, miss a member too, and
 * lack no data. A machine that refuses connections is alive, and its server may be recovering a large log.
 */
export const neededPeerReplacement = (
  spec: EngineSpec,
  cluster: ExistingCluster,
  readings: readonly NodeReading[],
  now: Date,
): { readonly replace: string } | undefined => {
  const nodes = cluster.nodes.filter(({ status }) => status !== 'fenced');
  const afterMs = replaceAfterMsOf(cluster) ?? 0;
  if (afterMs === 0 || whyPeerIsIrreplaceable(spec, cluster) !== undefined) return undefined;
  if (readings.some(waitsForDisk) || nodes.some((node) => node.status !== 'active' || maintenanceOf(cluster, node.id, now) !== undefined)) return undefined;
  const seenAs = (is: (reading: NodeReading) => boolean): ClusterNode[] =>
    nodes.filter(({ id }) => readings.some((reading) => reading.nodeId === id && is(reading)));
  const [lost] = seenAs(({ condition, isDown, since }) => condition === 'unreachable' && isDown === false && now.getTime() - Date.parse(since) >= afterMs);
  const others = seenAs(({ condition, peer }) => condition === 'healthy' && peer !== undefined && peer.data !== 'unavailable' && peer.membersUp < nodes.length);
  return lost !== undefined && isInService(lost) && others.length === nodes.length - 1 && others.length > 1 ? { replace: lost.name } : undefined;
};

export const adviceForPeer = (spec: EngineSpec, cluster: ExistingCluster, node: ClusterNode, condition: NodeCondition): string => {
  if (node.status === 'fenced') return `It has left the cluster. To finish its removal: ./holdfast nodes remove ${node.name}`;
  if (condition !== 'unreachable') return `It may be starting, or waiting for the other nodes. If this persists: ./holdfast nodes logs ${node.name}`;
  const ifLost = whyPeerIsIrreplaceable(spec, cluster) ?? `./holdfast nodes add ${cluster.name} --replace ${node.name}`;
  const orGiveUp = hasShardOnEachNode(cluster) ? `. Or keep the other shards, and give up this one’s data: ./holdfast nodes remove ${node.name} --lost` : '';
  return (
    `A crashed server restarts automatically, which can take minutes. If it stays down: ./holdfast clusters repair ${cluster.name}. ` +
    `If its machine is permanently lost: ${ifLost}${orGiveUp}`
  );
};
