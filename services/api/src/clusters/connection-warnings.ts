// What clients must know of an address, and the endpoint cannot prevent: it passes TLS through, and sees neither statements nor certificates.
import { authorityTroublesOf, topologyOf, type ExistingCluster } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { hasNamelessIssuer } from '@holdfast/infra/certificates';

export const authorityWarnings = (cluster: ExistingCluster, authority = ''): string[] =>
  authorityTroublesOf({ cluster, hasNamelessAuthority: hasNamelessIssuer(authority) }).map(({ evidence, advice }) => `${evidence} ${advice}`);

export const standbyWarnings = ({ name, standby }: ExistingCluster): string[] =>
  standby === undefined ? [] : [`${name} is a standby, so all of its addresses refuse writes. Send them to ${standby.sourceName}.`];

export const readOnlyWarnings = (cluster: ExistingCluster): string[] => {
  const { hasEndpoint, allTakeWrites } = topologyOf(cluster);
  const hasReplica = hasEndpoint && !allTakeWrites && cluster.endpoint?.readOnlyNodeIds?.[0] !== undefined;
  const writes = `The read-only address accepts writes${hasReplica ? ' while no replica keeps up' : ''}. To prevent them, use a user who may only read.`;
  const kills = 'Each server numbers its own sessions, so KILL from another host or address can end the wrong one. Use ./holdfast queries cancel instead.';
  return [...(cluster.standby ? [] : [writes]), ...(traitsOf(cluster.engine).cancelsByNumber && cluster.nodes.length > 1 ? [kills] : [])];
};

export const nodeWarning = (node: string): string => `This address stays with ${node} after a failover or switchover, and ends when that node is replaced.`;
