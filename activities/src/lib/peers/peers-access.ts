import { groupIdentityReference, type ClusterNode, type EngineCredentials, type PeerAddress, type PeerNode, type Peers, type Secrets } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { memberOf, nodesInReach, type OpenCluster } from '../cluster/cluster-access.js';
import { factId } from '../cluster/cluster-ledger.js';
import { Refused } from '../calls/failures.js';
import { recordedServers } from '../cluster/recorded-servers.js';

/** The members are the nodes that are active or joining (`returning`); one that has left is fenced. This names the exceptions, by node id. */
export interface Membership {
  readonly including?: readonly string[];
  readonly without?: string | undefined;
}

const numbered = ({ ordinal, drained, returning }: ClusterNode): Pick<PeerAddress, 'number' | 'isDrained' | 'isJoining'> => ({
  number: ordinal,
  ...(drained && { isDrained: true }),
  ...(returning && { isJoining: true }),
});

/** Uses only the facts. Throws Refused if the node never had a machine. */
export const recordedPeer = ({ cluster, authority }: Pick<OpenCluster, 'cluster' | 'authority'>, nodeId: string): PeerAddress => {
  const node = memberOf(cluster, nodeId);
  const [server] = recordedServers([node], { port: traitsOf(cluster.engine).serverPort, ...(node.certificate && { authority }) });
  if (server === undefined) throw new Refused({ code: 'unknown-node', detail: `${node.name} has no machine.` });
  return { ...server, ...numbered(node) };
};

/** The cluster as its driver sees it. Asks every machine whether it is reachable. */
export const peersOf = async (
  open: Omit<OpenCluster, 'engine'>,
  credentials: EngineCredentials,
  secrets: Secrets,
  { including = [], without }: Membership = {},
): Promise<Peers> => {
  const { cluster } = open;
  const ids = cluster.nodes
    .filter(({ id, status, returning }) => id !== without && (status === 'active' || returning === true || including.includes(id)))
    .map(({ id }) => id);
  const all = await Promise.all(ids.map(async (id): Promise<PeerAddress> => ({ ...recordedPeer(open, id), zone: await open.provider.zoneOf?.(id) })));
  const zones = new Map(all.map(({ name, zone }) => [name, zone]));
  const [inReach, secret] = await Promise.all([nodesInReach(open, ids), secrets.ensure(groupIdentityReference(cluster.id))]);
  const members = inReach.map((node): PeerNode => ({ ...node, ...numbered(memberOf(cluster, node.name)), zone: zones.get(node.name), members: all }));
  return {
    clusterName: cluster.name,
    // The id alone follows from the name, so another installation may have it too.
    identity: factId('peers', cluster.id, secret),
    mode: cluster.mode,
    members,
    unreachable: all.filter(({ name }) => members.every((member) => member.name !== name)),
    credentials,
    parameters: cluster.parameters ?? {},
  };
};
