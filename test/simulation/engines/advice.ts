import { topologyOf, writerOf, type ExistingCluster } from '@holdfast/domain';
import type { Fields } from '../scenes/scene.js';
import type { Simulation } from '../simulation.js';

type Request = readonly [operation: string, fields: Fields];

/** What Holdfast's notices and refusals tell a person to request, where a repair or a replacement is not enough. */
export const advisedRequests = ({ store, world }: Simulation, cluster: ExistingCluster, finding: string): readonly Request[] | undefined => {
  const { id, status, nodes, migration, upgrade } = cluster;
  const gone = nodes.find((node) => !world.hosts.has(node.id));
  const fenced = nodes.find((node) => node.status === 'fenced');
  const topology = topologyOf(cluster).name;
  const wasTold = (text: string): boolean => store.all.some(({ type, data }) => type !== 'OperationAccepted' && JSON.stringify(data).includes(text));
  if (status !== 'running' || gone?.role === 'primary') return undefined;
  if (finding.includes('replication is async') && wasTold('--to async')) return [['set-replication', { to: 'async' }]];
  if (topology === 'peers' && cluster.passwordRotation?.isUnfinished === true && finding.includes('of the superuser') && gone === undefined) {
    return [
      ['rotate-passwords', { finish: true, ...(nodes.length < 3 && { allowDowntime: true }) }],
      ['repair-cluster', {}],
    ];
  }
  // A removal that was interrupted may have taken effect.
  const removal = Object.values(cluster.operations).findLast(({ kind }) => kind === 'disable-cdc' || kind === 'drop-cdc-slot');
  if (finding.includes('of capture') && removal !== undefined && wasTold('The removal may have taken effect')) {
    const { slot } = (store.boundsOf(removal.id)[0]!.data as { input: Fields }).input;
    return [[removal.kind, slot === undefined ? {} : { slot }]];
  }
  if (gone === undefined && fenced !== undefined && (topology === 'group' || topology === 'slots')) {
    return [
      ['resync-cluster', { node: fenced.name }],
      ['repair-cluster', {}],
    ];
  }
  // A start whose undo was skipped keeps its copy, closed.
  if (migration?.phase === 'configured' && migration.accepted !== undefined && gone === undefined) return [['cancel-migration', {}]];
  if (gone === undefined) return undefined;
  if (writerOf(cluster) !== undefined) return [[writerOf(cluster) === 'source' ? 'cancel-migration' : 'finish-migration', {}]];
  // The client still expects its rows.
  if (gone.role === 'shard-primary' && wasTold('data-at-risk')) return [['fail-over-cluster', { shard: gone.shard, primaryIsOff: true, allowDataLoss: true }]];
  if (gone.role === 'shard-replica' && wasTold('host-too-small')) return [['add-node', { replace: gone.name, plan: 'MEDIUM-2C-4G' }]];
  if (upgrade !== undefined) return [['finish-upgrade', {}]];
  if (topology === 'group' && !world.serversOf(id).some(({ takesWrites }) => takesWrites)) return [['repair-cluster', { withoutSilent: true }]];
  return undefined;
};
