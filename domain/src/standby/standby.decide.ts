// What a standby's operation may append to the stream of its source. That stream orders a switch among all that can compete with it.
import { clientAddressOf } from '../cloud/private-cluster.js';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { ROW_OPERATIONS, type ExistingCluster } from '../cluster/cluster.state.js';
import { loginsFor } from '../cluster/inheritance.js';
import { NOT_WITH_STANDBYS } from '../cluster/operation.decide.js';
import { accept, conflict, refuse, type Decision, type Refusal } from '../kernel/decision.js';
import { writerOf } from '../migration/migration.state.js';
import type { LinkedStandby } from './standby.shape.js';
import type { FollowedSettings, SiteHold, SourceEvent } from './standby.state.js';

/** Each node of a standby takes a WAL sender and a slot of the source's primary. */
export const STANDBYS_MAX = 4;

/** Why the cluster cannot get another standby now. */
export const whyNoSource = (source: ExistingCluster): Refusal | undefined => {
  const { name, status, standby, busyWith, standbys = [] } = source;
  if (standby !== undefined) return conflict('cluster-is-standby', `Cluster ${name} is a standby itself. Create one of ${standby.sourceName} instead.`);
  if (status !== 'running') return conflict('cluster-not-running', `Cluster ${name} is ${status}, so its data cannot be copied.`);
  if ((source.aside ?? source.upgrade ?? writerOf(source)) !== undefined || NOT_WITH_STANDBYS.includes(busyWith?.kind ?? '')) {
    return conflict('source-is-changing', `Cluster ${name} is being upgraded, restored, migrated or deleted. Finish that first.`);
  }
  return standbys.length < STANDBYS_MAX ? undefined : conflict('too-many-standbys', `Cluster ${name} has ${STANDBYS_MAX} standbys, which is the limit.`);
};

export const linkOf = (standby: ClusterShape): LinkedStandby => ({
  id: standby.id,
  name: standby.name,
  nodeNames: standby.nodes.map(({ name }) => name),
  addresses: addressesOf(standby, standby.nodes),
});

/** From which these nodes connect to another site. */
const addressesOf = (cluster: ClusterShape, nodes: ClusterShape['nodes']): string[] => [
  ...new Set(nodes.flatMap((node) => (node.address === undefined ? [] : [node.address, clientAddressOf(cluster, node)]))),
];

export const knowsLink = ({ standbys = [] }: ClusterShape, { id, nodeNames, addresses }: LinkedStandby): boolean =>
  standbys.some((known) => known.id === id && known.nodeNames.join() === nodeNames.join() && known.addresses.join() === addresses.join());

export const decideLink = (source: ExistingCluster, standby: LinkedStandby): Decision<SourceEvent> => {
  const refusal = source.standbys?.some(({ id }) => id === standby.id) === true ? undefined : whyNoSource(source);
  if (refusal !== undefined) return { accepted: false, refusal };
  return knowsLink(source, standby) ? accept() : accept({ type: 'StandbyLinked', data: { clusterId: source.id, standby } });
};

export const decideUnlink = ({ id: clusterId, standbys = [] }: ExistingCluster, standbyId: string): Decision<SourceEvent> =>
  standbys.some(({ id }) => id === standbyId) ? accept({ type: 'StandbyUnlinked', data: { clusterId, standbyId } }) : accept();

/** A planned switch needs a source that serves, and that nothing else works on. */
export const whyNotHeld = (source: ExistingCluster, operationId: string): Refusal | undefined => {
  const { name, status, standby, busyWith, backupWork, heldBy } = source;
  if (standby !== undefined) return takenOver(name, standby.sourceName);
  // Unlike other work on the backups, these write to the primary, and no other site can go on with them.
  const rowWork = backupWork !== undefined && ROW_OPERATIONS.includes(backupWork.kind) ? backupWork : undefined;
  const other = (busyWith ?? rowWork)?.operationId ?? heldBy?.operationId ?? operationId;
  if (other !== operationId) return refuse('conflict', 'source-busy', `Cluster ${name} is busy with ${other}. Switch when that has ended.`).refusal;
  const serves = status === 'running' && source.nodes.some((node) => node.role === 'primary' && node.status === 'active');
  return serves ? undefined : refuse('conflict', 'source-not-serving', `Cluster ${name} takes no writes. Start or repair it, or add --force.`).refusal;
};

export const decideHold = (source: ExistingCluster, hold: SiteHold): Decision<SourceEvent> => {
  const refusal = whyNotHeld(source, hold.operationId);
  return refusal === undefined ? accept({ type: 'SiteHeld', data: { clusterId: source.id, ...hold } }) : { accepted: false, refusal };
};

export const decideRelease = ({ id: clusterId, heldBy }: ExistingCluster, operationId: string, isFenced: boolean): Decision<SourceEvent> =>
  heldBy?.operationId === operationId ? accept({ type: 'SiteReleased', data: { clusterId, ...(isFenced && { isFenced }) } }) : accept();

/** @param lostSince only of a forced switch, which needs no hold. The first of two competing switches wins. */
export const decideGivingUp = (source: ExistingCluster, to: ClusterShape, switchId: string, lostSince?: string): Decision<SourceEvent> => {
  const { id: clusterId, name, standby, heldBy } = source;
  if (standby?.switchId === switchId) return accept();
  if (standby !== undefined) return { accepted: false, refusal: takenOver(name, standby.sourceName) };
  if (lostSince === undefined && heldBy?.operationId !== switchId) {
    return refuse('conflict', 'switch-overtaken', `A failover or a repair of ${name} has begun, so ${name} keeps the writes. Switch again when it is healthy.`);
  }
  return accept({ type: 'SiteGivenUp', data: { clusterId, sourceId: to.id, sourceName: to.name, switchId, ...(lostSince !== undefined && { lostSince }) } });
};

const takenOver = (name: string, by: string): Refusal =>
  refuse('conflict', 'site-taken-over', `${by} has taken the writes over from ${name}. Wait until this standby follows it, and decide again.`).refusal;

/** The standby's certificates also have the names by which clients reach the source, so that those work at once after a switch. */
export const settingsToFollow = (source: ExistingCluster, standby: Pick<ClusterShape, 'id' | 'alternativeNames'>): FollowedSettings => {
  const { cdc: _, ...logins } = { ...source.logins };
  const { parameters, extensions, userPasswords, alternativeNames = [], endpointOnNodes: { dnsName } = {} } = source;
  const names = [...new Set([...(standby.alternativeNames ?? []), ...alternativeNames, ...(dnsName === undefined ? [] : [dnsName])])];
  const primaries = source.nodes.filter(({ role }) => role === 'primary');
  const sourceAddresses = addressesOf(source, primaries);
  return {
    source: { sourceId: source.id, sourceName: source.name, sourceAddresses, ...(source.replication === 'sync' && { isSync: true }) },
    logins: loginsFor(standby.id, logins),
    ...(parameters && { parameters }),
    ...(extensions && { extensions }),
    ...(userPasswords && { userPasswords }),
    ...(names.length > 0 && { alternativeNames: names }),
  };
};
