// Which acknowledged writes a loss would cost, if nothing that is lost comes back.
import { restorableRanges, type BackupSubject } from '../backup/backups.rules.js';
import { evolveBackups, type ClusterBackups } from '../backup/backups.state.js';
import type { ClusterNode } from '../cluster/cluster.shape.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { byTopology } from '../cluster/topology.js';
import { hasServed } from '../health/node-health.js';
import { askedReplicas, isLost, servingNodes, survivors, type Aftermath } from './aftermath.js';
import { keepsCopies } from './majorities.js';

/** The least first. `backups`: the data is safe, but no backup of it is left. */
export const DATA_LOSSES = ['nothing', 'recent-writes', 'backups', 'since-backup', 'everything'] as const;

export interface DataForecast {
  readonly dataLoss: (typeof DATA_LOSSES)[number];
  /** If the backups matter: the newest time that those which are left can restore. RFC 3339 UTC. */
  readonly restorableUntil?: string;
  readonly detail: string;
}

export type StoredBackups = Pick<BackupSubject, 'backups' | 'reading'>;

const NOTHING: DataForecast = { dataLoss: 'nothing', detail: '' };
const recent = (detail: string): DataForecast => ({ dataLoss: 'recent-writes', detail });

/** @param otherSite the name of a standby, or of a standby's source, that outlives the loss */
export const dataAfter = (aftermath: Aftermath, stored: StoredBackups, lostRepositoryIds: readonly string[], otherSite?: string): DataForecast => {
  const ofNodes = byTopology(aftermath.cluster, { 'primary-replica': ofPrimaries, group: ofGroup, slots: ofPrimaries, peers: ofPeers })(aftermath);
  if (ofNodes !== undefined && lostRepositoryIds.length === 0) return ofNodes;
  if (ofNodes === undefined && otherSite !== undefined) {
    return aftermath.cluster.standby === undefined ? recent(`The standby ${otherSite} may lack the last writes.`) : NOTHING;
  }
  const left = withoutRepositories(stored.backups, lostRepositoryIds);
  const restorableUntil = restorableRanges({ backups: left, reading: stored.reading, now: aftermath.now }).at(-1)?.to;
  if (ofNodes === undefined) {
    return restorableUntil === undefined
      ? { dataLoss: 'everything', detail: 'No other node has the lost data, and no backup is left.' }
      : { dataLoss: 'since-backup', restorableUntil, detail: `No other node has the lost data. A restore gives it as of ${restorableUntil}.` };
  }
  const all = stored.backups.backups.length;
  if (restorableUntil === undefined) return all === 0 ? ofNodes : { dataLoss: 'backups', detail: `${ofNodes.detail} No backup is left.`.trim() };
  const detail = `${left.backups.length} of ${all} backups are left, which restore the data until ${restorableUntil}.`;
  return { ...ofNodes, restorableUntil, detail: `${ofNodes.detail} ${detail}`.trim() };
};

const withoutRepositories = (state: ClusterBackups, ids: readonly string[]): ClusterBackups =>
  ids.reduce((rest, repositoryId) => evolveBackups(rest, { type: 'RepositoryForgotten', data: { repositoryId } }, ''), state);

/** Returns undefined if some data is on no node any more. */
type NodeRule = (aftermath: Aftermath) => DataForecast | undefined;

const isLeft = (aftermath: Aftermath, node: ClusterNode): boolean => hasServed(node) && !isLost(aftermath, node);

const ofPrimaries: NodeRule = (aftermath) => {
  const { spec, cluster } = aftermath;
  const lost = cluster.nodes.filter((node) => node.role.endsWith('primary') && node.slots !== 0 && isLost(aftermath, node));
  if (lost.some(({ shard }) => !cluster.nodes.some((node) => node.shard === shard && isLeft(aftermath, node)))) return undefined;
  if (lost.length === 0 || cluster.standby !== undefined) return NOTHING;
  const sound = survivors(aftermath).filter(({ differs }) => differs === undefined);
  if (lost.some(({ shard }) => !sound.some((node) => node.shard === shard))) return recent('The remaining replicas lack the writes that they have missed.');
  const { syncCommitSurvivesFailover, localTables } = spec.traits;
  const emptied = localTables === undefined ? '' : `All rows of ${localTables} are lost.`;
  const mayHaveLast = askedReplicas(cluster).some((node) => node.quorum !== 'excluded' && isLost(aftermath, node));
  if (confirmsCommits(cluster) && syncCommitSurvivesFailover && cluster.hasSoleCopy !== true && !mayHaveLast) return { ...NOTHING, detail: emptied };
  return recent(`Writes that no remaining replica has received are lost. ${emptied}`.trim());
};

const ofGroup: NodeRule = (aftermath) => {
  if (!aftermath.cluster.nodes.some((node) => isLeft(aftermath, node))) return undefined;
  return 2 * survivors(aftermath).length > servingNodes(aftermath).length ? NOTHING : recent('The last commits may be only on the lost members.');
};

const ofPeers: NodeRule = (aftermath) => {
  const { spec, cluster } = aftermath;
  if (!cluster.nodes.some((node) => isLost(aftermath, node))) return NOTHING;
  if (!keepsCopies(aftermath) || !cluster.nodes.some((node) => isLeft(aftermath, node))) return undefined;
  return recent([spec.traits.peers?.safeWrites, 'Other writes, and data whose copies are all on the lost nodes, can be lost.'].join(' '));
};
