// Asks a node's server over the database's protocol, and judges the answer.
import { findDriver, internalLogin, presentable } from '@holdfast/activities';
import {
  authorityReference,
  identityIn,
  judgeMember,
  judgePeer,
  judgeReplicated,
  judgeShardNode,
  peerAddressOf,
  type ClusterNode,
  type EngineCredentials,
  type EngineRegistry,
  type ExistingCluster,
  type LogPosition,
  type NodeFinding,
  type NodeProbe,
  type PeerHealth,
  type Secrets,
  type ServerAddress,
} from '@holdfast/domain';
import { WithNewConnections } from './new-connections.js';

const EVIDENCE_CHARACTERS_MAX = 500;
const WARNINGS_MAX = 10;
const PARAMETERS_MAX = 100;

interface ProbeParts {
  readonly secrets: Pick<Secrets, 'get'>;
  readonly engines: EngineRegistry;
}

/** Probes a server and evaluates the result against the node's expected role. */
export interface Watched {
  readonly address: string;
  /** @param nodes the cluster's present nodes, if they may have changed since the probe was made */
  look(node: ClusterNode, nodes?: readonly ClusterNode[]): Promise<Positioned>;
  close(): void;
}

/** A finding with what the server has applied, if it answered. */
export type Positioned = NodeFinding & { readonly position?: LogPosition };

/** Server messages are untrusted, and end up in facts, logs and terminals. */
export const asEvidence = (text: string): string =>
  presentable(text)
    .slice(0, EVIDENCE_CHARACTERS_MAX)
    .replace(/[\ud800-\udbff]$/, '');

/** Some servers know each other only by address, while commands take the names of nodes. */
const withNames = (text: string, nodes: readonly ClusterNode[]): string =>
  text.replace(/[^\s,;]+/g, (word) => {
    const node = nodes.find((each) => peerAddressOf(each) === word);
    return node === undefined ? word : `${node.name} (${word})`;
  });

const readable = (seen: PeerHealth, nodes: readonly ClusterNode[]): PeerHealth => {
  if (!seen.reachable) return seen;
  const { detail, warnings, pendingRestart = [] } = seen;
  return {
    ...seen,
    detail: asEvidence(withNames(detail, nodes)),
    warnings: warnings.slice(0, WARNINGS_MAX).map(asEvidence),
    pendingRestart: pendingRestart.slice(0, PARAMETERS_MAX).map(asEvidence),
  };
};

/** Returns a read-only probe that uses the database's protocol. The caller must close it. */
export const probeNode = async (
  { secrets, engines }: ProbeParts,
  cluster: ExistingCluster,
  node: ClusterNode,
  onBroken: () => void,
): Promise<Omit<Watched, 'address'>> => {
  const reached = await serverAndLogin(secrets, cluster, node);
  const probe = new WithNewConnections((isKept) => watched(engines, cluster, ...reached, isKept ? onBroken : () => undefined));
  return { look: (...asked) => probe.look(...asked), close: () => probe.close() };
};

/** Where a node's server is, and the superuser's login. */
export const serverAndLogin = async (
  secrets: ProbeParts['secrets'],
  cluster: ExistingCluster,
  node: ClusterNode,
): Promise<[ServerAddress, EngineCredentials['superuser']]> => {
  const { name, address = '', port = 0, certificate } = node;
  const [superuser, authority] = await Promise.all([
    internalLogin(secrets, cluster, 'superuser'),
    certificate === undefined ? undefined : secrets.get(authorityReference(cluster.id)),
  ]);
  return [{ name, port, machine: { address }, ...(authority === undefined ? {} : { authority: identityIn(authority).certificate }) }, superuser];
};

type Judge<Health> = (node: ClusterNode, health: Health, nodes: readonly ClusterNode[]) => NodeFinding;

const watched = (
  engines: EngineRegistry,
  cluster: ExistingCluster,
  server: ServerAddress,
  superuser: EngineCredentials['superuser'],
  onBroken: () => void,
): Omit<Watched, 'address'> => {
  const driver = findDriver(engines, cluster);
  if (driver === undefined) throw new Error(`this worker has no driver for ${cluster.engine} in mode ${cluster.mode}.`);
  const by = <Health>(probe: NodeProbe<Health>, judge: Judge<Health>): Omit<Watched, 'address'> => {
    const look = async (node: ClusterNode, nodes = cluster.nodes): Promise<Positioned> => {
      const seen = await probe.look();
      const { logBytes, position } = seen as Pick<Positioned, 'logBytes' | 'position'>;
      return { ...judge(node, seen, nodes), ...(logBytes === undefined ? {} : { logBytes }), ...(position === undefined ? {} : { position }) };
    };
    return { look, close: () => probe.close() };
  };
  switch (driver.topology) {
    case 'primary-replica':
      return by(driver.server.probe(server, superuser, onBroken), judgeReplicated);
    case 'group':
      return by(driver.server.probe(server, superuser), judgeMember);
    case 'slots':
      return by(driver.server.probe(server, superuser), judgeShardNode);
    case 'peers':
      return by(driver.server.probe(server, superuser), (node, seen, nodes) => judgePeer(node, readable(seen, nodes)));
  }
};
