// Where the events of a cluster at rest differ from the world, in any topology.
import { CLIENT_LOGINS, findNode, grantorIdsOf, isAddressAstray, LOGINS, secretReference, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { loginsOn } from '../replicated/common.js';
import { admitsCheck, passwordsOn } from '../replicated/internal-passwords.js';
import type { Simulation } from '../simulation.js';

export const disagreements = (simulation: Simulation, cluster: ExistingCluster): string[] => [
  ...cluster.nodes.flatMap((node) => [...ofNode(simulation, cluster, node)].map((text) => `${node.name} ${text}`)),
  ...[...ofEndpoint(simulation, cluster)].map((text) => `the endpoint ${text}`),
  ...simulation.modelOf(cluster).disagreements(cluster),
];

function* ofNode({ world, secrets }: Simulation, cluster: ExistingCluster, node: ClusterNode): Generator<string> {
  const server = world.hosts.get(node.id)?.server;
  if (server === undefined) return yield 'has no server';
  const { host } = server;
  if (host.address !== node.address) yield 'has another address';
  if (server.isRunning !== (cluster.status === 'running')) yield `${server.isRunning ? 'runs' : 'is down'} in a ${cluster.status} cluster`;
  if (cluster.status !== 'running') return;
  if (node.status !== 'active') yield `is still ${node.status}`;
  if (server.version !== (node.version ?? cluster.version)) yield `runs version ${server.version}`;
  if (node.certificate !== undefined && server.certificate === undefined) yield 'has no certificate';
  if (cluster.provider !== 'local' && (host.firewall !== undefined) !== (cluster.allowlist !== undefined)) yield 'has another allowlist';
  if ((host.lease !== undefined) !== (cluster.endpoint?.leasedNodeId === node.id)) yield host.lease ? 'needs a lease that is not recorded' : 'needs no lease';
  else if (host.lease && host.lease.from.map((at) => world.hostAt(at)?.id).join() !== grantorIdsOf(cluster).join()) yield 'has another grantor';
  for (const name of Object.keys({ ...cluster.parameters, ...server.parameters })) {
    if ((server.parameters[name] ?? null) !== (cluster.parameters?.[name] ?? null)) yield `has another value of ${name}`;
  }
  const [stored, own] = [secrets.values.get(secretReference(cluster.id, 'superuser'))?.current, passwordsOn(server)];
  if (own?.some((password) => password === stored) === false) yield 'refuses the stored password of the superuser';
  if (cluster.passwordRotation?.isUnfinished === true) yield 'may accept the former password of the superuser';
  const routing = world.hosts.get(cluster.endpoint?.machineId ?? '')?.routing;
  if (routing !== undefined && !admitsCheck(server, routing)) yield 'refuses the health check';
  for (const kind of CLIENT_LOGINS) {
    const [login, accepted] = [cluster.logins?.[kind], loginsOn(server, LOGINS[kind].user)];
    if (login === undefined || accepted === undefined) continue;
    if (!accepted.some(({ password }) => password === secrets.values.get(login.reference)?.current)) yield `refuses the password of the ${kind}`;
    else if (login.formerValidUntil === undefined && accepted.length > 1) yield `accepts a revoked password of the ${kind}`;
  }
}

function* ofEndpoint({ world }: Simulation, cluster: ExistingCluster): Generator<string> {
  const { endpoint, pool, status, allowlist = [] } = cluster;
  if (endpoint === undefined || status !== 'running') return;
  const host = world.hosts.get(endpoint.machineId);
  if (host?.routing === undefined) return yield 'is closed';
  const { readWrite, readOnly } = host.routing;
  const nameOf = (id = ''): string | undefined => findNode(cluster, id)?.name;
  if (readWrite?.name !== nameOf(endpoint.readWriteNodeId)) yield `sends writers to ${readWrite?.name ?? 'nobody'}`;
  if (readOnly.map(({ name }) => name).join() !== endpoint.readOnlyNodeIds.map(nameOf).join()) yield 'sends readers elsewhere';
  if ((host.pool !== undefined) !== (pool !== undefined)) yield host.pool ? 'has a pool that is not recorded' : 'has no pool';
  else if (host.pool?.port !== pool?.port) yield 'has its pool on another port';
  if (isAddressAstray(cluster)) yield 'has not followed the primary';
  if (endpoint.isMoving && host.movingAddress?.address !== endpoint.address) yield 'lacks its address';
  if (allowlist.length === 0 ? host.clients.length > 0 : allowlist.some((entry) => !host.clients.includes(entry))) yield 'has another allowlist';
}
