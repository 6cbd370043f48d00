import type { ClusterView, NodeView } from '../client/holdfast-api.js';
import { showLabels } from '../hosts/set-host.js';
import type { Column } from '../output/format.js';

/** What a cluster asks of the hosts of its nodes. */
export const placementLines = ({ hostLabels, zones, fullNodeCount }: ClusterView): string[] => [
  ...(fullNodeCount === undefined ? [] : [`Servers       borrowed for a restore or an upgrade; the cluster returns to ${fullNodeCount} nodes`]),
  ...(hostLabels === undefined ? [] : [`Host labels   ${showLabels(hostLabels)}`]),
  ...(zones === undefined ? [] : [`Zones         at least ${zones}`]),
];

const HOST_COLUMNS: readonly Column<NodeView>[] = [
  { header: 'host', cell: (node) => node.host },
  { header: 'zone', cell: (node) => node.zone },
];

/** Only nodes on hosts have these columns. */
export const hostColumnsOf = (nodes: readonly NodeView[]): readonly Column<NodeView>[] => (nodes.some(({ host }) => host !== undefined) ? HOST_COLUMNS : []);
