// How a standby's activities, and its watcher, reach its source.
import { createHash } from 'node:crypto';
import {
  clientAddressOf,
  CLUSTER_FOLD,
  clusterStream,
  decideLink,
  linkOf,
  primaryOf,
  settingsToFollow,
  otherSitesAddressesOf,
  type EngineNode,
  type EventStore,
  type ExistingCluster,
  type FencingOptions,
  type Standby,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { ConditionNotMet, Refused } from '../calls/failures.js';
import { endpointMachine, engineNode, findAuthority, providerFor, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { driverFor, replicated } from '../cluster/engine-drivers.js';
import { recordedOrder, routingOf } from '../endpoints/routing.js';
import { admitClientsTo } from '../security/firewall.js';

interface Follower {
  readonly standby?: Pick<Standby, 'sourceId'>;
}

/** The cluster that takes the writes now, after any number of switches. Undefined in the middle of one, and if that cluster is gone. */
export const findSource = async (store: Pick<EventStore, 'readState'>, { standby }: Follower): Promise<ExistingCluster | undefined> => {
  const seen = new Set<string>();
  for (let id = standby?.sourceId; id !== undefined && !seen.has(id);) {
    seen.add(id);
    const cluster = (await store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
    if (cluster === undefined || cluster.status === 'absent') break;
    if (cluster.standby === undefined) return cluster.status === 'deleted' ? undefined : cluster;
    id = cluster.standby.sourceId;
  }
  return undefined;
};

/** Changes whenever a standby has to follow something that the log does not carry. */
export const sourceVersionOf = (source: ExistingCluster): string => {
  const { id, address, addresses } = { ...primaryOf(source) };
  const { authority, passwordRotation, pool } = source;
  const followed = [id, address, addresses, authority?.fingerprint, passwordRotation?.id, pool?.port, settingsToFollow(source, source)];
  // The event store does not keep the order of keys.
  const sorted = (_: string, value: unknown): unknown =>
    value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort(([one], [other]) => one.localeCompare(other))) : value;
  return createHash('sha256').update(JSON.stringify(followed, sorted)).digest('hex').slice(0, 16);
};

export const standbyOf = ({ name, standby }: ExistingCluster): Standby => {
  if (standby === undefined) throw new Refused({ code: 'not-a-standby', detail: `Cluster ${name} is no standby.` });
  return standby;
};

/**
 * Another cluster, with its engine's own driver.
 * @param fencing only to stop its primary: a token would end the commands of the operation that holds its lock
 */
export const openOther = async ({ drivers, secrets }: ClusterAccess, cluster: ExistingCluster, fencing: FencingOptions = {}): Promise<OpenCluster> => ({
  cluster,
  engine: driverFor(drivers.engines, cluster),
  provider: providerFor(drivers, cluster.provider),
  fencing,
  authority: (await findAuthority(secrets, cluster))?.certificate,
  silentIds: () => Promise.resolve([]),
});

/** The standby itself, with its engine's own driver. */
export const openAsPlain = async (clusters: ClusterAccess, context: StepContext): Promise<OpenCluster> => {
  const open = await clusters.open(context);
  return { ...open, engine: driverFor(clusters.drivers.engines, open.cluster) };
};

export const openSource = async (clusters: ClusterAccess, standby: Follower & { readonly name: string }): Promise<OpenCluster> => {
  const source = await findSource(clusters.ledger.store, standby);
  if (source?.status === 'running') return openOther(clusters, source);
  throw new ConditionNotMet('source-not-serving', `The source of ${standby.name}${source ? `, ${source.name},` : ''} is not running.`, undefined, false);
};

/** The source's primary as another site reaches it: at the address of its clients, and not in its private network. */
export const primaryOfSource = async (source: OpenCluster): Promise<EngineNode> => {
  const { cluster } = source;
  const primary = primaryOf(cluster);
  if (primary === undefined) throw new ConditionNotMet('source-not-serving', `Cluster ${cluster.name} has no primary.`, undefined, false);
  const node = await engineNode(source, primary.id);
  const addresses = { ...node.machine.addresses, peers: clientAddressOf(cluster, primary) };
  return { ...node, machine: Object.create(node.machine, { addresses: { value: addresses } }) as EngineNode['machine'] };
};

/**
 * Tells the source which nodes the standby has, and lets them through its allowlist. Its primary gets the rules at once.
 * After a change, a repair gives them to its other nodes, and corrects them if its allowlist was being changed meanwhile.
 */
export const linkToSource = async (clusters: ClusterAccess, context: StepContext, standby: ExistingCluster): Promise<OpenCluster> => {
  const found = await openSource(clusters, standby);
  const { id, ...before } = found.cluster;
  const removed = linkedNames(found.cluster, standby.id).filter((name) => standby.nodes.every((node) => node.name !== name));
  await releaseOnSource(clusters, found, removed);
  const source = await openOther(clusters, await clusters.ledger.recordOn(context, id, (now) => decideLink(now, linkOf(standby))));
  const primary = primaryOf(source.cluster);
  if (source.cluster.allowlist === undefined || primary === undefined || standby.nodes.every(({ address }) => address === undefined)) return source;
  await admitClientsTo(source, [primary.id]);
  await source.provider.updateFirewall?.(id);
  if (otherSitesAddressesOf(source.cluster).join() !== otherSitesAddressesOf(before).join()) {
    await clusters.ledger.requestRepair({ ...context, clusterId: id }, `its standby ${standby.name} must pass its allowlist`);
  }
  return source;
};

/**
 * Lets the source's primary through the standby's allowlist to this node: in MariaDB and MySQL, it connects to send a copy.
 * The primary may have changed since the standby's operation began.
 */
export const admitSource = async (clusters: ClusterAccess, context: StepContext, from: OpenCluster, { machine }: EngineNode): Promise<void> => {
  const cluster = await clusters.ledger.held(context);
  if (cluster.allowlist === undefined) return;
  const { source } = settingsToFollow(from.cluster, cluster);
  if (source.sourceAddresses?.join() !== cluster.standby?.sourceAddresses?.join()) {
    await clusters.ledger.record(context, [{ type: 'SourceSettingsAdopted', data: { clusterId: cluster.id, source } }]);
  }
  const open = await clusters.open(context);
  await admitClientsTo(open, [machine.id]);
  await open.provider.updateFirewall?.(cluster.id);
};

export const linkedNames = ({ standbys = [] }: ExistingCluster, standbyId: string): readonly string[] =>
  standbys.find(({ id }) => id === standbyId)?.nodeNames ?? [];

/** Disconnects these nodes of standbys, and lets the source drop the log that it retains for them. */
export const releaseOnSource = async (clusters: ClusterAccess, source: OpenCluster, names: readonly string[]): Promise<void> => {
  if (names.length === 0) return;
  const [primary, credentials] = [await primaryOfSource(source), await clusters.credentialsOf(source.cluster)];
  for (const name of names) await replicated(source).releaseReplica(primary, name, credentials);
};

/** Points a held source's read-write address at one of its nodes, and records nothing. The caller or a repair must end that. */
export const routeWritesOf = async (clusters: ClusterAccess, source: OpenCluster, readWriteNodeId: string): Promise<void> => {
  const routing = await routingOf(clusters, source, { ...recordedOrder(source), readWriteNodeId });
  await clusters.drivers.endpoint.route(await endpointMachine(source), routing);
};

export const shutOutFormerStandby = async ({ ledger }: ClusterAccess, context: StepContext, { id, allowlist }: ExistingCluster): Promise<void> => {
  if (allowlist !== undefined) await ledger.requestRepair({ ...context, clusterId: id }, 'it still admits the nodes of a former standby');
};
